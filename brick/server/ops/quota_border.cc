#include "brick/server/ops/quota_border.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/entry/object.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/wire/steps.h"

namespace voldfs::server {
namespace {

Result<void> pass_unknown(Error error) {
  spdlog::debug("quota_border_unknown error={}", error.code);
  return {};
}

}  // namespace

Result<void> QuotaBorder::admit_rename(const wire::TxnRecord& txn) {
  return admit_move(txn.from, txn.to.dir, [&]() -> Result<File> {
    if (txn.object.type == wire::ObjectType::kDirectory) return fail(EISDIR);
    return file_at(txn.object.brick, {txn.object.object, txn.object.handle});
  });
}

Result<void> QuotaBorder::admit_rename(const store::Directory& from, std::string_view name,
                                       const store::Directory& to) {
  return admit_move({from.id(), store_.identity().brick}, to.id(), [&]() -> Result<File> {
    if (auto named = wire::check_name(name); !named) return fail(named.error());
    const unique_fd fd(::openat(from.fd(), std::string(name).c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    return fd ? file_at(fd.get()) : fail_errno();
  });
}

// The file counts once. But it goes to these quotas when its other names are removed, which nothing can refuse.
Result<void> QuotaBorder::admit_link(const wire::LinkBody& link) {
  if (!ledger_.is_on()) return {};
  const auto target = store::quota_of_directory(store_, link.dir.id);
  if (!target || *target == kWholeVolume) return {};  // the operation meets the same error
  const auto file = file_at(store_.identity().brick, link.object);
  if (!file || file->quotas.empty()) return {};
  return ledger_.enforcer().reserve({*target, file->usage}, room_, file->quotas);
}

// It goes by the directories' ancestors, because labels lag during a scan.
Result<void> QuotaBorder::admit_move(const wire::Place& from, const Id& to, const std::function<Result<File>()>& file) {
  if (!ledger_.is_on() || from.dir.is_none() || from.dir == to) return {};
  const uint64_t map_version = ledger_.map_version();
  const auto target = store::quota_of_directory(store_, to);
  if (!target || (*target == kWholeVolume && ledger_.nests())) return {};  // the operation meets the same error
  auto present = quotas_at(from);
  if (present && ledger_.map_version() != map_version) present = fail(ESTALE);
  if (!present) return pass_unknown(present.error());
  if (present->front() == *target) return {};
  const auto moved = file();
  if (!moved && moved.error().code != EISDIR) return pass_unknown(moved.error());
  if (!moved && !ledger_.nests()) return fail(EXDEV);
  if (moved) present->insert(present->end(), moved->quotas.begin(), moved->quotas.end());
  return ledger_.enforcer().reserve({*target, moved ? moved->usage : wire::QuotaUsage::of_directories(1)}, room_,
                                    *present);
}

// Never empty. ESTALE: that brick has other quotas than this one.
Result<QuotaBorder::Quotas> QuotaBorder::quotas_at(const wire::Place& place) const {
  const auto own = store_.directories().find_in_tree(place.dir).and_then(  // only with a copy is the nesting known
      [&](const store::DirectoryPtr&) { return store::quota_of_directory(store_, place.dir); });
  if (own) return ledger_.tree().quotas_of(*own);
  const auto reply = ask(place.brick, {.query = wire::QuotaQuery::kOwner, .id = place.dir}, {});
  const auto owner = reply ? reply->body<wire::QuotaOwner>() : fail(reply.error());
  if (!owner) return fail(owner.error());
  if (owner->map_version != ledger_.map_version()) return fail(ESTALE);
  const auto told = wire::parse_array<uint32_t>(reply->owned_data);
  return told && told->empty() ? Quotas{owner->number, kWholeVolume} : told;  // as from a brick of 0.3.0
}

Result<QuotaBorder::File> QuotaBorder::file_at(int fd) const {
  return store::read_file_charge(ledger_, fd).map([&](const store::QuotaCharge& charge) {
    return File{charge.usage, ledger_.tree().quotas_of(charge.label)};
  });
}

Result<QuotaBorder::File> QuotaBorder::file_at(const Id& brick, const wire::ObjectRef& ref) const {
  if (brick == store_.identity().brick) {
    const auto object = store::find_object(store_, 0, ref, 0, O_RDONLY);
    return object ? file_at(object->fd()) : fail(object.error());
  }
  const auto reply = ask(brick, {.query = wire::QuotaQuery::kCharge}, wire::bytes_of(ref));
  const auto usage = reply ? reply->body<wire::QuotaUsage>() : fail(reply.error());
  if (!usage) return fail(usage.error());
  return wire::parse_array<uint32_t>(reply->owned_data).map([&](const Quotas& told) { return File{*usage, told}; });
}

Result<wire::Reply> QuotaBorder::ask(const Id& brick, const wire::QuotaBody& body,
                                     std::span<const std::byte> data) const {
  const auto peers = brick == store_.identity().brick ? nullptr : ledger_.peers();
  return peers ? peers->ask(store_.directory().ordinal_of(brick), body, data) : fail(ENOTCONN);
}

}  // namespace voldfs::server
