#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "brick/base/result.h"

namespace voldfs::store {

class Directory;

// Notices directories that another program has changed or removed, while the brick served or while it was stopped
// (disk-format.md, "Damage"). `.voldfs/changed` holds the time at which the brick itself last changed each directory; a
// later change of names is somebody else's. Directories share slots, so a change can be missed, but the brick's own
// change never counts as damage. Any thread.
class DamageWatch {
  struct Slot;

 public:
  // Lives on a request's thread while the request may change directories. Each directory that the thread finds
  // meanwhile counts as being changed by the brick.
  class [[nodiscard]] Request {
   public:
    explicit Request(bool changes);
    ~Request();
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;

   private:
    friend class DamageWatch;
    std::vector<Slot*> slots_;
  };

  // `is_unclean`: the host went down, so the file may be out of date. `on_damage` is called when a scrub is needed
  // that has not begun yet; also from here.
  static Result<std::shared_ptr<DamageWatch>> open(int dot, bool is_unclean, std::function<void()> on_damage);
  // For a brick that is not served: has it scrubbed after its next start.
  static Result<void> request_scrub(int dot);
  ~DamageWatch();
  DamageWatch(const DamageWatch&) = delete;
  DamageWatch& operator=(const DamageWatch&) = delete;

  // Call when a request has found the directory. False: another program has removed it.
  bool inspect(Directory& directory);
  // Counts the directory as being changed until this thread's Request ends.
  void note_change(const Id& id);
  // Call when the directory's entry in `.voldfs/index` leads to nothing and there is no tombstone.
  void note_stale_entry(int index, const Id& id);
  // Whether that was noted before, or a kill has cut a change of the directory.
  bool explains_stale_entry(int index, const Id& id) const;
  // Marks an index entry as known to lead to nothing, so that it does not count as damage.
  static Result<void> mark_stale(int index, const Id& id);
  static bool is_noted_stale(int index, const Id& id);  // Returns false if the entry cannot be read.

  bool is_damaged() const;  // damage was noticed, and no scrub has mended it
  void scrub_begins();
  // Call after the brick was set clean. Not `is_whole`: a brick was away, and another scrub follows.
  void scrubbed(bool is_whole);

 private:
  struct Slot {
    std::atomic<int64_t> changed_ns;  // CLOCK_REALTIME
    std::atomic<uint32_t> changing;   // requests under way
    std::atomic<uint32_t> was_cut;    // 1: the brick was killed in the last one
  };
  struct File;

  DamageWatch(File* file, bool is_power_failure, std::function<void()> on_damage)
      : file_(file), on_damage_(std::move(on_damage)), is_power_failure_(is_power_failure) {}
  Slot& slot_of(const Id& id) const;
  void report(const Id& id, int64_t when_ns) REQUIRES(mutex_);

  File* const file_;
  const std::function<void()> on_damage_;
  // It is held across calls of the disk and of on_damage_, and is taken before a Directory's lock.
  Mutex<LockLevel::kUnordered> mutex_;
  int64_t scrub_began_ns_ GUARDED_BY(mutex_) = 0;
  bool is_power_failure_ GUARDED_BY(mutex_);  // until the scrub for that has ended
};

}  // namespace voldfs::store
