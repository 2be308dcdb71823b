#pragma once

#include <atomic>
#include <cstdint>
#include <optional>

#include "brick/base/mutex.h"
#include "brick/base/result.h"

namespace voldfs::dht {

inline bool is_lack_of_room(const Error& error) { return error.code == ENOSPC || error.code == EDQUOT; }

// What an open has still to tell its application of gathered writes for which there was no room. Each kind of call
// reports them once, because none may rely on another: an application takes the error of a write for that write's own,
// and repeats it, and many ignore what unlocking and closing return. Any thread.
class RefusedWrites {
 public:
  // `offset`: of the first byte that is lost. `thread`: the application's that wrote it; 0: unknown.
  // False: an earlier refusal is not reported yet.
  bool note(Error error, uint64_t offset, uint32_t thread);

  // A write that begins before the loss is not concerned. No offset: an append.
  Result<void> report_to_write(std::optional<uint64_t> offset);
  Result<void> report_to_unlock();
  // A child process closes what it has inherited, and tells nobody. So this fails until the writer has heard of it.
  Result<void> report_to_close(uint32_t thread);
  // After this nothing is left to report.
  Result<void> report_to_sync();

  bool is_due_to_write() const { return (due_ & kWrite) != 0; }
  // What a close would return.
  Result<void> check() const;

 private:
  static constexpr uint32_t kWrite = 1, kUnlock = 2, kClose = 4, kSync = 8;
  static constexpr uint32_t kAll = kWrite | kUnlock | kClose | kSync;

  Result<void> report(uint32_t call, uint32_t settled) REQUIRES(mutex_);

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::atomic<uint32_t> due_ = 0;  // changed under mutex_
  int error_ GUARDED_BY(mutex_) = 0;
  uint32_t thread_ GUARDED_BY(mutex_) = 0;
  uint64_t offset_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::dht
