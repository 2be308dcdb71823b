#include "brick/server/state/read_grants.h"

#include <vector>

#include "brick/wire/read_grant.h"

namespace voldfs::server {

uint32_t ReadGrants::grant(uint64_t session, uint64_t since, const Id& file) {
  Bucket& bucket = bucket_of(file);
  if (bucket.changes != 0) return 0;  // spares the next change a recall; the second look counts
  bucket.was_granted = true;
  const LeaseItem item{wire::read_grant_id(file), kLeaseAttr};
  // All sessions of a replicated brick recall by name.
  const uint32_t grant_ms = leases_.grant(session, since, {&item, 1}, /*by_change=*/false, /*by_name=*/true);
  return bucket.changes == 0 ? grant_ms : 0;
}

bool ReadGrants::recall(std::span<const Id> files) {
  constexpr uint64_t kNoSession = 0;  // so the writer's own grant is recalled too
  std::vector<LeaseItem> items;
  for (const Id& file : files)
    if (bucket_of(file).was_granted) items.push_back({wire::read_grant_id(file), kLeaseAttr});
  return leases_.changed(kNoSession, items);
}

}  // namespace voldfs::server
