#pragma once

#include <cstdint>

#include "brick/wire/types.h"

namespace voldfs::wire {

// The messages of Op::kSnapshotRead and Op::kSnapshotControl (docs/design/snapshots.md). Each comment gives what the
// request uses, and after the arrow what the reply has. "Texts" are each ended by NUL (steps.h).

// What one brick had at a snapshot. All but kList fail with ESTALE if that is deleted or unknown there, and with EIO if
// it is broken.
enum class SnapshotQuery : uint32_t {
  kList = 1,    // snapshot: one that the client is using, or 0 -> data: the brick's SnapshotList
  kStat = 2,    // the object -> SnapshotEntry; name: as `parent`; name2: a link's target; data: xattr list. ENOENT.
  kLookup = 3,  // dir; data: up to kSnapshotLookupsMax texts -> data: a SnapshotEntry for each
  // dir; name: the last one so far -> SnapshotPage; data: texts, ascending. Some of them may have led to nothing. With
  // `until`, only the names that may differ between the two snapshots.
  kNames = 4,
  kRead = 5,  // the object, offset, size -> data, which is short only at the file's end
  // `until`; object.id: the last one so far -> SnapshotPage; data: Id each, ascending. These files and directories may
  // differ between the two snapshots. Any other is the same in both, but for its atime and ctime.
  kChanges = 6,
  // `until`, object.id, offset -> SnapshotPage; data: Range each (steps.h), ascending. Only these bytes may differ
  // between the two snapshots, or without `until` from the live file. The last range may reach far beyond its end.
  kChangedRanges = 7,
  kNextData = 8,  // the object, offset -> OffsetReply: the file has only zeros from `offset` up to there
  // data: for each file that the client has reclaimed for writing, an OpenName and its name. It needs no snapshot. A
  // brick of release 0.4.0 refuses it.
  kOpenNames = 9,

  // The remaining queries serve mirrors (mirror.h), and a brick of release 0.4.0 refuses them.
  // the object, offset, size; data: a u64 seed -> data: the u64 hash_block() of each block, or nothing for a hole
  kHashes = 10,
  // data: a BatchedQuery each -> BatchReply; data: a BatchedAnswer for each of the first few, which may be none. It
  // needs no snapshot, and cannot contain kOpenNames or another batch.
  kBatch = 11,
  kNextNumber = 12,  // -> SnapshotNumber: SnapshotList::next. It needs no snapshot.
};

struct OpenName {
  Id file{}, dir{};
  uint32_t name_size = 0;
};
static_assert(sizeof(OpenName) == 36);

inline constexpr uint32_t kSnapshotLookupsMax = 128;

// "The object" is a directory by object.id alone. Anything else also needs a name that it had: `dir`, and the request's
// name. If that name was a stub, object.handle is the stub's.
//
// Without a name, a file is found if it has records or object.handle is its own. kStat then returns the handle that was
// recorded when the file left a name. With `until`, the link count is 0 if the file is known to be removed by then.
struct SnapshotReadBody {
  SnapshotQuery query{};
  uint32_t snapshot = 0;  // its number
  uint32_t until = 0;     // the number of a later one
  uint32_t size = 0;      // at most kDataMax
  uint64_t offset = 0;
  Id dir{};
  ObjectRef object{};
};
static_assert(sizeof(SnapshotReadBody) == 104);

// A name counts only at its authority. A mere copy of a directory is no name, but kStat tells of it.
struct SnapshotEntry {
  uint32_t status = 0;  // ENOENT: the name led to nothing. EIO: unknown.
  EntryKind kind{};
  ObjectType type{};
  uint16_t reserved = 0;
  ObjectRef object{};  // with a handle from a stub, or from kStat without a name
  Id brick{};          // kStub: the object's. A directory may have had another home by then.
  Id parent{};         // kStat: a hint at a directory in which it lay about then; none: unknown
  Attr attr{};         // kObject; kAttrNoXattrs is set for directories too
  DirRecord dir{};     // kObject of a directory
};
static_assert(sizeof(SnapshotEntry) == 408);

// In the xattr list of kStat, if the directory had a quota when its state was recorded. The map forgets the quota of a
// removed directory, and a restore sets it again from this.
inline constexpr char kXattrQuotaLimits[] = "trusted.voldfs.limits";
struct QuotaLimits {
  uint64_t bytes = 0, objects = 0;                            // 0: no limit
  uint32_t bytes_soft_percent = 0, objects_soft_percent = 0;  // 0: the volume's default
};
static_assert(sizeof(QuotaLimits) == 24);

struct SnapshotPage {
  uint64_t has_more = 0;
};

// Only servers may send these. A refusal has a sentence for the administrator in name2. EAGAIN: a later attempt may
// succeed. Each can be repeated.
enum class SnapshotStep : uint32_t {
  // An attempt takes each of these four steps on all bricks, before it takes the next on any.
  kPrepare = 1,  // attempt -> SnapshotNumber: the lowest that is free here; data: the brick's list
  kHold = 2,     // attempt -> data: the brick's committed transactions
  kOpen = 3,     // attempt, snapshot; data: what kHold has returned, of all bricks. Ends the hold.
  kSync = 4,     // attempt, snapshot
  kCancel = 5,   // attempt: ends what kPrepare and kHold have begun

  // These return the brick's list, which is durable. Only the root's home gets the last three.
  kMerge = 6,  // data: another brick's list
  // data: a list of the new snapshot alone. EEXIST: its name is taken. EMLINK: too many. EAGAIN: it was aborted.
  kCommit = 7,
  kAbort = 8,   // snapshot: no number up to this one can be committed any more
  kDelete = 9,  // snapshot

  // snapshot, file -> EntryBody, as for kTmpfile: a regular file that a user has removed since is open again, without
  // a name, and as it was at its removal. ENOENT: this brick keeps no such file, or it is leaving the volume.
  kRevive = 10,
  kWriters = 11,  // -> data: the Id of each file that is open for writing here

  // A brick of release 0.4.0 answers these three with EINVAL.
  // Exempts the session from quota limits, and ends the sessions of earlier restores that have no connection left.
  // snapshot: the one to restore, which counts as in use for a day.
  kBeginRestore = 12,
  kFindRemoved = 13,  // snapshot; data: up to kRemovedFilesMax ids -> data: a RemovedFile for each
  // snapshot: the newest at the time of kFindRemoved; file; data: TrimRequest and a name. Removes the records that
  // have become redundant, because the file has been revived and linked.
  kTrim = 14,

  // snapshot; data: a u32 for each epoch whose layout gives the brick names -> SnapshotPart. For a brick that movers
  // have emptied.
  kHasPart = 16,
  kLastUses = 17,  // -> data: a SnapshotUse for each snapshot that a client may have used here

  // Only the root's home gets these two (mirror.h).
  // data: a FollowReport and a text. This is the one step that a named key may send, if it can only read snapshots.
  kFollow = 18,
  // data: a list with the next version of MirrorNote -> data: the brick's list. EAGAIN: that version exists.
  kSetMirror = 19,
  kSyncFiles = 20,  // Makes everything on the brick durable, as syncfs(2) does. Reply: SyncFilesReply.
};

inline constexpr uint32_t kRemovedFilesMax = 128;

// What kRevive would open.
struct RemovedFile {
  uint64_t size = 0, blocks = 0;  // as in Attr
  uint32_t layer = 0;             // that holds the inode. 0: kRevive would fail. UINT32_MAX: the file is still open.
  uint8_t is_changed = 0, is_renamed = 0;  // some layer from the snapshot on has a record of its state, or its handle
  uint8_t has_state = 0, has_handle = 0;   // the same for `layer` alone
};
static_assert(sizeof(RemovedFile) == 24);

struct TrimRequest {
  // With the name, where the file lay at its removal. Its handle then moves into the record of that name, which saves
  // an inode and can take a block. None: the handle stays.
  Id dir{};
  uint32_t layer = 0;  // as in RemovedFile
  uint32_t reserved = 0;
};
static_assert(sizeof(TrimRequest) == 24);

// A brick ends a hold, and a prepared attempt, by itself after so long.
inline constexpr int64_t kSnapshotHoldMs = 1'500, kSnapshotAttemptMs = 30'000;

struct SnapshotControlBody {
  SnapshotStep step{};
  uint32_t snapshot = 0;
  Id attempt{};
  Id file{};
};
static_assert(sizeof(SnapshotControlBody) == 40);

struct SnapshotPart {
  uint64_t is_needed = 0;  // 1: the snapshot cannot be read without the brick
};

// A client that is using a snapshot says so at this interval, by SnapshotQuery::kList.
inline constexpr int64_t kSnapshotUseRenewMs = 1'000;

struct SnapshotUse {
  uint32_t snapshot = 0;
  uint32_t idle_ms = 0;  // since the last use; UINT32_MAX: at least so long
};
static_assert(sizeof(SnapshotUse) == 8);

struct SnapshotNumber {
  uint32_t number = 0;
  uint32_t reserved = 0;
};

}  // namespace voldfs::wire
