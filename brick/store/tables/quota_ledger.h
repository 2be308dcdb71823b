#pragma once

#include <atomic>
#include <memory>
#include <span>
#include <vector>

#include "brick/base/config/quota_table.h"
#include "brick/store/tables/label_audit.h"
#include "brick/store/tables/quota_enforcer.h"
#include "brick/store/tables/quota_locks.h"
#include "brick/store/tables/quota_recount.h"
#include "brick/store/tables/quota_scans.h"
#include "brick/store/tables/quota_state.h"
#include "brick/store/tables/quota_tree.h"
#include "brick/store/tables/recent_renames.h"
#include "brick/store/tables/request_epochs.h"
#include "brick/wire/quota_peers.h"

namespace voldfs::store {

// Keeps this brick's share of the usage of every directory quota, in memory (docs/design/quotas.md).
//
// Each quota has a number. Each inode stores the number of the innermost quota that contains it in an extended
// attribute. We call that number the inode's label; it works like a project id on XFS. A change to an inode can thus be
// charged to the right quotas without walking up the directory tree.
//
// The ledger itself does no disk I/O. Code that changes an inode wraps the change in a CountedInode, which reserves
// quota through enforcer(), measures the inode before and after, and calls record(). QuotaCounter passes in the limits
// from the volume map, saves and restores the figures, and does the background work of scans() and recount(). The other
// bricks poll report(), because a limit applies to the sum over all bricks.
//
// The Store owns one ledger, whether or not quotas are enabled. Any thread may use it.
class QuotaLedger {
 public:
  // These four parts share one mutex with the ledger (see QuotaState).
  QuotaTree& tree() { return tree_; }
  const QuotaTree& tree() const { return tree_; }
  QuotaEnforcer& enforcer() { return enforcer_; }
  const QuotaEnforcer& enforcer() const { return enforcer_; }
  QuotaScans& scans() { return scans_; }
  QuotaRecount& recount() { return recount_; }

  // These parts are independent of the figures.
  QuotaLocks& locks() { return locks_; }
  RequestEpochs& requests() { return requests_; }
  LabelAudit& audit() { return audit_; }
  RecentRenames& renames() { return renames_; }

  // Applies the quota settings of a volume map. It queues a scan for each new quota, and for each removed quota that
  // was nested in another. `sees_holes` says whether st_blocks on the local file system shows a file's holes promptly.
  void set_table(const QuotaTable& table, uint64_t map_version, bool sees_holes);
  // These four return what the last set_table() has applied.
  bool is_on() const { return is_on_; }
  bool nests() const { return state_.nests(); }
  HoleRule hole_rule() const { return state_.hole_rule; }
  uint64_t map_version() const;

  // The peers supply the usage on the other bricks. peers() returns null until they are set.
  void set_peers(std::shared_ptr<wire::QuotaPeers> peers);
  std::shared_ptr<wire::QuotaPeers> peers() const;

  // Records a change of an inode, and releases the reservation `used` in the same atomic step. The caller must hold the
  // inode's lock (QuotaLocks::inode_lock()).
  void record(uint64_t inode, const QuotaCharge& before, const QuotaCharge& after, QuotaReservation& used);
  // Returns true if no scan and no recount is pending or running.
  bool is_exact() const;
  // The same as recount().request().
  void request_recount() { recount_.request(); }

  // Answers wire::QuotaQuery::kUsage. The caller passes `stream` and `since` from the previous report that it received,
  // and `rows` gets the quotas whose usage has changed since then. If that report predates the last set_table(), `rows`
  // gets all quotas that have usage or are being scanned.
  wire::QuotaReport report(const Id& stream, uint64_t since, std::vector<wire::QuotaRow>& rows) const;

  // Returns the figures of all quotas, sorted by number. `outers` gets the nesting with which they were added up.
  std::vector<wire::QuotaRow> rows(QuotaNesting::Outers* outers = nullptr) const;
  // Loads the figures that rows() returned in an earlier run of the brick. Call it after the first set_table(). A
  // recount is due unless the figures are exact, and also if a nested quota has been removed in the meantime.
  void restore(std::span<const wire::QuotaRow> rows, const QuotaNesting::Outers& outers, bool are_exact);

 private:
  std::atomic<bool> is_on_ = false;
  QuotaState state_;
  Id stream_ GUARDED_BY(state_.mutex);  // A random id that set_table() renews, so that the next reports are complete.
  uint64_t map_version_ GUARDED_BY(state_.mutex) = 0;

  QuotaTree tree_{state_};
  QuotaEnforcer enforcer_{state_};
  QuotaScans scans_{state_};
  QuotaRecount recount_{state_};
  QuotaLocks locks_;
  RequestEpochs requests_;
  LabelAudit audit_;
  RecentRenames renames_;
};

}  // namespace voldfs::store
