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

inline constexpr const char* kUnreadableReason = "The disk cannot read this copy, or has lost it.";
inline constexpr const char* kOutOfBandReason =
    "Another program has changed this copy in the brick's directory. Change files only through a mount.";
inline constexpr const char* kNeedsFsckReason =
    "The kernel has found damaged metadata. Stop this replica, and run fsck on its disk.";

// Notes that this replica's copy of the items is taken for damaged. The next heal keeps what it replaces of them.
// Syncs. An error is logged, because the heal is needed all the same.
void mark_damaged(const Tree& tree, Quarantine& quarantine, std::span<const Item> items, const Reason& reason);
// Marks the item's inode as damaged, unless it is already. An error is logged.
void mark_unreadable(const Tree& tree, Quarantine& quarantine, const Item& item);

// The name that a heal has taken from an inode, and what is known of the cause.
struct LostName {
  enum class Cause : uint8_t { kUpdate, kUnknown, kDamage };

  std::string path{};
  Cause cause = Cause::kUnknown;
  Reason reason{};  // of a dispute
  InodeKey dir{};   // none: it has lost its own name, or is not known
  std::string name{};
};

// Decides what one heal must not destroy, and puts that into the quarantine. Without room for a disputed copy a call
// fails with EDQUOT or ENOSPC, and the copy stays. Any other copy is then given up. One thread.
class QuarantineWriter {
 public:
  // Renames the inode to a name in a directory.
  using Move = std::function<Result<void>(int dir, const char* name)>;

  QuarantineWriter(Tree& tree, Quarantine& quarantine, size_t work_max)
      : tree_(tree), quarantine_(quarantine), logged_changes_(work_max) {}
  ~QuarantineWriter();
  QuarantineWriter(const QuarantineWriter&) = delete;
  QuarantineWriter& operator=(const QuarantineWriter&) = delete;

  Result<void> open();
  Quarantine& quarantine() const { return quarantine_; }
  void add_logged_change(const Region& region) { logged_changes_.add(region); }
  bool is_logged_change(const InodeKey& dir, const char* name) const { return logged_changes_.has_name(dir, name); }
  // Another program has touched the primary's copy, so whatever that replaces here is kept as disputed.
  void distrust_source(const InodeKey& key);
  bool has_untrusted_directory() const { return has_untrusted_directory_; }
  // Closes the disputes, but for ties and the inodes of the next two calls.
  Result<void> finish();
  // The primary cannot give the inode. With `outdated_path` this copy may lack changes, and is withheld.
  Result<void> skip(const InodeKey& key, const std::optional<std::string>& outdated_path);
  // The kernel refuses to repair the inode here.
  Result<void> leave_to_fsck(const InodeKey& key, const std::string& path, Mark mark, bool is_mounted_on = false);
  // The path of the last disputed copy, if that has found no room.
  const std::optional<std::string>& path_without_space() const { return path_without_space_; }

  // For the entry `name` of a directory, which leads to `key`. `of_dir`: that directory has lost its own name.
  LostName classify_lost_name(const InodeKey& dir_key, int dir, const char* name, const InodeKey& key,
                              const LostName* of_dir) const;
  // For an inode that an earlier heal has staged.
  LostName find_lost_name(const InodeKey& key) const;
  // Before an inode is staged: lets find_lost_name() find a dispute, also after a restart.
  Result<void> before_staging(const LostName& lost, const InodeKey& key);
  // The inode has a name again, or was a directory and is gone.
  Result<void> withdraw(const InodeKey& key);
  // Before the last name of anything but a directory goes. True: the inode was moved instead, and has lost its key.
  Result<bool> keep_inode(const LostName& lost, int inode, const InodeKey& key, const Move& move);

  // Before an inode gets the attributes `wanted`.
  Result<void> before_attributes(const InodeKey& key, const LinkedInode& inode, const InodeState& wanted);
  // Before bytes of a file are replaced by `data`. `buffer` is at least as large.
  Result<void> before_write(const InodeKey& key, const LinkedInode& file, uint64_t offset,
                            std::span<const std::byte> data, std::span<std::byte> buffer);
  // Before they are cut off or become a hole.
  Result<void> before_clearing(const InodeKey& key, const LinkedInode& file, uint64_t begin, uint64_t end);

 private:
  RangeSet<uint64_t> at_risk(const InodeKey& key, uint64_t begin, uint64_t end) const;
  Result<void> keep_range(const InodeKey& key, const LinkedInode& file, uint64_t begin, uint64_t end);
  Result<void> copy_range(QuarantineEntry& entry, const LinkedInode& file, uint64_t begin, uint64_t end);
  Result<void> move_inode(QuarantineEntry& entry, int inode, const Move& move);
  Result<void> claim_space(const QuarantineEntry& entry, uint64_t bytes) const;
  Result<bool> conclude(const QuarantineEntry& entry, const Result<void>& kept);

  Tree& tree_;
  Quarantine& quarantine_;
  LoggedChanges logged_changes_;
  RangeSet<InodeKey> untrusted_;  // beyond kLostInodesMax ranges, they are widened
  bool has_untrusted_directory_ = false;
  std::set<InodeKey> mapped_;    // files of the brick's own, which differ without any record
  std::set<InodeKey> compared_;  // entirely, because they were marked when the heal began
  std::set<InodeKey> skipped_;   // those with an open entry
  std::optional<std::string> path_without_space_;
};

}  // namespace voldfs::replica
