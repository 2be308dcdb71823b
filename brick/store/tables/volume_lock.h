#pragma once

#include <chrono>
#include <mutex>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

namespace voldfs::store {

// Lets one client at a time move a directory to another parent; at the root's home. Two such renames at once could make
// a directory its own ancestor. A lease in memory, so that a client that dies holds nobody up for long: a rename must
// be committed while it lasts. Any thread.
class VolumeLock {
 public:
  static constexpr std::chrono::seconds kLease{10};
  static constexpr std::chrono::seconds kUse{5};  // the most that a client allows itself of it

  // Call after a restart: grants nothing for kUse, in which a former holder may still commit.
  void keep_for_former_holder();
  // Instead, at the start of a primary: the holder is kept in a file of `dot` from now on, so that a failover need not
  // wait for a lock that nobody has. `may_be_held`: the brick has had clients.
  void restore(int dot, bool may_be_held, bool is_file_current);
  // EAGAIN: another transaction has it. Asking again for one's own prolongs it. kGrace: kept for a former holder.
  Result<void> acquire(const Id& txn, std::chrono::milliseconds lease = kLease);
  void release(const Id& txn);

 private:
  // These REQUIRE mutex_.
  void set_free();
  Result<void> save(const Id& holder);

  unique_fd file_;  // none: the holder is in memory only
  std::mutex mutex_;
  Id holder_;                                           // guarded by mutex_; none: free
  std::chrono::steady_clock::time_point until_{};       // guarded by mutex_
  std::chrono::steady_clock::time_point kept_until_{};  // guarded by mutex_
};

}  // namespace voldfs::store
