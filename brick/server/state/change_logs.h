#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/wire/steps.h"

namespace voldfs::server {

// What has changed in the directories and files that movers prepare: names, and ranges of bytes. A change is noted
// after it is made. Any thread; the mutex is a leaf.
class ChangeLogs {
 public:
  struct Changes {
    bool any = false;
    std::vector<std::string> names;
    std::vector<wire::Range> ranges;  // ascending, in multiples of wire::kHashBlock
  };

  static constexpr size_t kNamesMax = 65'536;   // of all logs; beyond it a log breaks
  static constexpr size_t kRangesMax = 16'384;  // of one log; beyond it the whole file counts as changed
  static constexpr size_t kTakenNamesMax = 2'048;
  static constexpr uint32_t kDelayMaxMs = 1'000;
  static constexpr uint64_t kFileEnd = INT64_MAX / wire::kHashBlock * wire::kHashBlock;

  // EBUSY: another coordinator has a log of the object.
  Result<void> start(uint16_t coordinator, const Id& object);
  void end_all(uint16_t coordinator);
  // Returns the ranges and some of the names, and forgets them. ESTALE: the log is broken, or was never started.
  Result<Changes> take(uint16_t coordinator, const wire::PollStep& poll);

  bool any() const { return count_.load() != 0; }
  bool is_intact(const Id& object) const;
  // For how long a change of the object is to wait, so that the mover catches up.
  uint32_t delay_ms(const Id& object) const;

  void note_name(const Id& dir, std::string_view name);
  // An empty range stands for a change of attributes.
  void note_range(const Id& file, uint64_t offset, uint64_t size);
  void break_log(const Id& object);

 private:
  struct Log {
    uint16_t coordinator = 0;
    bool is_broken = false, has_changed = false;
    uint32_t delay_ms = 0;
    std::set<std::string, std::less<>> names;
    std::map<uint64_t, uint64_t> ranges;  // from their beginning to their end; none touch
  };
  void break_locked(Log& log) REQUIRES(mutex_);

  std::atomic<size_t> count_ = 0;
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<Id, Log> logs_ GUARDED_BY(mutex_);
  size_t names_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::server
