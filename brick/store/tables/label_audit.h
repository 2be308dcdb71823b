#pragma once

#include <atomic>
#include <mutex>
#include <optional>

#include "brick/store/tables/inode_set.h"

namespace voldfs::store {

// Finds the files with several names that have none in the quota of their label. A recount's first walk collects the
// evidence, and a second one relabels them. It notes nothing outside of a recount. Any thread.
class LabelAudit {
 public:
  // A tally may be wrong. Unlike a request for a recount, this can wait: users cause it.
  void request() { is_requested_ = true; }
  bool is_requested() const { return is_requested_; }

  void begin();
  // A name of the inode was met. `is_founded`: in the quota of its label, or a request has vouched for the label.
  void note(uint64_t inode, bool is_founded);
  // Call after the first walk. Returns whether a second is needed.
  bool conclude();
  bool refutes(uint64_t inode) const;  // false until conclude()
  void end();

 private:
  struct Evidence {
    InodeSet founded, doubted;
    uint64_t unfounded = 0;  // doubted, and not founded
    bool is_whole = false;
  };

  std::atomic<bool> is_requested_ = false;
  mutable std::mutex mutex_;  // guards evidence_; taken under an inode's lock
  std::optional<Evidence> evidence_;
};

}  // namespace voldfs::store
