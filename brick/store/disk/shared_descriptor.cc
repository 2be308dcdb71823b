#include "brick/store/disk/shared_descriptor.h"

#include <unistd.h>

#include <mutex>
#include <shared_mutex>

#include "brick/store/disk/disk.h"

namespace voldfs::store {

uint32_t SharedDescriptor::join() {
  was_joined_ = true;
  return failures_;
}

Result<void> SharedDescriptor::sync(bool data_only, std::atomic<uint32_t>& failures_seen) {
  {
    const std::shared_lock syncing(syncing_);
    if ((data_only ? disk().fdatasync(fd_.get()) : disk().fsync(fd_.get())) != 0) {
      const Error error = Error::from_errno();
      last_error_ = error.code;
      failures_seen = ++failures_;
      return fail(error);
    }
  }
  if (!was_joined_) return {};
  // A concurrent call may have taken the kernel's report and not have counted it yet.
  const std::lock_guard all_counted(syncing_);
  if (failures_seen.exchange(failures_) != failures_) return fail(last_error_.load());
  return {};
}

}  // namespace voldfs::store
