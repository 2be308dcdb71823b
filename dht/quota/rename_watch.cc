#include "dht/quota/rename_watch.h"

#include "brick/wire/steps.h"

namespace voldfs::dht {
namespace {

constexpr size_t kDoubtedRenamesMax = 4 * wire::kQuotaRenamesMax;

}  // namespace

bool RenameWatch::poll() {
  bool is_whole = true;
  for (const uint16_t ordinal : exchange_.answering()) is_whole &= hear(ordinal);
  std::vector<Id> ids;
  for (const auto& [id, doubt] : doubts_) ids.push_back(id);
  for (auto first = ids.begin(); first != ids.end();) {
    const auto end = first + std::min<ptrdiff_t>(ids.end() - first, wire::kQuotaPlacesMax);
    compare({first, end});
    first = end;
  }
  if (doubts_.size() <= kDoubtedRenamesMax) return is_whole;
  doubts_.clear();
  return false;
}

// A brick that does not answer tells the same renames later.
bool RenameWatch::hear(uint16_t ordinal) {
  wire::QuotaRenames& last = heard_[ordinal];
  const auto reply =
      exchange_.ask(ordinal, {.query = wire::QuotaQuery::kRenames, .id = last.stream, .since = last.sequence}, {});
  const auto told = reply ? reply->body<wire::QuotaRenames>() : fail(reply.error());
  const auto renames = told ? wire::parse_array<wire::QuotaRename>(reply->owned_data) : fail(told.error());
  if (!renames) return true;
  for (const wire::QuotaRename& rename : *renames) doubts_[rename.directory] = {rename.parent};
  last = *told;
  return told->has_gap == 0;
}

// Without an answer the doubts stay.
void RenameWatch::compare(const std::vector<Id>& ids) {
  const auto reply =
      exchange_.ask(exchange_.own_ordinal(), {.query = wire::QuotaQuery::kPlaces}, std::as_bytes(std::span(ids)));
  if (!reply) return;
  std::span<const std::byte> rest = reply->owned_data;
  for (const Id& id : ids) {
    const auto own = wire::take_value<wire::QuotaPlace>(rest);
    if (!own || own->name_size > rest.size()) return;
    rest = rest.subspan(own->name_size);
    Doubt& doubt = doubts_.at(id);
    const bool differs = own->presence == wire::QuotaPresence::kCopy && own->parent != doubt.parent;
    if (differs || own->presence == wire::QuotaPresence::kUnreadable) ++doubt.polls;
    else doubts_.erase(id);
  }
}

std::vector<Id> RenameWatch::missed() const {
  std::vector<Id> ids;
  for (const auto& [id, doubt] : doubts_)
    if (doubt.polls > 1) ids.push_back(id);
  return ids;
}

void RenameWatch::forget(const std::vector<Id>& mended) {
  for (const Id& id : mended) doubts_.erase(id);
}

}  // namespace voldfs::dht
