#pragma once

#include "brick/store/past/past.h"
#include "brick/store/past/records.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/snapshot.h"

namespace voldfs::store::past {

class InodeHistory;

// Identifies the file or directory that a request is about (see wire/snapshot.h). A brick can find a directory by its
// id alone. The snapshot store has no such lookup for files, so a request for a file normally includes a name that the
// file had at the snapshot. Without a name, the brick relies on the file handle in `ref`, or on what it saved when the
// file was changed, renamed or removed.
struct ObjectLocator {
  wire::ObjectRef ref{};  // The id, and the brick's file handle (see name_to_handle_at(2)) if the client has it.
  Id dir{};               // The id of the directory that contained `name`. The null id if no name is given.
  std::string name{};
};

// Provides read-only access to the part of one snapshot that this brick (one storage directory of a volume) stores. A
// client combines the answers of all bricks into a complete tree.
//
// A snapshot is not a copy. It consists of the live files, and of records with the old versions of whatever has changed
// since, which are stored in one directory (a layer) for each snapshot; see keeping_disk.h. A record contains, for
// example, an inode's attributes, a directory entry or a chunk of data. To read one of these, a method searches this
// snapshot's layer and then the later layers, from the oldest to the newest, and uses the first record that it finds.
// If no layer has a record, it reads the live file.
//
// The server creates a view on the stack for one request, calls the query methods, and then calls check():
//
//   const SnapshotView view(past, directories, number);
//   auto size = view.read(file, offset, buffer);
//   if (auto valid = view.check(); !valid) return fail(valid.error());
//
// The check has to come last. The brick stops saving old versions as soon as a snapshot is deleted or becomes broken
// (some of its records have been lost), so a query that overlaps with that event may return newer data.
//
// A view caches nothing and holds no lock between calls. The methods block, and any thread may call them while the live
// files change. They fail with EBADMSG or EIO if a record is damaged.
class SnapshotView {
 public:
  // `past` is the brick's snapshot store, and `directories` finds live directories by id. Both must outlive the view.
  // `snapshot` is the snapshot's number, which is not validated until check().
  SnapshotView(Past& past, Directories& directories, uint32_t snapshot)
      : past_(past), directories_(directories), snapshot_(snapshot) {}

  // Confirms that the results of the earlier calls are valid. Fails with ESTALE if the snapshot is deleted or unknown,
  // and with EIO if it is broken. If a layer has disappeared from the disk, this call marks the affected snapshots as
  // broken.
  Result<void> check() const;

  // Returns the attributes that the object had at the snapshot. Fails with ENOENT if this brick did not have it.
  Result<InodeState> state(const ObjectLocator& object) const;

  // Returns what `name` in the directory `dir` referred to at the snapshot. That is either an object on this brick with
  // its attributes, or a stub, which names the brick to ask instead. Fails with ENOENT if the name did not exist.
  Result<wire::SnapshotEntry> lookup(const Id& dir, const std::string& name) const;

  // Reads the file's data as it was at the snapshot. Returns the number of bytes read, which is less than `out.size()`
  // only at the end of the file. Fails with EINVAL if the object was not a regular file.
  Result<size_t> read(const ObjectLocator& file, uint64_t offset, std::span<std::byte> out) const;

  // Skips a hole, much like SEEK_DATA. Returns an offset such that the file had only zeros from `offset` up to there.
  // The result is never less than `offset`, and it may fall short of the end of the hole.
  Result<uint64_t> next_data(const ObjectLocator& file, uint64_t offset) const;

  // The next two methods help a comparison of snapshots to trace a file of which it knows only the id.
  //
  // Returns the file handle that was saved when the file was first renamed after the snapshot, or when one of its hard
  // links was first removed. The handle is empty if none was saved.
  Result<wire::Handle> recorded_handle(const Id& file) const;
  // Returns true if a user had certainly removed the file's last name before the later snapshot with the number `until`
  // was taken. False means that the file still existed then, that a rebalance had moved it to another brick, or that
  // this brick cannot tell.
  Result<bool> is_removed_by(const Id& file, uint32_t until) const;

  // Converts the state of the object `id` to the form in which it is sent to clients.
  static Result<wire::SnapshotEntry> describe(const Id& id, const InodeState& state);

 private:
  // A regular file whose data is being read, with the state that the steps of one read share.
  struct Contents;

  // Returns the directory of the live tree with this id, or null if this brick does not have it.
  Result<DirectoryPtr> live_directory(const Id& id) const;
  // Opens the inode that has the file's unchanged data: the live file, or a removed file that is retained for
  // snapshots. `dir` is the result of live_directory() for `file.dir`. The descriptor is empty if nothing is found.
  Result<unique_fd> find_file(InodeHistory& history, const ObjectLocator& file, const Result<DirectoryPtr>& dir) const;
  Result<InodeState> directory_state(const Id& id) const;
  Result<InodeState> file_state(const ObjectLocator& file) const;
  // Returns the file's size at the snapshot.
  Result<uint64_t> size_of(Contents& file) const;
  // Returns a readable descriptor of the inode that find_file() finds. The first call opens it, and `file` owns it.
  Result<int> inode_of(Contents& file) const;
  // Reads a range that lies within one chunk, the unit in which data is saved.
  Result<void> read_chunk(Contents& file, uint64_t offset, std::span<std::byte> out) const;
  // Returns what `name` in `dir` referred to at the snapshot. The result's `object` is the null id if the name did not
  // exist. `live` is the result of live_directory() for `dir`.
  Result<wire::Link> occupant(const Id& dir, const Result<DirectoryPtr>& live, const std::string& name) const;

  Past& past_;
  Directories& directories_;
  const uint32_t snapshot_;
};

}  // namespace voldfs::store::past
