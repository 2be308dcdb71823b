#include "dht/quota/rename_watch.h"

#include <utility>

#include "brick/wire/steps.h"

namespace voldfs::dht {
namespace {

constexpr size_t kToldParentsMax = 4 * wire::kQuotaRenamesMax;
constexpr uint64_t kPollsPerParkedLook = 4;

}  // namespace

bool RenameWatch::poll() {
  bool is_whole = true;
  for (const uint16_t ordinal : exchange_.answering()) is_whole &= hear(ordinal);
  if (told_parents_.size() > kToldParentsMax) told_parents_.clear(), is_whole = false;
  std::vector<wire::QuotaRename> told;
  for (const auto& [directory, parent] : told_parents_) told.push_back({directory, parent});
  std::set<Id> found;
  for (std::span<const wire::QuotaRename> rest = told; !rest.empty();) {
    const auto page = rest.first(std::min(rest.size(), wire::kQuotaStraysMax));
    rest = rest.subspan(page.size());
    const auto ids = ask_for_strays(page);
    if (!ids) break;  // the next poll asks again
    found.insert(ids->begin(), ids->end());
    for (const wire::QuotaRename& each : page)
      if (!found.contains(each.directory)) told_parents_.erase(each.directory);
  }
  if (!suspects_.empty() || polls_++ % kPollsPerParkedLook == 0)
    for (const Id& id : ask_for_strays({}).value_or(std::vector<Id>())) found.insert(id);
  strays_.clear();
  std::ranges::set_intersection(found, suspects_, std::back_inserter(strays_));
  suspects_ = std::move(found);
  return is_whole;
}

// A brick that does not answer tells the same renames later. One that has restarted, or has another primary, begins a
// new stream and has forgotten those that it had not told. That may also have happened before its first answer.
bool RenameWatch::hear(uint16_t ordinal) {
  wire::QuotaRenames& last = heard_[ordinal];
  const auto reply =
      exchange_.ask(ordinal, {.query = wire::QuotaQuery::kRenames, .id = last.stream, .since = last.sequence}, {});
  const auto told = reply ? reply->body<wire::QuotaRenames>() : fail(reply.error());
  const auto renames = told ? wire::parse_array<wire::QuotaRename>(reply->owned_data) : fail(told.error());
  if (!renames) return true;
  for (const wire::QuotaRename& rename : *renames) told_parents_[rename.directory] = rename.parent;
  const bool is_same_stream = std::exchange(last, *told).stream == told->stream;
  return is_same_stream && told->has_gap == 0;
}

Result<std::vector<Id>> RenameWatch::ask_for_strays(std::span<const wire::QuotaRename> renames) {
  return exchange_.ask(exchange_.own_ordinal(), {.query = wire::QuotaQuery::kStrays}, std::as_bytes(renames))
      .and_then([](const wire::Reply& reply) { return wire::parse_array<Id>(reply.owned_data); });
}

void RenameWatch::forget(const std::vector<Id>& mended) {
  for (const Id& id : mended) {
    told_parents_.erase(id);
    suspects_.erase(id);
  }
}

}  // namespace voldfs::dht
