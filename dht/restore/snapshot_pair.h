#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "brick/wire/steps.h"
#include "dht/snapshot/reader.h"
#include "dht/volume.h"

namespace voldfs::dht {

// The credentials for all requests of a diff or a restore.
inline const Caller kAsRoot{};
// File data is compared in chunks of this size, which is also the unit in which old data is saved for a snapshot.
inline constexpr uint64_t kSnapshotChunkBytes = uint64_t{256} << 10;

// Tracks the progress of a diff or a restore, and lets the user cancel it. Each stage adds the work that it discovers
// to `total`, and calls advance() as it proceeds. Only one thread may use a counter.
struct ProgressCounter {
  // Every advance() calls this function, so it must be set. It returns false to cancel the operation.
  std::function<bool(const ProgressCounter&)> on_progress{};
  uint64_t done = 0, total = 0;

  // Counts `steps` as done, and reports the progress. Fails with ECANCELED if the operation is to stop. Long loops call
  // advance(0) just to check for that, which the threads of SnapshotReader::for_all() may do as well.
  Result<void> advance(uint64_t steps = 1) {
    if (steps != 0) done += steps, total = std::max(total, done);
    return on_progress(*this) ? Result<void>() : fail(ECANCELED);
  }
};

// The result of stat_by_id().
struct StatById {
  wire::SnapshotEntry entry{};
  // A name that the object probably had in the directory `entry.parent`. It may be empty or wrong.
  std::string name{};
  // The brick that has found the object.
  SubvolumeId brick = 0;
};

// Answers questions about what has changed between two snapshots of a volume: which objects (files and directories),
// which names in a directory, and which bytes of a file. A diff or a restore creates one with open(), and builds its
// comparison on these answers.
//
// Snapshots are copy-on-write. Before a brick (a process that stores a part of the volume) changes something, it saves
// the old state in a "record". The records between two snapshots thus form a list of everything that may differ, and
// the pair asks the bricks for that list instead of scanning both snapshots. A record does not prove a difference,
// because the change may have been reverted, so differ() and differing_bytes() compare the actual contents.
//
// The functions block, and may be called from any thread. Those that return a Result fail with the errors of
// SnapshotReader, or with ECANCELED from the ProgressCounter. The pair must not outlive its Volume.
struct SnapshotPair {
  // Creates the readers, and loads `changed` from the bricks. Fails if `older` is newer than `newer`, if either
  // snapshot is deleted or broken (some of its records are lost), or if a brick does not respond.
  static Explained<SnapshotPair> open(Volume& volume, const Snapshot& older, const Snapshot& newer);
  // Loads `changed`, for a caller that has created the readers itself. Fails with E2BIG beyond `ids_max` ids.
  Result<void> load_changed(size_t ids_max);

  // Returns the sorted names in one directory that may differ between the snapshots. `before` and `after` are that
  // directory in the older and in the newer snapshot. If a rebalance has changed the directory's layout (the assignment
  // of its names to bricks), the function lists the directory in both snapshots and compares the listings.
  Result<std::vector<std::string>> changed_names(const SnapshotObject& before, const SnapshotObject& after,
                                                 ProgressCounter& steps) const;
  // Returns the byte ranges in which `file`, from the older snapshot, may differ from a later file that has the given
  // `id`, `brick` and `size`. The later file is in the live volume if `is_live` is true, and otherwise in the newer
  // snapshot. The ranges are in ascending order, and end within the longer file. If the id or the brick differs, one
  // range covers the whole file.
  Result<std::vector<wire::Range>> changed_ranges(const SnapshotObject& file, const Id& id, SubvolumeId brick,
                                                  uint64_t size, bool is_live = false) const;
  // Compares the data of a file in the older snapshot with that of a file in the newer one, and returns the total size
  // of the chunks that differ. It stops reading once the total has reached `enough`.
  Result<uint64_t> differing_bytes(const SnapshotObject& old_file, const SnapshotObject& new_file, uint64_t enough,
                                   ProgressCounter& steps) const;
  // Returns true if an object of the older snapshot and one of the newer snapshot differ in their data or attributes.
  // It ignores names, ids, link counts, atime and ctime, and the size, mtime and entries of a directory.
  Result<bool> differ(const SnapshotObject& old_one, const SnapshotObject& new_one, ProgressCounter& steps) const;

  // Turns an error from the comparison of these snapshots into a message for the administrator.
  std::string describe(Error error) const;

  SnapshotReader older, newer;
  // Maps the id of each object that may have changed to the bricks that have records of it. It includes every changed
  // object that exists in the older snapshot. Some new objects can be missing, because a brick that is added to the
  // volume records nothing until its first snapshot.
  std::map<Id, std::vector<SubvolumeId>> changed{};
};

// Looks up an object in a snapshot by its id alone. It asks `bricks` one after another, and returns the answer of the
// first one that finds the object, or an empty result if none does. A brick finds a file only if it has records of the
// file, or if `handle` is the brick's file handle for it (see name_to_handle_at(2)). If `until` is the number of a
// later snapshot, the link count in the result is 0 for a file that is known to have been deleted by then.
Result<std::optional<StatById>> stat_by_id(const SnapshotReader& reader, const Id& id,
                                           const std::vector<SubvolumeId>& bricks, uint32_t until = 0,
                                           const wire::Handle& handle = {});

// Returns the strerror(3) text for `error`. An internal status of the wire protocol is reported as EIO, which is what
// an application would see on a mounted volume.
std::string errno_message(Error error);

inline bool have_same_mtime(const wire::Attr& a, const wire::Attr& b) {
  return a.mtime == b.mtime && a.mtime_ns == b.mtime_ns;
}

// Splits `ranges` at the multiples of kSnapshotChunkBytes, and calls `visit` for each part. To skip holes, it first
// calls `next_data`, which must return the first offset at or after its argument that is worth visiting, or UINT64_MAX
// if there is none. It stops at the first error of either callback, and returns that error.
Result<void> for_each_chunk(const std::vector<wire::Range>& ranges,
                            const std::function<Result<uint64_t>(uint64_t offset)>& next_data,
                            const std::function<Result<void>(wire::Range)>& visit);
// Like SnapshotReader::next_data(), but returns UINT64_MAX if no data follows, as for_each_chunk() expects.
Result<uint64_t> next_data_of(const SnapshotReader& reader, const SnapshotObject& file, uint64_t offset);
// Returns the `chunk.size` bytes at `chunk.offset`. Any part beyond the end of the file is filled with zeros.
Result<std::vector<std::byte>> read_chunk(const SnapshotReader& reader, const SnapshotObject& file, wire::Range chunk);

}  // namespace voldfs::dht
