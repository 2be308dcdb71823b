#pragma once

#include "brick/replica/role/member_table.h"

namespace voldfs::replica {

// Finds the replicas whose disk or network link slows the whole set down (docs/design/replication.md, "Slow replicas").
// Every reply waits for all replicas on the view's in-sync list, so the slowest one determines the speed of the set.
//
// The monitor feeds a LagTracker for each replica, including the primary. It records its findings about a secondary in
// the Member, and the ViewProposer removes that secondary if the set can do without it. It returns its findings about
// the primary to the Membership, which may then hand over the primary role. It never waits for a disk.
//
// This class has no lock of its own. Its owner, the Membership, calls it only while it holds its lock.
class SlownessMonitor {
 public:
  // Both arguments must outlive this object.
  SlownessMonitor(Term& term, MemberTable& table) : term_(term), table_(table), timeouts_(term.context.timeouts) {}

  // Samples the load of every replica's disk. It also enables prefetching while the disk of any in-sync replica shows
  // seek latency.
  void watch_disks();
  // Samples how far each replica lags, and updates the slowness of the secondaries. Returns the slowness of the
  // primary. Call it about every kRoleTickMs, after watch_disks().
  Slowness detect_slowness();
  // Returns whether the stream to the only secondary stalls because the primary's own network port loses large frames.
  // Without this check, a primary with a witness would remove that secondary, and keep a role that it cannot serve.
  bool has_broken_port();
  // Returns whether a change or a sync hangs on the primary's own disk.
  bool is_own_disk_hung() const;

 private:
  Term& term_;
  MemberTable& table_;
  const Timeouts timeouts_;
  LagTracker own_lag_;
  // When the primary's disk last completed requests at a healthy rate.
  int64_t disk_worked_ms_ = 0;
  // No link is probed before this time. The probes pause after the primary's link was found slow, in case it keeps the
  // role.
  int64_t probes_from_ms_ = 0;
};

}  // namespace voldfs::replica
