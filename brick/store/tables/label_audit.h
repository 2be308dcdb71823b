#pragma once

#include <atomic>
#include <optional>

#include "brick/base/mutex.h"
#include "brick/store/tables/inode_set.h"

namespace voldfs::store {

// Finds hard-linked files whose label (see QuotaLedger) names a quota in which the file has no name. The first walk of
// a recount collects the evidence, and a second walk relabels those files. Nothing is collected outside of a recount.
// Any thread may use this class.
class LabelAudit {
 public:
  // Requests a recount because a NameTally may be wrong. Users can cause this at will, so QuotaCounter limits how often
  // it runs such recounts.
  void request() { is_requested_ = true; }
  bool is_requested() const { return is_requested_; }

  void begin();
  // Records one name of the inode. `is_founded` is true if the name is in the quota of the inode's label, or if a
  // request has just updated the label.
  void note(uint64_t inode, bool is_founded);
  // Call after the first walk. Returns whether a second walk is needed.
  bool conclude();
  // Returns true if the first walk has found names of the inode, but none that supports its label. It returns false
  // until conclude() is called.
  bool refutes(uint64_t inode) const;
  void end();

 private:
  struct Evidence {
    InodeSet founded, doubted;
    uint64_t unfounded = 0;  // The number of inodes that are in `doubted` but not in `founded`.
    bool is_whole = false;
  };

  std::atomic<bool> is_requested_ = false;
  mutable Mutex<LockLevel::kLeaf> mutex_;  // It may be taken while an inode's lock is held.
  std::optional<Evidence> evidence_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::store
