#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/status/replica_words.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

inline constexpr const char* kQuarantineFolder = "quarantine";  // in .voldfs

// Why an entry exists. People read the text, and programs read only the flags.
struct Reason {
  Reason(std::string sentences = "") : text(std::move(sentences)) {}
  Reason(const char* sentences) : text(sentences) {}

  std::string text;
  bool may_be_last_copy = false;  // The copy has lost without any evidence against it.
  bool is_removal = false;        // The entry only carries a dispute from a removed name to its inode.
  bool is_foreign = false;        // Another program has put the content into the brick.
  bool is_dropped = false;        // The entry tells that unexplained copies were deleted for lack of space.
};
// Both set the flag, and append a sentence for it.
Reason as_last_copy(Reason reason);
Reason as_removal(Reason reason);

// What an open dispute says of this replica's copy of its inode (docs/design/damage.md).
enum class Mark : uint8_t {
  kNone = 0,
  kTied = 1,      // it differs from another, and nobody can tell which is sound
  kDamaged = 2,   // it is to be repaired; meanwhile it gives what it can
  kWithheld = 3,  // it is to be repaired, and is neither served nor copied
};

// A damage that this replica has met, or a file that a heal would have destroyed, or both.
struct QuarantineEntry {
  using Content = status::EntryContent;

  std::string id{};          // also the name of the content's file
  bool is_disputed = false;  // otherwise a crash may explain the difference, and it may be dropped
  std::string path{};        // from the brick's root; empty: not known
  Reason reason{};
  int64_t time = 0;  // seconds since 1970
  InodeKey inode{};
  std::string name{};          // it is about this entry of the directory `inode`; escaped as `path` is
  bool is_open = false;        // no heal has settled it
  Mark mark = Mark::kDamaged;  // while it is an open dispute
  bool needs_fsck = false;     // the kernel has refused its repair; not stored, so a restart tries again
  Content content = Content::kNone;
  uint64_t bytes = 0;  // that the content takes on the disk

  bool may_be_last_copy() const { return is_disputed && content != Content::kNone && reason.may_be_last_copy; }
};

// `.voldfs/quarantine/` (docs/reference/disk-format.md): its entries, and the bounds on them. QuarantineWriter fills
// it. Any thread.
class Quarantine {
 public:
  struct Usage {
    uint64_t entries = 0, bytes = 0;
  };
  struct Summary {
    Usage disputed, unexplained;
    uint64_t unrepaired = 0;   // open disputes
    uint64_t limit_bytes = 0;  // of the disputed entries
    std::optional<QuarantineEntry> newest_disputed, newest_unrepaired, dropped;
    uint64_t last_copies = 0;
  };

  // `dot` is borrowed.
  static Result<std::unique_ptr<Quarantine>> open(int dot);

  // Adds the entry or replaces it, and fills in a missing id and time. It does not sync. After an error an open
  // dispute holds all the same, until the process ends.
  Result<void> save(QuarantineEntry& entry);
  // For the content of entries. It is made if it is absent.
  Result<unique_fd> open_folder() const;
  // ENOENT. EBUSY: it is open, and `also_open` is not set.
  Result<void> discard(const std::string& id, bool also_open = false);
  // Closes the open entries that `is_settled` selects. It is called under the lock.
  Result<void> close_entries(const std::function<bool(const QuarantineEntry&)>& is_settled);
  // Discards the oldest undisputed entries while they exceed their bounds, and all if the disk is short of space.
  void trim();
  // Leaves an entry that warns the administrator, because the unexplained copy of `path` may have been the sound one.
  void note_dropped(const std::string& path);
  // Adds a settled entry for what another program has put at `path`. `move` puts it under a name in a directory.
  Result<void> keep_foreign(const std::string& path,
                            const std::function<Result<void>(int dir, const char* name)>& move);

  bool may_hold_last_copy(const std::string& id) const;
  // An open entry about the inode itself, or about that name in it, or without `name` about either. A disputed one
  // wins.
  std::optional<QuarantineEntry> find_open(const InodeKey& inode, const std::optional<std::string>& name = "") const;
  bool has_unrepaired() const { return unrepaired_.load() != 0; }
  std::vector<QuarantineEntry> unrepaired_entries() const;
  // Both take no lock while no dispute is open.
  Mark mark_of(const InodeKey& inode) const;
  bool needs_fsck(const InodeKey& inode) const;
  // Opens a dispute about `wanted.inode` and `wanted.name`, or makes the open one graver. It does not sync. EDQUOT:
  // there are too many.
  Result<void> raise(QuarantineEntry wanted);
  void raise_or_log(QuarantineEntry wanted);
  // Whether the bounds allow so much more. A first disputed file, which has `own_bytes` already, may have any size.
  bool has_space(bool is_disputed, Usage more, uint64_t own_bytes = 0) const;
  // Up to `count` entries with ids after `after`: the disputed ones first, and the oldest first.
  std::vector<QuarantineEntry> list(const std::string& after, size_t count) const;
  Summary summary() const;  // never waits for the disk

 private:
  Quarantine(int dot, uint64_t disk_bytes) : dot_(dot), disk_bytes_(disk_bytes) {}

  Result<void> load();
  bool is_disk_short() const;
  void remember(const QuarantineEntry& entry) REQUIRES(mutex_);
  void forget(const std::string& id) REQUIRES(mutex_);

  const int dot_;
  const uint64_t disk_bytes_;

  Mutex<LockLevel::kAboveLeaf> raising_mutex_;  // held throughout raise()
  mutable Mutex<LockLevel::kLeaf> mutex_;       // never held across a system call
  std::map<std::string, QuarantineEntry> entries_ GUARDED_BY(mutex_);
  std::multimap<InodeKey, std::string> open_ GUARDED_BY(mutex_);  // the ids of the open entries
  Usage disputed_ GUARDED_BY(mutex_), unexplained_ GUARDED_BY(mutex_);
  uint64_t last_copies_ GUARDED_BY(mutex_) = 0;
  std::optional<QuarantineEntry> dropped_ GUARDED_BY(mutex_);
  uint64_t last_number_ GUARDED_BY(mutex_) = 0;
  std::atomic<uint64_t> unrepaired_ = 0;  // written under mutex_
};

}  // namespace voldfs::replica
