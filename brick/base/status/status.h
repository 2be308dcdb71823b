#pragma once

#include "brick/base/disk/disk_health.h"
#include "brick/base/status/mirror.h"
#include "brick/base/status/record.h"
#include "brick/base/status/replica_words.h"

// What bricks and nodes report, and all outputs show. mgmt/openapi.json describes the fields.
namespace voldfs::status {

struct Operation {
  uint64_t count = 0, errors = 0, replayed = 0, microseconds = 0, p50_us_below = 0, p99_us_below = 0;
  uint64_t bytes_in = 0, bytes_out = 0;
  VOLDFS_FIELDS(count, errors, replayed, microseconds, p50_us_below, p99_us_below, bytes_in, bytes_out);
};

// One session of a brick.
struct Client {
  std::string client, host, address;
  Optional<std::string> transport;  // empty: the client has not come back since the brick's restart
  int64_t since = 0, lease_left_ms = 0, connections = 0;
  uint64_t session = 0, requests = 0, microseconds = 0, bytes_in = 0, bytes_out = 0;
  bool reclaiming = false, internal = false, follows_moves = false;
  bool encrypted = false, knows_tls = false, previous_secret = false;
  Optional<std::string> version{};  // empty: before 0.4.0; none: the brick does not know
  bool loses_frames = false;        // its network path to this brick drops large frames
  Optional<uint64_t> key{};         // The number of its named key, if it uses one.
  VOLDFS_FIELDS(client, host, address, transport, since, lease_left_ms, connections, session, requests, microseconds,
                bytes_in, bytes_out, reclaiming, internal, follows_moves, encrypted, knows_tls, previous_secret,
                version, loses_frames, key);
};

// What a mount says of itself while its users suffer.
struct MountReport {
  std::string client{}, host{}, address{}, directory{};  // The address is empty if the report came over a unix socket.
  int64_t stuck_ms = 0;              // the age of its oldest unanswered request, or 0 if that is not unusual
  uint64_t failures = 0;             // its recent errors for which the callers are not to blame
  std::string operation{}, error{};  // of the latest failure
  VOLDFS_FIELDS(client, host, address, directory, stuck_ms, failures, operation, error);
};

struct FileSystem {
  std::string type, device, options;
  uint64_t block_size = 0;
  VOLDFS_FIELDS(type, device, options, block_size);
};

struct Ids : std::vector<Id> {
  bool contains(const Id& id) const { return std::find(begin(), end(), id) != end(); }
};

struct View {
  uint64_t generation = 0, term = 0, number = 0, min_in_sync = 0;
  Id primary;
  Ids in_sync, voters;
  bool changing_voters = false;
  VOLDFS_FIELDS(generation, term, number, min_in_sync, primary, in_sync, voters, changing_voters);
};

struct Position {
  uint64_t term = 0, index = 0;
  VOLDFS_FIELDS(term, index);
};

struct Heal {
  bool full = false;
  uint64_t round = 0, items_done = 0, items_left = 0, bytes_read = 0, bytes_sent = 0;
  double seconds = 0;
  std::string error;
  VOLDFS_FIELDS(full, round, items_done, items_left, bytes_read, bytes_sent, seconds, error);
};

// Another replica, as its primary sees it.
struct Peer {
  Id id;
  OpenEnum<PeerState> state;
  bool reachable = false;
  uint64_t lag_updates = 0, items_pending = 0, heals = 0;
  Optional<Heal> heal{};
  OpenEnum<Slowness> slow{};  // empty unless it is far slower than the others
  int64_t wait_ms = 0;        // for how long clients have been waiting for it
  bool provisional = false;   // it is in sync, but a heal has still to compare what a blackout has left
  bool relayed = false;       // it gets the stream through the other secondary, as the tail of a chain
  VOLDFS_FIELDS(id, state, reachable, lag_updates, items_pending, heals, heal, slow, wait_ms, provisional, relayed);
};

struct Difference {
  std::string path, what;
  Nullable<Id> replica;  // none: the copies have no majority
  bool repaired = false;
  VOLDFS_FIELDS(path, what, replica, repaired);
};

struct Verification {
  bool running = false;
  int64_t finished_at = 0;
  uint64_t inodes = 0, bytes = 0;
  std::string error;
  std::vector<Difference> differences{};
  std::string sweep_error{};
  VOLDFS_FIELDS(running, finished_at, inodes, bytes, error, differences, sweep_error);

  auto unrepaired() const { return std::ranges::count(differences, false, &Difference::repaired); }
};

struct QuarantineEntry {
  std::string id, path, reason;
  OpenEnum<EntryState> state;
  OpenEnum<EntryContent> content;
  bool disputed = false;
  int64_t time = 0;
  uint64_t bytes = 0;    // 0 for a tree, which is not measured
  bool foreign = false;  // Another program has put it into the brick, so it has never been part of the volume.
  VOLDFS_FIELDS(id, path, reason, state, content, disputed, time, bytes, foreign);
};

struct Quarantine {
  uint64_t disputed = 0, unrepaired = 0, unexplained = 0, bytes = 0, disputed_bytes = 0, disputed_bytes_max = 0;
  Nullable<QuarantineEntry> newest{}, newest_unrepaired{};  // of the disputed entries
  uint64_t last_copies = 0;                                 // entries that may hold the only sound copy of their file
  Nullable<QuarantineEntry> dropped{};  // tells that unexplained copies were deleted for lack of space
  VOLDFS_FIELDS(disputed, unrepaired, unexplained, bytes, disputed_bytes, disputed_bytes_max, newest, newest_unrepaired,
                last_copies, dropped);
};

struct Replica {
  Id id;  // none: no replica has answered
  OpenEnum<Role> role;
  OpenEnum<Condition> condition;
  bool serves = false, superseded = false, rolled_back = false;
  uint64_t elections_won = 0;
  Position position;
  Nullable<View> view{};  // the newest that it has stored; a blank replica has none
  Optional<Quarantine> quarantine{};
  Optional<Verification> verification{};
  Optional<bool> settled{}, swept{};  // only from a primary, as `peers` is
  Optional<std::vector<Peer>> peers{};
  std::vector<std::string> searching_hosts{};  // whose mounts keep asking for the primary
  bool erased = false;                         // another program has removed or replaced files of its .voldfs
  Optional<int64_t> verified_at{}, swept_at{};
  bool misses_mounts = false;  // it has handed over because mounts did not reach it, and none of them has since
  // The other replicas that do not answer its heartbeats, and those to which its path drops large frames. Releases
  // before 0.5.0 report neither.
  Ids unreached{}, loses_frames_to{};
  bool reads_slowly = false;  // its disk has become slow to read
  VOLDFS_FIELDS(id, role, condition, serves, superseded, rolled_back, elections_won, position, view, quarantine,
                verification, settled, swept, peers, searching_hosts, erased, verified_at, swept_at, misses_mounts,
                unreached, loses_frames_to, reads_slowly);

  bool answers() const { return !id.is_none(); }
  bool is_primary() const { return role == Role::kPrimary; }
  Peer peer(const Id& replica) const;  // empty if it reports nothing of that one
};

// In gluster's words, and "down" for a brick that does not answer. An unknown word reads as the first.
enum class TaskState : uint8_t { kInProgress, kNotStarted, kCompleted, kStopped, kDown };
const char* to_string(TaskState state);
inline void to_json(Json& json, TaskState state) { json = to_string(state); }
void from_json(const Json& json, TaskState& state);

struct Waiting {
  std::string path, reason;  // an empty path stands for the whole brick
  VOLDFS_FIELDS(path, reason);
};

// One brick's work on its volume's task.
struct Moves {
  TaskState state = TaskState::kInProgress;
  bool layouts_done = false;  // all directories whose home is this brick have the newest layout
  uint64_t directories = 0, scanned = 0, files = 0, bytes = 0, failures = 0, skipped = 0;
  uint64_t run_time_s = 0, bytes_left = 0, waiting_count = 0;
  Nullable<uint64_t> seconds_left{};
  std::vector<Waiting> waiting{};  // may be fewer than waiting_count
  VOLDFS_FIELDS(state, layouts_done, directories, scanned, files, bytes, failures, skipped, run_time_s, bytes_left,
                waiting_count, seconds_left, waiting);
};

// With what the next mover needs to go on (dht/rebalance/progress.h).
struct MoverReport : Moves {
  Id task;
  bool surveyed = false, work_behind = false;
  uint64_t files_due = 0, bytes_due = 0, moving_ms = 0;
  std::string cursor;
  VOLDFS_FIELDS_AFTER(Moves, task, surveyed, work_behind, files_due, bytes_due, moving_ms, cursor);
};

// A walk of the whole brick that is under way. `kind` is a JobKind.
struct Job {
  std::string kind;
  double done = 0;  // from 0 to 1
  uint64_t seconds = 0;
  Nullable<uint64_t> seconds_left{};
  VOLDFS_FIELDS(kind, done, seconds, seconds_left);
};

// A snapshot as one brick has it. The room is an estimate, of what has changed between this snapshot and the next.
struct Snapshot {
  uint64_t number = 0;
  std::string name;
  int64_t created = 0;
  bool scheduled = false, broken = false;
  uint64_t bytes = 0, inodes = 0;
  VOLDFS_FIELDS(number, name, created, scheduled, broken, bytes, inodes);
};

struct Snapshots {
  std::vector<Snapshot> list{};
  uint64_t bytes = 0, inodes = 0;  // of all that is kept, also for the next two kinds
  uint64_t deleting = 0;           // deleted snapshots whose room is still to be freed
  uint64_t incomplete = 0;         // the highest number that was begun and is undecided; 0: none
  int64_t incomplete_since = 0;
  int64_t scheduled_since = 0;      // when this process first met the present schedule; 0: there is none
  std::string error{};              // why deleted snapshots are not freed, or the list cannot be read
  Optional<Mirroring> mirroring{};  // none: the volume has never had a mirror, or been one
  VOLDFS_FIELDS(list, bytes, inodes, deleting, incomplete, incomplete_since, scheduled_since, error, mirroring);
};

struct Brick {
  bool online = false;
  Optional<bool> unsure{};  // nobody can say whether it is up
  Optional<bool> unclean{}, adopting{}, follows_moves{}, read_only{};
  Optional<std::string> listen{};
  Optional<OpenEnum<DiskHealth>> disk{};
  Optional<std::string> trouble{}, encryption{}, secret_id{};
  Optional<std::string> version{};  // none: before 0.4.0
  // Whether other programs see its directory read-only. A brick that is down has this only if a crash has left it so.
  Optional<bool> write_protected{};
  Optional<std::string> write_protection_error{};  // why it is not protected although brick.write-protect is on
  Optional<int64_t> pid{}, since{}, rotation_ends{}, longest_request_ms{};
  Optional<uint64_t> map_version{}, total_bytes{}, free_bytes{}, total_inodes{}, free_inodes{}, pinned_files{};
  Optional<FileSystem> file_system{};
  Optional<std::vector<std::string>> unreadable{};
  Optional<std::vector<Client>> clients{};
  Optional<std::vector<MountReport>> troubled_mounts{};  // those that have reported to this brick
  Optional<Replica> replica{};
  Optional<MoverReport> mover{};
  Optional<std::vector<Job>> jobs{};
  Optional<Snapshots> snapshots{};      // none: the volume has never had one
  Optional<std::string> keys_digest{};  // KeyList::digest() of the named keys that it enforces, if there are any.
  // The counters, which management passes on only if it is asked for them.
  Optional<std::map<std::string, Operation>> operations{};
  Optional<uint64_t> uptime_s{}, open_files{};
  VOLDFS_FIELDS(online, unsure, unclean, adopting, follows_moves, read_only, listen, disk, trouble, encryption,
                secret_id, version, write_protected, write_protection_error, pid, since, rotation_ends,
                longest_request_ms, map_version, total_bytes, free_bytes, total_inodes, free_inodes, pinned_files,
                file_system, unreadable, clients, troubled_mounts, replica, mover, jobs, snapshots, keys_digest,
                operations, uptime_s, open_files);

  static const Brick& silent(bool is_unsure);
  bool has_faulty_disk() const { return disk.has_value() && *disk != DiskHealth::kOk; }
  // The reply to Op::kStatus, which has other keys for some fields.
  std::string to_wire() const;
  static Brick from_wire(std::string_view text);
};

// By the UUID of the plain brick or the replica. One that is missing counts as unsure.
struct Bricks : std::map<std::string, Brick> {
  const Brick& of(const std::string& uuid) const { return contains(uuid) ? at(uuid) : Brick::silent(true); }
  const Brick& of(const Id& id) const { return of(id.uuid()); }
};
void to_json(Json& json, const Bricks& bricks);
void from_json(const Json& json, Bricks& bricks);
extern template Json written(const Brick&);
extern template bool read_value(const Json&, Brick&);

struct Node {
  bool connected = false;
  VOLDFS_FIELDS(connected);
};

struct Cluster {
  Bricks bricks{};
  std::map<std::string, Node> peers{};  // by UUID; those that were asked
  std::vector<std::string> missing{};   // the names of the peers that do not answer
  VOLDFS_FIELDS(bricks, peers, missing);

  bool is_connected(const std::string& uuid) const { return peers.contains(uuid) && peers.at(uuid).connected; }
};

}  // namespace voldfs::status
