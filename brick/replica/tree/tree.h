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
#include "brick/replica/tree/item.h"
#include "brick/replica/tree/key_table.h"
#include "brick/replica/tree/metadata_watch.h"

// This folder is the lowest layer of replication, and this header is its entry point. docs/reference/replica-updates.md
// has the formats, and docs/design/replication.md has the design.
//
// A brick is a share of a volume that is stored in an ordinary directory. A replicated brick has several copies of that
// directory, called replicas, which form a replica set. One replica is the primary and serves the clients, and the
// others are secondaries. The "tree" is the part of the directory that all replicas keep equal: the users' files and
// most of the brick's metadata in `.voldfs/`.
//
// Inode numbers differ between replicas, and paths change with every rename. The replicas therefore identify an inode
// by a key (InodeKey), which the primary assigns. A key consists of a term (the number of one period with one primary)
// and a serial number.
//
// The primary does not forward requests, because their outcome depends on open files, free space and the order of
// threads. It makes each change first, and then describes the outcome in an update, which the secondaries repeat:
//
//   primary      request handler -> RecordingDisk -> system call, then TreeUpdate -> UpdateSink -> network
//   secondary    network -> UpdateApplier -> the same system call
//
// A replica that has missed updates is brought up to date by a heal (../heal). Each replica also records the ctime of
// an inode after each of its own changes. A different ctime shows that the inode was modified out of band, that is, by
// another program directly in the brick. Such an inode is compared with its other copies before it is used.
//
// The other headers divide the work as follows:
//
//   keys               key_map.h, key_table.h
//   formats            update_codec.h, item.h, item_codec.h, inode_state.h, copy_source.h
//   primary            recording_disk.h, recorded_change.h, record_entries.h, record_inodes.h, update_sink.h
//   secondary          applier.h, update_notes.h, descriptor_cache.h, secondary_reserve.h
//   detecting damage   ctime_table.h, unverified_level.h, in_flight.h, digest_table.h, metadata_watch.h,
//                      lost_and_found.h, damage_sink.h
//   after power loss   deferred_ranges.h, name_suspects.h
//   performance        prefetcher.h, page_reader.h, page_flusher.h
//   constants          limits.h
namespace voldfs::replica {

class CtimeTable;
class DigestTable;
class InFlight;
class KeyMap;
class PageFlusher;
class SharedSpace;

// Gives access by key to the inodes of one replica's tree. It translates between keys and inodes, assigns new keys
// while the replica is primary, and owns the tables that the replica stores per key. An inode's key is stored in an
// extended attribute, and the index (the files in `.voldfs/replica/inodes`) leads from a key back to the inode.
//
// create() runs once, when a directory becomes a replica. At each start, LocalCopy calls open(), and all parts of the
// replica then share the one Tree, whatever the replica's role is. Any thread may call any method. A descriptor that is
// passed in may have O_PATH. In all signatures, `root` is the brick's directory and `dot` is its `.voldfs`.
class Tree {
 public:
  // Creates `.voldfs/replica/` if it is missing, starts an empty index, and assigns the fixed keys of `root` and `dot`.
  // Keys from an earlier replica set become invalid. The result is durable when the call returns.
  static Result<void> create(int root, int dot);
  // Opens a tree that create() has prepared. Both descriptors must outlive the Tree. Fails with a message for the
  // administrator if the index cannot be read, or if the directory is a file-by-file copy of a replica.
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
  SharedSpace& shared_space() const { return *shared_space_; }

  // Returns whether the error means that a part of this copy cannot be read, although the file system as a whole works.
  // That includes EXDEV, which means that something is mounted inside the brick.
  bool is_damage(Error error) const;
  // Returns whether the entry `name` was created after this replica's first start, in a directory that was modified out
  // of band. `key` is the key of `dir`. Returns false if the file system reports no birth time. The caller must check
  // separately that the entry has no key.
  bool was_created_out_of_band(int dir, const InodeKey& key, const char* name) const;
  // Returns the inode's path from the root, such as "/a/b", as the kernel has cached it. Fails with EXDEV if the inode
  // is outside of the tree, which is possible because a file handle still opens an inode that has been moved away.
  // Fails with ENOENT if the kernel knows no path, as for a file that has not been looked up for a while, and with
  // ENAMETOOLONG if the path cannot be read or has been removed.
  Result<std::string> cached_path(int fd) const;
  // Returns whether the inode's only name, or a directory that contains it, is known to be outside of the tree. If the
  // brick is on a bind mount, that cannot be determined for a file, and the result is `if_uncertain` for a file that
  // was modified out of band. An old descriptor of a file may have no path, so pass one that was just opened.
  bool is_moved_out(int fd, const InodeKey& key, bool if_uncertain = false) const;
  // Returns whether the entry belongs to this replica alone and is not replicated, such as `.voldfs/replica`.
  static bool is_local(const InodeKey& dir, std::string_view name);
  // Returns the keys of the files that a primary changes through memory mappings: `settled`, `named` and the files in
  // `sessions/`, all in `.voldfs/`. Neither the logs nor the CtimeTable record those changes.
  Result<std::set<InodeKey>> mapped_files() const;
  // Returns whether the inode is one of the mapped_files().
  bool is_mapped(int fd, const InodeKey& key) const;

  // Opens the inode with this key. Regular files and directories are opened with `flags`, as by open(2), and other
  // inodes with O_PATH. `type` is the expected S_IFMT bits, or 0 for any type. Fails with ESTALE if there is no such
  // inode.
  Result<unique_fd> open_inode(const InodeKey& key, int flags, mode_t type = 0) const;
  // Distinguishes the two causes of ESTALE. Returns false if the inode exists, if an update has removed it, or if this
  // replica never had it. Returns true if the inode is lost, which means that the index has a record that leads to no
  // inode. In that case the disk cannot read the inode, fsck or a person has removed it, or a crash has interrupted its
  // removal. A lost inode proves damage only if a name still leads to it, here or on a replica that has missed no
  // changes.
  Result<bool> is_lost(const InodeKey& key) const;
  // Like is_lost(), but also returns true for an indexed inode that has no links left and exists only because it is
  // open. That includes a file that was created with O_TMPFILE. An inode that this replica is changing does not count.
  Result<bool> is_lost_or_unlinked(const InodeKey& key) const;
  // Returns whether the index has a record for the key.
  Result<bool> is_indexed(const InodeKey& key) const;
  // These two return the key of an inode, and restore its record in the index if that is missing. They fail with
  // ENODATA if the inode has no key, or has one that was copied from another inode or is from an earlier replica set.
  // They fail with EXDEV if the inode is mounted inside the brick.
  Result<InodeKey> key_of(int fd) const { return key_at(fd, ""); }
  Result<InodeKey> key_at(int dir, const char* name) const;
  // Assigns `key` to the inode, and records its ctime. If another inode had the key, that inode loses it.
  Result<void> enroll(int fd, const InodeKey& key);
  // Erases the key's records in the index and in the other tables. Call it when the inode has lost its last link.
  Result<void> forget(const InodeKey& key);

  // Returns up to `count` keys of the index in ascending order, starting at `first`. Some of their inodes may no longer
  // exist. An empty result means that there are no more keys.
  Result<std::vector<InodeKey>> keys_from(const InodeKey& first, size_t count) const;
  // Calls `visit` for each key of the index in [first, limit). Returns false if `visit` stopped it by returning false.
  Result<bool> each_key(const InodeKey& first, const InodeKey& limit, const KeyVisitor& visit) const;
  // Returns the key after the highest one that the index has ever contained.
  Result<InodeKey> key_limit() const;
  // Returns the number of the index's files, and the number of records that they span, including erased ones. The
  // replica never reduces either number, so a smaller value shows that a part of the index has been lost.
  Result<std::pair<uint64_t, uint64_t>> index_size() const;
  // Estimates the number of keys in [first, limit).
  Result<uint64_t> count_keys(const InodeKey& first, const InodeKey& limit) const;

  // Lets the tree assign keys of `term`. A new primary calls it. No other replica or process may ever assign keys in
  // the same term, because two inodes would then get the same key.
  void begin_term(uint64_t term);
  // Returns the key that take_key() would return, without consuming it.
  InodeKey next_key() const;
  // Consumes and returns the next key. Fails with ENODATA if begin_term() has not been called.
  Result<InodeKey> take_key();
  // These two return the key like key_of() and key_at(), but an inode without a key gets the next one. They fail with
  // ENODATA if a key is needed and begin_term() has not been called.
  Result<InodeKey> ensure_key(int fd);
  Result<InodeKey> ensure_key_at(int dir, const char* name);

  // Counts bytes that were written to a file, so that their write-back starts early (see PageFlusher).
  void note_written(const InodeKey& file, uint64_t bytes);
  // Returns how many of the counted bytes are due for write-back and have not been submitted yet. It never blocks.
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
  const std::unique_ptr<SharedSpace> shared_space_;

  mutable Mutex<LockLevel::kLeaf> mutex_;
  InodeKey next_key_ GUARDED_BY(mutex_);  // Its term is 0 until begin_term() is called.
};

}  // namespace voldfs::replica
