#include "brick/server/ops/quota_rules.h"

#include <fcntl.h>

#include "brick/server/state/server_state.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/pins.h"

namespace voldfs::server {

Result<void> admit_allocation(store::Store& store, store::CountedInode& file, const wire::FallocateBody& body) {
  if (!file || (body.mode & FALLOC_FL_PUNCH_HOLE) != 0) return {};
  const uint64_t end = body.offset + body.length;  // an overflow is refused later
  const bool is_beyond = end > wire::QuotaUsage::of_file(file.status().st_size).bytes();
  if ((body.mode & FALLOC_FL_KEEP_SIZE) == 0 || !is_beyond) return file.admit_range(body.offset, body.length);
  return store.quotas().enforcer().space(file.label()).blocks != 0 ? fail(EOPNOTSUPP) : Result<void>();
}

store::HoleGuard guard_hole(Call& call, const store::Object& file, uint64_t offset) {
  const bool is_pinned = call.server != nullptr && call.server->pins.is_pinned(file.id());
  return {call.store.quotas(), file, is_pinned ? 0 : offset};
}

bool has_quota_for_gathered(store::Store& store, const Id& file) {
  if (!store.quotas().is_on()) return true;
  const auto descriptors = store.open_files().descriptors_of_file(file);
  const auto label = descriptors.empty() ? fail(EBADF) : store::read_quota_label(descriptors.front()->fd().get());
  return label &&
         store.quotas().enforcer().space(*label).blocks_available > wire::kGatheredBytesMax / wire::kQuotaBlock;
}

}  // namespace voldfs::server
