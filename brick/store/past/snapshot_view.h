#pragma once

#include "brick/store/past/past.h"
#include "brick/store/past/records.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/snapshot.h"

namespace voldfs::store::past {

class InodeHistory;

// Identifies the file or directory that a request is about (see wire/snapshot.h). A brick has an index of its
// directories, so the id is enough for a directory. There is no index of files, so a request for a file normally
// includes a name that the file had at the snapshot.
struct ObjectLocator {
  wire::ObjectRef ref{};  // The object's id, and its file handle if the client has one.
  Id dir{};               // The id of the directory that contained `name`. It is none if no name is given.
  std::string name{};
};

// Provides read-only access to the part of one snapshot that this brick stores. A client combines the answers of all
// bricks into a complete tree.
//
// A snapshot is not a copy. It consists of the live files, and of records with the old versions of whatever has changed
// since, which are stored in one directory (a layer) for each snapshot; see keeping_disk.h. Each method looks for the
// first record of the item in this snapshot's layer or a later one, and reads the live file if there is none.
//
// The server creates a view on the stack for one request, calls the query methods, and then calls check():
//
//   const SnapshotView view(past, directories, number);
//   auto size = view.read(file, offset, buffer);
//   if (auto valid = view.check(); !valid) return fail(valid.error());
//
// The check has to come last. The brick stops saving old versions as soon as a snapshot is deleted or broken, so a
// query that overlaps with that event may return newer data.
//
// A view caches nothing and holds no lock between calls. The methods block, and any thread may call them while the live
// files change. They fail with EBADMSG or EIO if a record is damaged.
class SnapshotView {
 public:
  // `snapshot` is the snapshot's number. It is not validated until check().
  SnapshotView(Past& past, Directories& directories, uint32_t snapshot)
      : past_(past), directories_(directories), snapshot_(snapshot) {}

  // Confirms that the results of the earlier calls are valid. Fails with ESTALE if the snapshot is deleted or unknown,
  // and with EIO if it is broken (some of its records have been lost).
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
  // Returns the file handle that was saved when the file first lost a name after the snapshot. The handle is empty if
  // there is no such record.
  Result<wire::Handle> recorded_handle(const Id& file) const;
  // Returns true if a user had certainly removed the file's last name before the later snapshot `until` was taken.
  Result<bool> is_removed_by(const Id& file, uint32_t until) const;

  // Converts the state of the object `id` to the form in which it is sent to clients.
  static Result<wire::SnapshotEntry> describe(const Id& id, const InodeState& state);

 private:
  struct Contents;

  Result<DirectoryPtr> live_directory(const Id& id) const;
  Result<unique_fd> find_file(InodeHistory& history, const ObjectLocator& file, const Result<DirectoryPtr>& dir) const;
  Result<InodeState> directory_state(const Id& id) const;
  Result<InodeState> file_state(const ObjectLocator& file) const;
  Result<uint64_t> size_of(Contents& file) const;
  Result<int> inode_of(Contents& file) const;
  Result<void> read_chunk(Contents& file, uint64_t offset, std::span<std::byte> out) const;
  Result<wire::Link> occupant(const Id& dir, const Result<DirectoryPtr>& live, const std::string& name) const;

  Past& past_;
  Directories& directories_;
  const uint32_t snapshot_;
};

}  // namespace voldfs::store::past
