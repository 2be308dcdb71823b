#include "brick/server/state/read_grants.h"

#include <algorithm>
#include <vector>

#include "brick/wire/read_grant.h"

namespace voldfs::server {

uint32_t ReadGrants::grant(uint64_t session, uint64_t since, const Id& file) {
  if (is_excluded(session, file)) return 0;  // spares the next change a recall; the second look counts
  was_granted(file) = true;
  const LeaseItem item{wire::read_grant_id(file), kLeaseAttr};
  // All sessions of a replicated brick recall by name. A change that has spared this one does not count.
  const uint32_t grant_ms = leases_.grant(session, since, {&item, 1}, /*by_change=*/true, /*by_name=*/true);
  return is_excluded(session, file) ? 0 : grant_ms;
}

bool ReadGrants::recall(std::span<const Id> files, uint64_t spared) {
  std::vector<LeaseItem> items;
  for (const Id& file : files)
    if (was_granted(file)) items.push_back({wire::read_grant_id(file), kLeaseAttr});
  return leases_.changed(spared, items);
}

bool ReadGrants::is_excluded(uint64_t session, const Id& file) const {
  const MutexLock lock(mutex_);
  return std::ranges::any_of(changes_, [&](const Change* change) { return change->excludes(session, file); });
}

ReadGrants::Change::Change(ReadGrants& grants, const Id& file, uint64_t spared)
    : grants_(grants), file_(file), spared_(spared) {
  const MutexLock lock(grants_.mutex_);
  grants_.changes_.push_back(this);
}

ReadGrants::Change::~Change() {
  const MutexLock lock(grants_.mutex_);
  std::erase(grants_.changes_, this);
}

}  // namespace voldfs::server
