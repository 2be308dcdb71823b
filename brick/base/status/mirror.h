#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "brick/base/status/record.h"

// What a volume stores about mirrors (docs/design/mirrors.md), in its list of snapshots. Bricks report the same records
// in their status. All times are in seconds since 1970.
namespace voldfs::status {

// A mirror is read-only unless it is promoted.
VOLDFS_ENUM(MirrorState, kStopped, kStarted, kPromoted);

VOLDFS_ENUM(RoundPhase,
            kNames,  // Names are being changed. After an interruption, the volume is restored to the base.
            kData,   // The changed files are being written, in the order of their ids.
            kWalk);  // The whole tree is being compared, in the order of its paths.

// A position in a round or a verification. Everything before it is complete and durable.
struct MirrorCursor {
  std::string key{};    // An id or a path, in hexadecimal. It is empty at the start.
  uint64_t offset = 0;  // How much of the file with that key is complete.
  VOLDFS_FIELDS(key, offset);
};

// Identifies the directories that were the mirror's bricks at one time.
struct MirrorBricks {
  uint16_t last = 0;  // The highest ordinal. Bricks that are added later do not change the hash.
  Id hash{};
  VOLDFS_FIELDS(last, hash);
};

// A round brings the mirror from one snapshot of the source, the base, to a later one, the goal.
struct MirrorRound {
  std::string snapshot{};  // The name of the goal.
  Id goal{}, base{};       // The base is the null id if the volumes have no common snapshot.
  OpenEnum<RoundPhase> phase{};
  MirrorCursor cursor{};
  MirrorBricks bricks{};  // Those that have the work before the cursor.
  int64_t started = 0;
  uint64_t objects = 0;     // The files and directories that have been compared.
  uint64_t bytes = 0;       // What has been received from the source.
  uint64_t requests = 0;    // The queries that have been sent to the source.
  uint64_t bytes_left = 0;  // An estimate of the file data that is still to be compared.
  uint64_t milliseconds = 0;
  VOLDFS_FIELDS(snapshot, goal, base, phase, cursor, bricks, started, objects, bytes, requests, bytes_left,
                milliseconds);
};

// A comparison of all data at both sites.
struct MirrorVerification {
  int64_t started = 0, finished = 0;  // It is running or waiting to run while `finished` is 0.
  MirrorCursor cursor{};
  uint64_t objects = 0, differences = 0;
  std::vector<std::string> paths{};  // The first few that differ, in printable form.
  VOLDFS_FIELDS(started, finished, cursor, objects, differences, paths);
};

// The state of a volume that is a mirror, or was one until it was promoted.
struct Mirror {
  Id id{};                             // It is chosen by `mirror create`.
  std::vector<std::string> servers{};  // The servers of the source.
  uint16_t map_port = 0;               // The port at which they serve the volume map.
  std::string volume{};                // The name of the source.
  Id source{};                         // The id of the source.
  // The source's key, encrypted with this volume's servers' key. A brick's status leaves it out.
  Optional<std::string> sealed_key{};
  OpenEnum<MirrorState> state{};
  int64_t created = 0, state_since = 0;
  uint64_t bwlimit = 0;  // Bytes per second. 0 means no limit.
  int64_t period_s = 0;  // The shortest period of the source's snapshot schedule. 0 means that it has none.
  // The number of this volume's first snapshot as a mirror. It is 0 until the files that the volume had before are safe
  // in a snapshot of their own.
  uint32_t first_snapshot = 0;

  // The newest common snapshot. The name is empty until the first copy is complete.
  std::string snapshot{};
  Id snapshot_id{};
  int64_t snapshot_taken = 0;  // When the source took it.
  int64_t synced = 0;          // When it arrived here.

  // Without a round, the files are those of `snapshot`.
  Optional<MirrorRound> round{}, last_round{};
  Optional<MirrorVerification> verification{};
  // The files may differ from the last common snapshot, so the next round compares everything. A verification or a
  // round has found a difference, or that snapshot could not be restored.
  bool needs_repair = false;
  // Why the mirror is not making progress: whole sentences, which end with what to do.
  std::string error{};
  int64_t error_since = 0;
  VOLDFS_FIELDS(id, servers, map_port, volume, source, sealed_key, state, created, state_since, bwlimit, period_s,
                first_snapshot, snapshot, snapshot_id, snapshot_taken, synced, round, last_round, verification,
                needs_repair, error, error_since);
};

// What a source knows about one of its mirrors. The mirror reports it, so it must not be trusted.
struct Follower {
  uint32_t key = 0;             // The number of the mirror's named key.
  uint32_t base = 0, goal = 0;  // The numbers of two snapshots, which do not expire. 0 means none.
  int64_t base_taken = 0;
  int64_t since = 0, reported = 0;  // The first report and the last.
  uint64_t bytes_left = 0;
  std::string error{};  // The beginning of Mirror::error, in printable ASCII.
  VOLDFS_FIELDS(key, base, goal, base_taken, since, reported, bytes_left, error);
};

// A mirror reports to its source at least this often.
inline constexpr int64_t kFollowerReportS = 600;
// The schedule spares a follower's snapshots for so long after its last report, and the last common snapshot for so
// long after a promotion.
inline constexpr int64_t kMirrorSpareS = int64_t{30} * 86'400;

struct Mirroring {
  Optional<Mirror> mirror{};
  std::vector<Follower> followers{};  // Those whose key has been revoked do not count.
  VOLDFS_FIELDS(mirror, followers);
};

}  // namespace voldfs::status
