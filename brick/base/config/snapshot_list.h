#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs {

inline constexpr size_t kSnapshotsMax = 256;  // of a volume
// A restore begins with a snapshot whose name starts like this. A few of those may exceed kSnapshotsMax, so that a
// restore can be run, repeated and undone on a volume that has all its snapshots.
inline constexpr char kUndoSnapshotName[] = "before-restore";
inline constexpr size_t kSpareUndoSnapshots = 8;
// Options of the map. The first is "on" from just before the volume's first snapshot. The second is the schedule.
inline constexpr char kSnapshotsOption[] = "features.snapshots", kSnapshotKeepOption[] = "snapshot.keep";

struct Snapshot {
  uint32_t number = 0;  // from 1; ascends with time, and is never used again
  Id id{};
  std::string name{};
  int64_t created_s = 0;  // since 1970
  bool is_scheduled = false;
  // Ordinals are never used again. So the snapshot is on all bricks up to this one that are still in the volume.
  uint16_t last_ordinal = 0;

  friend bool operator==(const Snapshot&, const Snapshot&) = default;
};

// What a volume knows about its mirrors, or about being one (docs/design/mirrors.md). The root's home decides each
// version, and a merge of two lists keeps the higher one.
struct MirrorNote {
  uint64_t version = 0;
  // True if only `writer` may change the volume's files or take snapshots.
  bool is_read_only = false;
  Id writer{};         // The id of a client, or the null id.
  std::string text{};  // A status::Mirroring in JSON. It is empty in version 0.

  auto operator<=>(const MirrorNote&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// A volume's snapshots. Every brick has a copy. Copies can be merged in any order, because a number only ever goes from
// undecided to listed to deleted. A value.
struct SnapshotList {
  uint32_t next = 1;                  // lower numbers are decided: listed, or else deleted
  uint32_t broken_through = 0;        // the snapshots up to this number have lost something
  std::vector<Snapshot> snapshots{};  // by number
  MirrorNote mirroring{};

  // EBADMSG.
  static Result<SnapshotList> parse(std::string_view json);
  std::string to_json() const;

  const Snapshot* find(uint32_t number) const;  // null: there is none
  const Snapshot* find(std::string_view name) const;
  bool is_deleted(uint32_t number) const { return number < next && find(number) == nullptr; }
  bool is_broken(uint32_t number) const { return number <= broken_through; }
  bool has_place_for(std::string_view name) const {
    return snapshots.size() < kSnapshotsMax + (name.starts_with(kUndoSnapshotName) ? kSpareUndoSnapshots : 0);
  }
  void merge(const SnapshotList& other);

  friend bool operator==(const SnapshotList&, const SnapshotList&) = default;
};

Explained<void> check_snapshot_name(std::string_view name);

}  // namespace voldfs
