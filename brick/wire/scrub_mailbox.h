#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/wire/scrub.h"

namespace voldfs::wire {

// Lies between a brick's maintenance, which asks for a scrub here, and its server, which answers kScrub from here.
// Any thread.
class ScrubMailbox {
 public:
  struct News {
    std::optional<WalkCursor> position;  // of the scrub, if it has been heard of since the last read()
    WalkCursor covered;                  // where a scrub for this brick may begin
    uint32_t flags = 0;                  // of the requests so far
    int error = 0;
    std::vector<Id> unnamed;

    bool has(uint32_t flag) const { return (flags & flag) != 0; }
  };

  // Takes a new ticket. So a scrub that has begun before does not count.
  void open(const WalkCursor& covered);
  void close();
  void set_role(uint32_t flags);  // kScrubMayLead, kScrubLeads
  News read();

  ScrubBody answer(const ScrubBody& request, std::vector<Id> unnamed, int64_t now_us);
  // For each request of a mount. It seldom writes, because all lanes call it.
  void note_mount(int64_t now_us) {
    if (now_us > mounts_until_us_.load(std::memory_order_relaxed) - kMountsLingerUs / 2)
      mounts_until_us_.store(now_us + kMountsLingerUs, std::memory_order_relaxed);
  }

 private:
  static constexpr int64_t kMountsLingerUs = 2'000'000;

  std::atomic<int64_t> mounts_until_us_ = 0;
  Mutex<LockLevel::kLeaf> mutex_;
  uint64_t ticket_ GUARDED_BY(mutex_) = 0;
  uint32_t role_ GUARDED_BY(mutex_) = 0;
  News news_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::wire
