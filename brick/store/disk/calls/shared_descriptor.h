#pragma once

#include <atomic>
#include <cstdint>
#include <utility>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/fair_shared_mutex.h"

namespace voldfs::store {

// The descriptor of a file that one or more opens use. The kernel reports a failed writeback once for each open file
// description (errseq_t), so this class passes the report on to each of the opens. Any thread.
class SharedDescriptor {
 public:
  // `direct`: the same file with O_DIRECT, or none. `may_be_shared`: false if one open is the only user for good.
  SharedDescriptor(unique_fd fd, unique_fd direct, bool may_be_shared)
      : fd_(std::move(fd)), direct_(std::move(direct)), may_be_shared_(may_be_shared) {}

  const unique_fd& fd() const { return fd_; }
  const unique_fd& direct() const { return direct_; }
  // If true, only sync() may flush the file: a write with RWF_SYNC would take the kernel's report for itself.
  bool may_be_shared() const { return may_be_shared_; }

  // Adds a further open. Returns the first value of its `failures_seen`.
  uint32_t join();
  // fsync(2) or fdatasync(2) for the open that owns `failures_seen`. Also fails, once, if another open's call has.
  Result<void> sync(bool data_only, std::atomic<uint32_t>& failures_seen);

  // Between these two the kernel does not count the file as open, and the descriptors keep their numbers but do no I/O.
  // suspend() changes nothing if it fails. REQUIRES: nobody uses them meanwhile.
  Result<void> suspend();
  Result<void> resume();

 private:
  const unique_fd fd_, direct_;
  const bool may_be_shared_;
  int suspended_flags_ = 0;
  std::atomic<bool> was_joined_ = false;
  FairSharedMutex syncing_;  // held shared from the system call until its failure is counted
  std::atomic<uint32_t> failures_ = 0;
  std::atomic<int> last_error_ = 0;
};

}  // namespace voldfs::store
