#include "brick/store/disk/calls/shared_descriptor.h"

#include <fcntl.h>
#include <unistd.h>

#include <mutex>
#include <shared_mutex>

#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"

namespace voldfs::store {

namespace {

// Replaces the open file description behind the descriptor.
Result<void> reopen_in_place(const unique_fd& fd, int flags) {
  if (!fd) return {};
  const unique_fd other(::open(MagicLink(fd.get()).c_str(), flags | O_CLOEXEC));
  return other && ::dup3(other.get(), fd.get(), O_CLOEXEC) >= 0 ? Result<void>() : fail_errno();
}

}  // namespace

Result<void> SharedDescriptor::suspend() {
  suspended_flags_ = ::fcntl(fd_.get(), F_GETFL) & (O_ACCMODE | O_APPEND | O_NOATIME);
  // The file may have become immutable since it was opened.
  if (!unique_fd(::open(MagicLink(fd_.get()).c_str(), suspended_flags_ | O_CLOEXEC))) return fail_errno();
  // A new description would not hear of a failed writeback that another one has reported.
  if (disk().sync_file_range(fd_.get(), 0, 1, SYNC_FILE_RANGE_WAIT_BEFORE) != 0) {
    last_error_ = Error::from_errno().code;
    ++failures_;
    was_joined_ = true;
    return fail(last_error_.load());
  }
  const auto done = reopen_in_place(fd_, O_PATH).and_then([this] { return reopen_in_place(direct_, O_PATH); });
  return done ? done : resume().and_then([&] { return done; });
}

Result<void> SharedDescriptor::resume() {
  return reopen_in_place(fd_, suspended_flags_).and_then([this] {
    return reopen_in_place(direct_, suspended_flags_ | O_DIRECT);
  });
}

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
