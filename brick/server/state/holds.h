#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <optional>
#include <span>
#include <unordered_map>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/wire/steps.h"

namespace voldfs::server {

// What movers hold on this brick, and which requests are running (docs/design/rebalance.md). A request takes a Pass and
// then looks for holds. A mover adds its holds and then waits for the passes. So each request meets the hold or is
// waited for. Any thread; the mutexes are leaves.
class Holds {
  struct Shard;

 public:
  class [[nodiscard]] Pass {
   public:
    // The files and directories that a request is about; unused ones are none.
    using Subjects = std::array<Id, 3>;

    // `about_all`: the subjects are not known without reading the disk.
    Pass(Holds& holds, const Subjects& subjects, bool about_all);
    ~Pass();
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;

   private:
    friend class Holds;
    Shard& shard_;
    const Subjects subjects_;
    const bool about_all_;
    uint64_t number_ = 0;
    Pass* next_ = nullptr;
  };

  struct Hold {
    uint16_t coordinator = 0;
    wire::HoldKind kind{};
    std::optional<wire::Link> copy;  // of kSource, once its opens are to follow
  };

  // Adds all keys or none. EBUSY: another coordinator has one that conflicts.
  Result<void> add(uint16_t coordinator, std::span<const wire::HoldKey> keys);
  // Adds those of a record on the disk, which may also be one that add() has refused.
  void restore(uint16_t coordinator, std::span<const wire::HoldKey> keys);
  void remove(uint16_t coordinator, std::span<const wire::HoldKey> keys);
  // Notes where a file that is held as kSource has gone.
  void set_copy(const wire::Link& copy);

  bool any() const { return count_.load() != 0; }
  std::optional<Hold> find(const Id& id, wire::HoldKind kind) const;

  // Waits for the requests about these objects that are running now. EBUSY: they still run at `deadline_ms`
  // (CLOCK_BOOTTIME), or `stopping` is set.
  Result<void> drain(std::span<const Id> subjects, int64_t deadline_ms, const std::atomic<bool>& stopping);

 private:
  struct alignas(64) Shard {
    Mutex<LockLevel::kUnordered> mutex;
    Pass* first GUARDED_BY(mutex) = nullptr;
    uint64_t passes GUARDED_BY(mutex) = 0;  // The number of passes issued so far.
  };
  Shard& shard_of_thread();

  std::array<Shard, 32> shards_;
  std::atomic<size_t> count_ = 0;
  mutable SharedMutex mutex_;
  std::unordered_multimap<Id, Hold> holds_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::server
