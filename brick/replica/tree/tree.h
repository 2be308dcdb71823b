#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <set>
#include <string_view>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/tree/metadata_watch.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/tree/key_table.h"

namespace voldfs::replica {

class CtimeTable;
class DigestTable;
class InFlight;
class KeyMap;
class PageFlusher;

// The inodes of a brick that its replicas share, by their keys. See docs/reference/replica-updates.md. A descriptor
// that is passed in may have O_PATH. Any thread.
class Tree {
 public:
  // Makes `.voldfs/replica/` if it is absent, starts an empty index, and gives `root` and `dot` their fixed keys. Keys
  // from an earlier set lose their meaning. The result is on the disk.
  static Result<void> create(int root, int dot);
  // The descriptors outlive the tree. Refuses a file-by-file copy of a replica.
  static Explained<std::unique_ptr<Tree>> open(int root, int dot);
  ~Tree();
  Tree(const Tree&) = delete;
  Tree& operator=(const Tree&) = delete;

  int root() const { return root_; }
  int dot() const { return dot_; }
  int folder() const { return folder_.get(); }  // .voldfs/replica
  CtimeTable& ctimes() const { return *ctimes_; }
  DigestTable& digests() const { return *digests_; }
  InFlight& in_flight() const { return *in_flight_; }
  MetadataWatch& metadata_watch() const { return *metadata_watch_; }

  // Whether the error says that a part of this copy cannot be read, although its file system works. That includes
  // EXDEV, which means that something is mounted on it.
  bool is_damage(Error error) const;
  // Whether the entry `name` was born after this replica's first start, in a directory that another program has
  // touched.
  bool was_created_out_of_band(int dir, const InodeKey& key, const char* name) const;
  // The inode's path from the root, such as "/a/b". A file handle also opens what has been moved out of the tree, and
  // the result is then EXDEV. ENOENT: the kernel knows no path, as of a file that nobody has looked up for a while.
  Result<std::string> cached_path(int fd) const;
  // Whether the inode's only name, or a directory that holds it, is known to lie outside of the tree. On a bind mount
  // that is not known of a file, and `if_uncertain` is the result for a touched one. An old descriptor of a file may
  // have no path, so open it anew.
  bool is_moved_out(int fd, const InodeKey& key, bool if_uncertain = false) const;
  // Whether the entry belongs to this replica alone.
  static bool is_local(const InodeKey& dir, std::string_view name);
  // The files that a primary changes through mappings. No log and no note tells of those changes.
  Result<std::set<InodeKey>> mapped_files() const;
  bool is_mapped(int fd, const InodeKey& key) const;

  // `flags` are those of open(2). Only files and directories are opened with them, anything else with O_PATH. `type`:
  // the expected S_IFMT bits, or 0. ESTALE: there is no such inode.
  Result<unique_fd> open_inode(const InodeKey& key, int flags, mode_t type = 0) const;
  // Tells the two causes of ESTALE apart. False: the inode is there, or an update has removed it, or it never was here.
  // True: its record leads to nothing. The disk cannot read the inode, or fsck or a person has removed it, or a crash
  // has cut its removal. Only a name that still leads to it, here or on an exact replica, proves damage.
  Result<bool> is_lost(const InodeKey& key) const;
  // The same, or it has no link left, which a descriptor may hide. That is also true of a file made with O_TMPFILE.
  Result<bool> is_lost_or_unlinked(const InodeKey& key) const;
  // Whether the index has a record of it.
  Result<bool> is_indexed(const InodeKey& key) const;
  // Both restore the inode's record in the index if it was lost. ENODATA: the inode has no key, or one that was copied
  // or is from an earlier set.
  Result<InodeKey> key_of(int fd) const { return key_at(fd, ""); }
  Result<InodeKey> key_at(int dir, const char* name) const;
  // Gives the inode this key. Another inode that had the key loses it.
  Result<void> enroll(int fd, const InodeKey& key);
  // Call when the inode has lost its last link.
  Result<void> forget(const InodeKey& key);

  // Up to `count` keys of the index from `first` on, ascending. Some may be stale. Empty: there are no more.
  Result<std::vector<InodeKey>> keys_from(const InodeKey& first, size_t count) const;
  Result<bool> each_key(const InodeKey& first, const InodeKey& limit, const KeyVisitor& visit) const;
  // One after the highest key that the index has ever had.
  Result<InodeKey> key_limit() const;
  // The number of the index's files and of the records that they span. Neither ever shrinks.
  Result<std::pair<uint64_t, uint64_t>> index_size() const;
  // Estimates the number of keys in [first, limit).
  Result<uint64_t> count_keys(const InodeKey& first, const InodeKey& limit) const;

  // From now on the tree makes keys. No other replica or process may ever do so in this term.
  void begin_term(uint64_t term);
  InodeKey next_key() const;
  // Uses the next key up. ENODATA: no term has begun.
  Result<InodeKey> take_key();
  // As key_of() and key_at(), but an inode without a key gets the next one. ENODATA: no term has begun.
  Result<InodeKey> ensure_key(int fd);
  Result<InodeKey> ensure_key_at(int dir, const char* name);

  // Counts bytes that were written to a file, so that their write-back starts early.
  void note_written(const InodeKey& file, uint64_t bytes);
  // How many of those wait to be handed to the disk. Never blocks.
  uint64_t unwritten_bytes() const;

 private:
  Tree(int root, int dot, unique_fd folder, std::unique_ptr<KeyMap> keys, unique_fd ctimes, unique_fd digests);

  const int root_, dot_;
  const bool is_on_bind_mount_;
  const unique_fd folder_;
  const std::unique_ptr<KeyMap> keys_;
  const std::unique_ptr<MetadataWatch> metadata_watch_;
  const std::unique_ptr<InFlight> in_flight_;
  const std::unique_ptr<CtimeTable> ctimes_;
  const std::unique_ptr<DigestTable> digests_;
  const std::unique_ptr<PageFlusher> flusher_;

  mutable Mutex<LockLevel::kLeaf> mutex_;
  InodeKey next_key_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
