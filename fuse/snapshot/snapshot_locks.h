#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"

namespace voldfs::fuse {

// The locks on files of snapshots. They hold among the processes of one mount, as on a local file system that is
// read-only. The kernel allows no record lock for writing there, so only flock(2) can meet a conflict. A file is named
// by its inode number, and an open by its handle. Any thread.
class SnapshotLocks {
 public:
  // A record lock for reading, of the bytes from `start` to `end` inclusive.
  struct Record {
    uint64_t owner = 0, open = 0;
    uint64_t start = 0, end = 0;
    uint32_t pid = 0;
  };
  // Gets 0 if the lock is held now, or else an errno. It is called without the mutex, by any thread.
  using Done = std::function<void(int error)>;

  // Locks or unlocks the range for its owner. ENOLCK.
  Result<void> set_record(uint64_t file, const Record& range, bool is_locked);
  // Another owner's lock that overlaps the range.
  std::optional<Record> find_record(uint64_t file, const Record& range) const;

  // `operation`: as for flock(2). Without LOCK_NB the request waits under its ticket. EAGAIN, ENOLCK.
  void flock(uint64_t file, uint64_t open, int operation, uint64_t ticket, Done done);
  // Ends the wait with EINTR, if there is one.
  void cancel(uint64_t ticket);

  // Drops the owner's record locks, as each close(2) does.
  void drop_owner(uint64_t file, uint64_t owner);
  // Drops all that was locked through the open.
  void drop_open(uint64_t file, uint64_t open);

 private:
  struct Flock {
    uint64_t open = 0;
    bool is_exclusive = false;
    uint64_t ticket = 0;
    Done done{};  // until it is granted
  };
  struct File {
    std::vector<Record> records{};
    std::vector<Flock> held{}, waiting{};  // the longest wait first

    size_t size() const { return records.size() + held.size() + waiting.size(); }
    bool admits(const Flock& wanted) const;
    // Returns whom to tell.
    Done grant(Flock wanted);
  };

  // Runs `edit` under the mutex, and then grants the waits that nothing is in the way of.
  void change(uint64_t file, const std::function<void(File&)>& edit);

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::unordered_map<uint64_t, File> files_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::fuse
