#pragma once

#include "brick/store/past/past.h"
#include "brick/store/past/records.h"

// Copy on write for inodes and directory entries. Before a brick changes something that a snapshot shows, it saves the
// old version as a record (a small file) in the snapshot's layer (its directory in `.voldfs/past`). Records are named
// after the inode's id, which a rename does not change. File data is saved by chunks.h, and keeping_disk.h gives an
// overview.
namespace voldfs::store::past {

// Says what must be saved before an inode changes, so that the newest snapshot still sees the old version, and where
// the records belong. CopyOnWrite::save_status() computes it.
struct SaveStatus {
  enum class Kind : uint8_t {
    // Nothing must be saved. There is no usable snapshot, or the snapshot's inode with this id has already been
    // removed, so that the live one is a different inode.
    kNotInSnapshot,
    // Nothing must be saved. The inode is newer than the snapshot, and an empty record (a marker) says so.
    kCreatedLater,
    // The inode's state (its attributes) must be saved, and then the data or entries that change.
    kUnsaved,
    // The state is already saved. Only the data or entries that change must be saved.
    kStateSaved,
  };
  Kind kind = Kind::kNotInSnapshot;
  Layer* layer = nullptr;    // The layer that receives the inode's records. It is null for kNotInSnapshot.
  RecordPaths paths{0, {}};  // The paths of the inode's records in that layer.
  uint64_t size = 0;         // For kStateSaved, the size in bytes that the saved state has.

  // Returns whether the inode existed when the snapshot was taken.
  bool is_in_snapshot() const { return kind >= Kind::kUnsaved; }

  // Returns whether removing `file` frees more space than the records of the removal take. That is the case if the file
  // has only one link, and has grown by at least one chunk since the snapshot. A nearly full brick still allows such a
  // removal.
  bool removal_frees_space(const struct stat& file) const {
    return kind == Kind::kStateSaved && file.st_nlink == 1 &&
           static_cast<uint64_t>(file.st_blocks) * S_BLKSIZE >= size + kChunkBytes;
  }
};

// A directory entry that a system call is about to create, remove or replace, together with what it refers to before
// the call. The struct borrows `dir` and `name` from the caller.
struct DirEntry {
  int dir = -1;  // A descriptor of the directory.
  const char* name = nullptr;
  Id parent{};            // The directory's id. The null id for an internal directory of the brick.
  wire::Link occupant{};  // What the name refers to. Its `object` is the null id if the name does not exist.

  // Reads the entry `path` in `dir` from the disk. It is not an error if the name does not exist.
  static Result<DirEntry> at(int dir, const char* path);

  // Returns the id of the entry's inode. Returns the null id if the name does not exist, or if the entry is a stub (an
  // empty file that points to an inode on another brick).
  Id inode() const { return occupant.brick.is_none() ? occupant.object : Id{}; }
  bool is_directory() const { return occupant.type == wire::ObjectType::kDirectory; }

  // Returns whether the entry is only an internal link to a file that has no name in the volume: either a removed file
  // that is still open, or a copy that a rebalance is creating in order to move a file to this brick. No snapshot shows
  // such an entry. `dot` is a descriptor of `.voldfs`.
  bool is_nameless(int dot) const;
  RecordKey key() const { return {inode(), is_directory()}; }
};

// Locks the inodes that one change involves, and writes the records that the change requires. KeepingDisk creates one
// on the stack for each system call that may need records. In outline, an unlink works like this:
//
//   CopyOnWrite cow(past, {entry.parent, entry.inode()});
//   cow.save_entry(entry);             // saves what the name refers to
//   ...                                // moves the file to staging_path() instead of unlinking it
//   cow.retain_inode(id, false);       // moves it on into the layer
//   cow.drop_absent_marker(entry);     // cleans up if the name was newer than the snapshot
//
// The save methods write a record only if the layer does not have it yet, so it is safe to repeat them. They do nothing
// for the null id. They fail with ENOSPC if the thread's KeepingScope (the request's limit on disk space) allows no
// more records, and with EBADMSG if an existing record is malformed.
//
// The object holds the locks until it is destroyed, so a reader never sees the records of a half-finished change. It
// works with the layers that existed when it was created. Only the creating thread may use it, and to write records
// that thread must have selected Past::disk with a DiskScope.
class CopyOnWrite {
 public:
  // Blocks until it has locked all of `ids`. The other methods may be called only for inodes with these ids.
  CopyOnWrite(Past& past, const IdLocks::Ids& ids)
      : past_(past), pass_(past.writers), guard_(past.ids, ids), set_(past.layers.current()) {}

  // Returns the layers as they were when this object was created.
  const LayerSet& set() const { return *set_; }

  // Looks up what has already been saved of an inode. It changes nothing.
  Result<SaveStatus> save_status(const RecordKey& key) const;

  // Like save_status(), but for a removed file that stayed open and is now about to be deleted. Only the snapshots
  // taken before the file was unlinked show it. Unlike save_status(), this method therefore changes the disk: it moves
  // the file's later records to the layer of the last such snapshot, or removes them if there is no such snapshot.
  // After a failure, save_status() is still correct.
  Result<SaveStatus> save_status_of_nameless(const Id& id);

  // Records that the inode is newer than the snapshot, so that its later changes save nothing. Call it before a new
  // inode is given its id.
  Result<void> mark_created(const RecordKey& key);

  // Saves the state of the inode at `path` in the directory `at`, or of `at` itself if the path is empty. Returns the
  // status after saving. Fails with wire::kStaleHandle if the inode has been removed and retained (see retain_inode())
  // since the caller read its id.
  Result<SaveStatus> save_state(const RecordKey& key, int at, const char* path = "");

  // Saves the state of the entry's directory, and what the name refers to (or that it does not exist). Call it before
  // the name is created, removed or replaced.
  Result<void> save_entry(const DirEntry& entry);

  // Call before this name of an inode is removed while the inode continues to exist, as in a rename or the removal of
  // one of several hard links. For a file, it saves a file handle, because a reader of the snapshot can no longer find
  // the file by its old name. For a directory, it saves the state.
  Result<void> save_location(const DirEntry& entry);

  // These two methods remove markers that have become unnecessary, so that a temporary file leaves no records behind.
  // Call them after the change. They report no errors, because a marker that remains is still true.
  //
  // Removes the marker which says that the name did not exist at the snapshot, if the name does not exist now either.
  void drop_absent_marker(const DirEntry& entry);
  // Removes the marker of mark_created(), once the inode has been deleted.
  void drop_created_marker(const RecordKey& key);

  // Returns the path in `past/tmp` to which a file is moved when its last name is removed. If the brick crashes before
  // retain_inode() has finished, recovery finds the file there. `is_moved` is true if a rebalance moved the file to
  // another brick, and false if a user removed it.
  static std::string staging_path(const Id& id, bool is_moved);

  // Moves a removed file from its staging path into its layer, where it is retained for the snapshots. The method
  // replaces the file's id by a reserved value, so that clients can no longer open the file, and frees the data that no
  // snapshot reads. If no snapshot needs the file, or the file still has another link, the method only unlinks the
  // staging path. After a failure, the file is still at the staging path.
  Result<void> retain_inode(const Id& id, bool is_moved);
  // The same, with a status that the caller has already looked up. `is_closing` is true if the file was removed while
  // it was open, and the brick is about to close its last descriptor of it.
  Result<void> retain_inode(const Id& id, bool is_moved, const SaveStatus& status, bool is_closing = false);

 private:
  // Checks for space, and then creates a record in `status.layer`.
  Result<void> put(const SaveStatus& status, const std::string& path, std::span<const std::byte> value);

  Past& past_;
  const RequestEpochs::Pass pass_;  // Delays the merge of a layer that is deleted while this object exists.
  const IdLocks::Guard guard_;
  const std::shared_ptr<const LayerSet> set_;
};

}  // namespace voldfs::store::past
