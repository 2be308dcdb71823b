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

inline constexpr const char* kQuarantineFolder = "quarantine";  // The folder is located in `.voldfs`.

// Says why a quarantine entry exists. The text is for people, and programs read only the flags.
struct Reason {
  Reason(std::string sentences = "") : text(std::move(sentences)) {}
  Reason(const char* sentences) : text(sentences) {}

  std::string text;
  bool may_be_last_copy = false;  // The copy was replaced without any evidence that it was the wrong one.
  bool is_removal = false;        // The entry only records that a heal removed a name because of damage.
  bool is_foreign = false;        // Another program has put the content into the brick.
  bool is_dropped = false;        // The entry warns that unexplained copies were deleted for lack of space.
};
// These functions set `may_be_last_copy` or `is_removal`, and append a sentence that says so.
Reason as_last_copy(Reason reason);
Reason as_removal(Reason reason);

// A damage mark: what an unrepaired quarantine entry says about this replica's copy of an inode (see
// docs/design/damage.md). The values are stored and sent, and a higher value is more severe.
enum class Mark : uint8_t {
  kNone = 0,
  kTied = 1,      // The copy differs from another one, and it is unknown which of them is intact.
  kDamaged = 2,   // The copy has to be repaired. Until then, its readable parts are still used.
  kWithheld = 3,  // The copy has to be repaired. Until then, it is neither served nor copied.
};

// One entry of the quarantine. It records damage that this replica has found, or a file that a heal would have
// destroyed, or both.
struct QuarantineEntry {
  using Content = status::EntryContent;

  std::string id{};          // The id is also the name of the file with the saved content.
  bool is_disputed = false;  // True if damage is involved. Otherwise the entry is "unexplained" (see Quarantine).
  std::string path{};        // The path from the brick's root, or empty if it is unknown.
  Reason reason{};
  int64_t time = 0;  // The time at which the entry was created, in seconds since 1970.
  InodeKey inode{};
  std::string name{};    // If set, the entry is about this name in the directory `inode`. It is escaped like `path`.
  bool is_open = false;  // No heal has finished with the inode yet.
  Mark mark = Mark::kDamaged;        // The mark applies only while the entry is disputed and open.
  bool needs_fsck = false;           // The kernel has refused the repair. It is not stored, so a restart tries again.
  Content content = Content::kNone;  // What is saved: nothing, some byte ranges, the whole file, or a directory tree.
  uint64_t bytes = 0;                // The disk space that the content uses.

  bool may_be_last_copy() const { return is_disputed && content != Content::kNone && reason.may_be_last_copy; }
};

// The quarantine of one replica, which is the folder `.voldfs/quarantine` (see docs/reference/disk-format.md). It has
// two purposes. It lists the inodes whose copy on this replica is damaged. And it keeps what a heal has replaced when
// it made this replica equal to the primary, in case the primary's copy was the wrong one. Each entry has a JSON
// description, and may have saved content beside it.
//
// There are two kinds of entries, each with its own bounds (see limits.h):
//
//   - A disputed entry involves damage, or a change by another program. While it is open, it is called unrepaired,
//     and puts a damage mark on its inode. A heal that repairs the inode closes the entry, and the entry then stays
//     until the administrator discards it.
//   - An unexplained entry has a copy that differed although no logged update accounts for that, as after a crash.
//     Such a copy is usually just outdated, so it is deleted when space is short.
//
// LocalCopy opens the quarantine when the replica starts. Code that finds damage calls raise(), and code that is about
// to use an inode calls mark_of(). QuarantineWriter saves the content during a heal. All descriptions are kept in
// memory, so lookups do not read the disk. Any thread may call any method.
class Quarantine {
 public:
  struct Usage {
    uint64_t entries = 0, bytes = 0;
  };
  struct Summary {
    Usage disputed, unexplained;
    uint64_t unrepaired = 0;   // The number of open disputed entries.
    uint64_t limit_bytes = 0;  // The bound on the size of the disputed entries.
    // `dropped` is the entry that note_dropped() has added.
    std::optional<QuarantineEntry> newest_disputed, newest_unrepaired, dropped;
    uint64_t last_copies = 0;  // The number of entries for which may_be_last_copy() is true.
  };

  // Loads all entries. `dot` is a descriptor of `.voldfs`, and must stay open as long as the object exists.
  static Result<std::unique_ptr<Quarantine>> open(int dot);

  // Adds or replaces the entry, and fills in a missing id and time. It does not sync. If the description cannot be
  // written, the call fails, but the entry still takes effect until the process ends.
  Result<void> save(QuarantineEntry& entry);
  // Opens the folder, in which an entry's content is stored under the entry's id. It creates the folder if necessary.
  Result<unique_fd> open_folder() const;
  // Deletes an entry and its content. Fails with ENOENT if there is no such entry, and with EBUSY if the entry is open
  // and `also_open` is not set.
  Result<void> discard(const std::string& id, bool also_open = false);
  // Closes the open entries for which `is_settled` returns true. That function is called with mutex_ held.
  Result<void> close_entries(const std::function<bool(const QuarantineEntry&)>& is_settled);
  // Deletes the oldest closed unexplained entries until they use at most half of their bounds, or all of them if the
  // disk is short of space. One call handles at most kTrimmedAtOnceMax entries, so the replica calls it periodically.
  void trim();
  // Adds an entry that warns the administrator that the unexplained copy of `path` was not kept, because it may have
  // been the intact one. There is at most one such entry.
  void note_dropped(const std::string& path);
  // Adds a closed disputed entry for something that another program has put at `path`. `move` must rename it to the
  // given name in the given directory. Fails with EDQUOT if there are too many entries.
  Result<void> keep_foreign(const std::string& path,
                            const std::function<Result<void>(int dir, const char* name)>& move);

  // Returns true if the entry exists and its content may be the only intact copy of a file.
  bool may_hold_last_copy(const std::string& id) const;
  // Returns an open entry about the inode. By default, it looks for an entry about the inode itself. With a name, it
  // looks for an entry about that name in the directory `inode`, and with std::nullopt, for either. A disputed entry is
  // preferred to an unexplained one.
  std::optional<QuarantineEntry> find_open(const InodeKey& inode, const std::optional<std::string>& name = "") const;
  bool has_unrepaired() const { return unrepaired_.load() != 0; }
  std::vector<QuarantineEntry> unrepaired_entries() const;
  // These methods return the inode's damage mark, and whether its repair requires fsck. They take no lock while there
  // is no unrepaired entry, so they are cheap enough for every request.
  Mark mark_of(const InodeKey& inode) const;
  bool needs_fsck(const InodeKey& inode) const;
  // Marks `wanted.inode` (or the name `wanted.name` in it) as damaged by opening a disputed entry. If such an entry is
  // already open, its mark can only become more severe. It does not sync. Fails with EDQUOT if there are too many
  // unrepaired entries.
  Result<void> raise(QuarantineEntry wanted);
  // Works like raise(), but logs an error instead of returning it.
  void raise_or_log(QuarantineEntry wanted);
  // Returns true if the bounds for this kind of entry allow `more` to be added. `own_bytes` is what the growing entry
  // already uses. A disputed entry may have any size if no other disputed entry uses space.
  bool has_space(bool is_disputed, Usage more, uint64_t own_bytes = 0) const;
  // Returns up to `count` entries whose ids follow `after`. The disputed entries come first, and each kind is ordered
  // from the oldest to the newest.
  std::vector<QuarantineEntry> list(const std::string& after, size_t count) const;
  Summary summary() const;  // This method never waits for the disk.

 private:
  Quarantine(int dot, uint64_t disk_bytes) : dot_(dot), disk_bytes_(disk_bytes) {}

  Result<void> load();
  bool is_disk_short() const;
  // These methods add an entry to the members below, or remove it from them. They do not change the disk.
  void remember(const QuarantineEntry& entry) REQUIRES(mutex_);
  void forget(const std::string& id) REQUIRES(mutex_);

  const int dot_;
  const uint64_t disk_bytes_;

  Mutex<LockLevel::kAboveLeaf> raising_mutex_;  // This lock is held throughout raise(), and is taken before mutex_.
  mutable Mutex<LockLevel::kLeaf> mutex_;       // This lock is never held across a system call.
  std::map<std::string, QuarantineEntry> entries_ GUARDED_BY(mutex_);  // The key is the entry's id.
  std::multimap<InodeKey, std::string> open_ GUARDED_BY(mutex_);       // The ids of the open entries, by inode.
  Usage disputed_ GUARDED_BY(mutex_), unexplained_ GUARDED_BY(mutex_);
  uint64_t last_copies_ GUARDED_BY(mutex_) = 0;
  std::optional<QuarantineEntry> dropped_ GUARDED_BY(mutex_);
  uint64_t last_number_ GUARDED_BY(mutex_) = 0;  // The number in the newest id.
  std::atomic<uint64_t> unrepaired_ = 0;         // The count is written only with mutex_ held.
};

}  // namespace voldfs::replica
