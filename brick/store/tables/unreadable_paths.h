#pragma once

#include <atomic>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "brick/base/mutex.h"

namespace voldfs {
class Pacer;
}

namespace voldfs::store {

// What a brick has failed to read since its start. Any thread.
class UnreadablePaths {
 public:
  explicit UnreadablePaths(int root) : root_(root) {}  // borrowed

  // Has the walks paced and shown. It must outlive this object. Call before the first request.
  void set_pacer(Pacer& pacer) { pacer_ = &pacer; }

  // Of `name` in the directory `at`, or of `at` itself if the name is empty.
  void note(int at, std::string_view name);
  // From the brick's root; at most kPathsMax.
  std::vector<std::string> list() const;

  // open_by_handle_at(2) answers ESTALE for a directory that is gone, and for one that it cannot read (fs/fhandle.c).
  // Only the latter still has a name, so this walks all directories, unless it has just done so. False: one cannot be
  // read, or the walk needs more than kWalkWaitMs and goes on in the background. It never rests while a call waits.
  bool are_directories_readable();

 private:
  static constexpr size_t kPathsMax = 100;
  static constexpr int64_t kWalkWaitMs = 5'000;
  static constexpr int64_t kVerdictMinMs = 1'000, kVerdictWalks = 10;  // a verdict lasts as long as so many walks

  struct Verdict {
    bool is_readable = true;
    int64_t worked_us = 0;  // without the rests
  };

  Verdict walk(const std::stop_token& stop);

  const int root_;
  Pacer* pacer_ = nullptr;
  std::atomic<uint32_t> waiting_calls_ = 0;
  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable walked_;
  std::set<std::string> paths_ GUARDED_BY(mutex_);
  bool is_walking_ GUARDED_BY(mutex_) = false, was_readable_ GUARDED_BY(mutex_) = false;
  int64_t verdict_ends_ms_ GUARDED_BY(mutex_) = 0;
  std::jthread walker_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::store
