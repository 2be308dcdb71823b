#pragma once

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

inline const Caller kAsRoot{};
// Data is compared in the units in which bricks keep it.
inline constexpr uint64_t kSnapshotChunkBytes = uint64_t{256} << 10;

// Counts the steps of a long job. One thread.
struct ProgressCounter {
  std::function<bool(const ProgressCounter&)> on_progress{};  // false: the job is to stop
  uint64_t done = 0, total = 0;

  // ECANCELED.
  Result<void> advance(uint64_t steps = 1) {
    done += steps;
    if (done > total) total = done;
    return on_progress(*this) ? Result<void>() : fail(ECANCELED);
  }
};

// What a brick says of an id. The name is a hint.
struct StatById {
  wire::SnapshotEntry entry{};
  std::string name{};
  SubvolumeId brick = 0;
};

// Two snapshots of a volume, and what its bricks know about the time between them. The errors are SnapshotReader's.
// Blocking; any thread.
struct SnapshotPair {
  static Explained<SnapshotPair> open(Volume& volume, const Snapshot& older, const Snapshot& newer);

  // The names that may differ, ascending. `was`, `is`: one directory in each snapshot.
  Result<std::vector<std::string>> changed_names(const SnapshotObject& before, const SnapshotObject& after,
                                                 ProgressCounter& steps) const;
  // The bytes in which a file of the older snapshot may differ from a later one with this id, brick and size. They
  // ascend, and end within the longer file. `is_live`: that is the present file, and not the newer snapshot's.
  Result<std::vector<wire::Range>> changed_ranges(const SnapshotObject& file, const Id& id, SubvolumeId brick,
                                                  uint64_t size, bool is_live = false) const;
  // The size of the pieces whose data differs. It stops counting at `enough`.
  Result<uint64_t> differing_bytes(const SnapshotObject& old_file, const SnapshotObject& new_file, uint64_t enough,
                                   ProgressCounter& steps) const;
  // In anything but names, ids, atime, ctime, and a directory's mtime.
  Result<bool> differ(const SnapshotObject& old_one, const SnapshotObject& new_one, ProgressCounter& steps) const;

  // The sentence for an error of these calls.
  std::string describe(Error error) const;

  SnapshotReader older, newer;
  // All that the older snapshot has, and that may differ. It lacks some of what is new, because a brick that was added
  // records nothing before its first snapshot.
  std::map<Id, std::vector<SubvolumeId>> changed{};  // the bricks that have records of each id
};

// The answer of the first brick that finds the id without a name. `until`, `handle`: as in wire::SnapshotQuery::kStat.
Result<std::optional<StatById>> stat_by_id(const SnapshotReader& reader, const Id& id,
                                           const std::vector<SubvolumeId>& bricks, uint32_t until = 0,
                                           const wire::Handle& handle = {});

// The text of an errno. A status of the wire protocol reads as EIO, which is what a mount would return for it.
std::string errno_message(Error error);

inline bool have_same_mtime(const wire::Attr& a, const wire::Attr& b) {
  return a.mtime == b.mtime && a.mtime_ns == b.mtime_ns;
}

// Calls `visit` for the ranges, in pieces that cross no multiple of kSnapshotChunkBytes. It skips to what `next_data`
// returns.
Result<void> for_each_chunk(const std::vector<wire::Range>& ranges,
                            const std::function<Result<uint64_t>(uint64_t offset)>& next_data,
                            const std::function<Result<void>(wire::Range)>& visit);
// As SnapshotReader::next_data(), but UINT64_MAX if none follows.
Result<uint64_t> next_data_of(const SnapshotReader& reader, const SnapshotObject& file, uint64_t offset);
// With zeros beyond the file's end.
Result<std::vector<std::byte>> read_chunk(const SnapshotReader& reader, const SnapshotObject& file, wire::Range chunk);

}  // namespace voldfs::dht
