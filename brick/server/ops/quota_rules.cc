#include "brick/server/ops/quota_rules.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include "brick/store/disk/brick_directory.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/tables/open_files.h"

namespace voldfs::server {
namespace {

// ESTALE: that brick has other quotas than this one.
Result<uint32_t> quota_at_peer(store::Store& store, const wire::Place& place, uint64_t map_version) {
  const auto peers = store.quotas().peers();
  const auto owner = peers ? peers->owner_at(store.directory().ordinal_of(place.brick), place.dir) : fail(ENOTCONN);
  if (!owner) return fail(owner.error());
  return owner->map_version == map_version ? Result<uint32_t>(owner->number) : fail(ESTALE);
}

}  // namespace

Result<void> check_quota_border(store::Store& store, const wire::Place& from, const Id& to) {
  if (!store.quotas().is_on() || from.dir.is_none() || from.dir == to) return {};
  const uint64_t map_version = store.quotas().map_version();
  const auto target = store::quota_of_directory(store, to);
  if (!target) return {};  // the operation meets the same error
  auto source = store::quota_of_directory(store, from.dir);
  if (!source) source = quota_at_peer(store, from, map_version);
  if (!source) spdlog::debug("quota_border_unknown directory={} error={}", from.dir.hex(), source.error().code);
  return source && source != target && store.quotas().map_version() == map_version ? fail(EXDEV) : Result<void>();
}

Result<void> check_quota_border(store::Store& store, const wire::LinkBody& link) {
  store::QuotaLedger& ledger = store.quotas();
  if (!ledger.is_on()) return {};
  const auto target = store::quota_of_directory(store, link.dir.id);
  const auto file = store::find_object(store, 0, link.object, 0, O_RDONLY);
  if (!target || !file) return {};  // the operation meets the same error
  const bool may_lack_label = ledger.is_labelling(*target) || store.open_files().is_nameless(file->id());
  const auto label = store::read_quota_label(file->fd());
  if (!label) return fail(label.error());
  const uint32_t source = ledger.meaning_of(*label);
  if (source == *target || source == kUncounted) return {};
  if (source != kWholeVolume || !may_lack_label) return fail(EXDEV);
  // The file may be from before the quota, or from outside. It comes in only if it fits.
  const auto attr = store::attr_of(store, *file);
  if (!attr) return fail(attr.error());
  const wire::QuotaSpace space = ledger.space(*target);
  const bool fits =
      wire::QuotaUsage::of_file(attr->size).blocks <= space.blocks_available && space.objects_available != 0;
  return fits ? Result<void>() : fail(EDQUOT);
}

Result<void> admit_allocation(store::Store& store, store::CountedInode& file, const wire::FallocateBody& body) {
  if (!file || (body.mode & FALLOC_FL_PUNCH_HOLE) != 0) return {};
  const uint64_t end = body.offset + body.length;  // an overflow is refused later
  if ((body.mode & FALLOC_FL_KEEP_SIZE) == 0) return file.admit_size(end);
  const bool is_beyond = end > wire::QuotaUsage::of_file(file.status().st_size).bytes();
  return is_beyond && store.quotas().space(file.label()).blocks != 0 ? fail(EOPNOTSUPP) : Result<void>();
}

bool has_quota_for_gathered(store::Store& store, const Id& file) {
  if (!store.quotas().is_on()) return true;
  const auto descriptors = store.open_files().descriptors_of_file(file);
  const auto label = descriptors.empty() ? fail(EBADF) : store::read_quota_label(descriptors.front()->fd().get());
  return label && store.quotas().space(*label).blocks_available > wire::kGatheredBytesMax / wire::kQuotaBlock;
}

}  // namespace voldfs::server
