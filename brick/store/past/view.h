#pragma once

#include "brick/store/past/past.h"
#include "brick/store/past/records.h"
#include "brick/store/tables/directories.h"
#include "brick/wire/snapshot.h"

namespace voldfs::store::past {

class History;

// How a request names an object (wire/snapshot.h).
struct Subject {
  wire::ObjectRef ref{};
  Id dir{};
  std::string name{};
};

// One brick's part of a snapshot. Lives for one request. What it returns counts only if check() succeeds afterwards,
// because nothing is kept any more for a snapshot that is deleted or broken.
class View {
 public:
  View(Past& past, Directories& directories, uint32_t snapshot)
      : past_(past), directories_(directories), snapshot_(snapshot) {}

  // ESTALE: it is deleted or unknown. EIO: it is broken.
  Result<void> check() const;

  // ENOENT: the brick did not have it.
  Result<State> state(const Subject& subject) const;
  Result<wire::SnapshotEntry> lookup(const Id& dir, const std::string& name) const;
  // Short only at the file's end.
  Result<size_t> read(const Subject& file, uint64_t offset, std::span<std::byte> out) const;
  Result<uint64_t> next_data(const Subject& file, uint64_t offset) const;

  // These two are about a file that is known by its id alone.
  // The handle that was recorded when it first left a name. An empty one: it has left none since the snapshot.
  Result<wire::Handle> recorded_handle(const Id& file) const;
  // Whether it is certain that a user had removed its last name by the snapshot `until`.
  Result<bool> is_removed_by(const Id& file, uint32_t until) const;

  static Result<wire::SnapshotEntry> describe(const Id& id, const State& state);

 private:
  struct Contents;

  Result<DirectoryPtr> live_directory(const Id& id) const;
  Result<unique_fd> find_file(History& history, const Subject& file, const Result<DirectoryPtr>& dir) const;
  Result<State> directory_state(const Id& id) const;
  Result<State> file_state(const Subject& file) const;
  Result<uint64_t> size_of(Contents& file) const;
  Result<int> inode_of(Contents& file) const;
  Result<void> read_piece(Contents& file, uint64_t offset, std::span<std::byte> out) const;
  Result<wire::Link> occupant(const Id& dir, const Result<DirectoryPtr>& live, const std::string& name) const;

  Past& past_;
  Directories& directories_;
  const uint32_t snapshot_;
};

}  // namespace voldfs::store::past
