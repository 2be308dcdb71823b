#pragma once

#include <sys/stat.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>

#include "brick/replica/heal/logged_changes.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/heal/tree_reading.h"

namespace voldfs::replica {

// These texts are reasons of quarantine entries, and are stored on disk.
inline constexpr const char* kUnreadableReason = "The disk cannot read this copy, or has lost it.";
inline constexpr const char* kOutOfBandReason =
    "Another program has changed this copy in the brick's directory. Change files only through a mount.";
inline constexpr const char* kNeedsFsckReason =
    "The kernel has found damaged metadata. Stop this replica, and run fsck on its disk.";

// Marks this replica's copy of the items (names, attributes or byte ranges) as damaged, by opening a disputed entry in
// the quarantine for each. The next heal then saves whatever it replaces in them. The function syncs the file system.
// Errors are logged and not returned, because the heal is needed in any case.
void mark_damaged(const Tree& tree, Quarantine& quarantine, std::span<const Item> items, const Reason& reason);
// Marks the item's inode as damaged because it cannot be read, unless it is already marked so. Errors are logged and
// not returned.
void mark_unreadable(const Tree& tree, Quarantine& quarantine, const Item& item);

// A name that a heal has removed from an inode, and what is known about the cause. The cause decides whether the inode
// is saved if it gets no other name.
struct LostName {
  // With kUpdate, a client has removed the name, and the inode is not saved. With kUnknown, no log record accounts for
  // the removal, and the inode is saved as unexplained. With kDamage, it is saved as disputed.
  enum class Cause : uint8_t { kUpdate, kUnknown, kDamage };

  std::string path{};
  Cause cause = Cause::kUnknown;
  Reason reason{};  // The reason for the disputed entry, if the cause is kDamage.
  InodeKey dir{};   // The directory of the name. It is unset if it is unknown, or has lost its own name.
  std::string name{};
};

// Saves the data that a heal is about to destroy on its target, if that data may be the only intact copy. A heal makes
// the target replica equal to the primary, but the primary's copy may be the damaged one. The saved data goes into the
// target's Quarantine, where the administrator can recover it. There are three cases:
//
//   - The inode is marked as damaged, or another program has modified the primary's copy. The old data is saved as
//     "disputed". If there is no space for it, the call fails with EDQUOT or ENOSPC, and the data stays in place.
//   - The primary's change log shows that a client has removed or overwritten the data. Nothing is saved.
//   - Otherwise the data is saved as "unexplained". If there is no space for it, it is dropped with a warning.
//
// PatchApplier creates one writer for each heal, calls open(), and passes on what the primary reports. FilePatcher and
// Staging call the before_...() methods and keep_inode() ahead of each destructive change. After a successful heal,
// finish() closes the entries of the repaired inodes. Only the heal's thread uses the object.
class QuarantineWriter {
 public:
  // A function that renames an inode to `name` in the directory `dir`.
  using Move = std::function<Result<void>(int dir, const char* name)>;

  // `work_max` bounds the number of logged changes that are remembered.
  QuarantineWriter(Tree& tree, Quarantine& quarantine, size_t work_max)
      : tree_(tree), quarantine_(quarantine), logged_changes_(work_max) {}
  // Closes the unexplained entries, whether or not the heal has succeeded.
  ~QuarantineWriter();
  QuarantineWriter(const QuarantineWriter&) = delete;
  QuarantineWriter& operator=(const QuarantineWriter&) = delete;

  // Notes which inodes are marked at the start of the heal. Call it before the first change.
  Result<void> open();
  Quarantine& quarantine() const { return quarantine_; }
  // Notes that an update has changed the region, according to the primary's change log.
  void add_logged_change(const Region& region) { logged_changes_.add(region); }
  bool is_logged_change(const InodeKey& dir, const char* name) const { return logged_changes_.has_name(dir, name); }
  // Notes that another program has modified the primary's copy of the inode. Whatever that copy replaces here is saved
  // as disputed.
  void distrust_source(const InodeKey& key);
  // Returns true if the heal has patched a directory for which distrust_source() was called.
  bool has_untrusted_directory() const { return has_untrusted_directory_; }
  // Closes the open entries after a successful heal. An entry stays open if its mark is kTied (it is unknown which copy
  // is intact) and no content was saved. It also stays open if its inode was passed to skip() or leave_to_fsck().
  Result<void> finish();
  // Notes that the primary cannot supply the inode, so that this heal does not repair it. Pass `outdated_path` if this
  // replica's copy may be missing changes. The copy is then marked as withheld, so it is not served.
  Result<void> skip(const InodeKey& key, const std::optional<std::string>& outdated_path);
  // Marks an inode that the kernel refuses to repair here as needing fsck. With `is_mounted_on`, the entry's reason is
  // instead that something is mounted inside the directory.
  Result<void> leave_to_fsck(const InodeKey& key, const std::string& path, Mark mark, bool is_mounted_on = false);
  // Returns the path of the last disputed copy if there was no space to save it, for the heal's error message.
  const std::optional<std::string>& path_without_space() const { return path_without_space_; }

  // Determines why the heal removes the entry `name`, which leads to the inode `key`, from the directory `dir`. If that
  // directory has lost its own name, `of_dir` describes that loss, and the entry inherits its cause. Otherwise `of_dir`
  // is null.
  LostName classify_lost_name(const InodeKey& dir_key, int dir, const char* name, const InodeKey& key,
                              const LostName* of_dir) const;
  // Reconstructs the LostName of a staged inode (see Staging) for which none is in memory, as after an interrupted
  // heal.
  LostName find_lost_name(const InodeKey& key) const;
  // Call this before an inode is staged. If the cause is damage, it stores an entry, so that find_lost_name() finds the
  // cause even after a restart.
  Result<void> before_staging(const LostName& lost, const InodeKey& key);
  // Deletes the entry that before_staging() has stored. Call it when the inode has a name again, or when it is a
  // directory that is being removed.
  Result<void> withdraw(const InodeKey& key);
  // Call this before the last name of anything but a directory is removed. Returns true if the inode was moved into the
  // quarantine instead, and has lost its key. Returns false if the caller should remove it.
  Result<bool> keep_inode(const LostName& lost, int inode, const InodeKey& key, const Move& move);

  // Call this before an inode gets the attributes `wanted`. If an untrusted source changes the owner or mode, the old
  // values are recorded in an entry.
  Result<void> before_attributes(const InodeKey& key, const LinkedInode& inode, const InodeState& wanted);
  // Call this before bytes of a file are replaced by `data`. `buffer` is scratch space, at least as large as `data`.
  Result<void> before_write(const InodeKey& key, const LinkedInode& file, uint64_t offset,
                            std::span<const std::byte> data, std::span<std::byte> buffer);
  // Call this before the bytes [begin, end) are cut off or zeroed.
  Result<void> before_clearing(const InodeKey& key, const LinkedInode& file, uint64_t begin, uint64_t end);

 private:
  // Returns the parts of the range that have to be saved if they are destroyed.
  RangeSet<uint64_t> at_risk(const InodeKey& key, uint64_t begin, uint64_t end) const;
  Result<void> keep_range(const InodeKey& key, const LinkedInode& file, uint64_t begin, uint64_t end);
  Result<void> copy_range(QuarantineEntry& entry, const LinkedInode& file, uint64_t begin, uint64_t end);
  Result<void> move_inode(QuarantineEntry& entry, int inode, const Move& move);
  // Fails with EDQUOT unless the quarantine's bounds allow the entry to grow by `bytes`. It reserves nothing.
  Result<void> claim_space(const QuarantineEntry& entry, uint64_t bytes) const;
  // Interprets the result `kept` of saving the entry's content. Returns true if the content was saved, and false if an
  // unexplained copy was dropped for lack of space. Any other error is returned.
  Result<bool> conclude(const QuarantineEntry& entry, const Result<void>& kept);

  Tree& tree_;
  Quarantine& quarantine_;
  LoggedChanges logged_changes_;
  // The inodes that were passed to distrust_source(). Beyond kLostInodesMax ranges, new keys widen an existing range.
  RangeSet<InodeKey> untrusted_;
  bool has_untrusted_directory_ = false;
  std::set<InodeKey> mapped_;    // The brick's own memory-mapped files, which differ without any log record.
  std::set<InodeKey> compared_;  // The inodes that are compared entirely, because they were marked at the start.
  std::set<InodeKey> skipped_;   // The inodes that were passed to skip() and have an open entry.
  std::optional<std::string> path_without_space_;
};

}  // namespace voldfs::replica
