#pragma once

#include "brick/wire/types.h"

// The operations of a brick and the bodies of their requests and replies. A number, once given, is never
// used for anything else. "names:" tells which texts a request carries.
//
// A new operation also needs a row in op_info.cc, a handler in server/ops/operations.cc, and wire-protocol.md.
namespace voldfs::wire {

enum class Op : uint16_t {
  // Handshake and session (a control connection carries these and the notifications alone)
  kHello = 1,      // HelloBody -> ChallengeBody
  kAuth = 2,       // AuthBody -> WelcomeBody
  kHeartbeat = 3,  // none -> HeartbeatBody; control connection
  kBye = 4,        // ends the session: opens closed, locks dropped
  kMapGet = 5,     // -> data: the map document
  kMapPut = 6,     // data: a newer map document
  kStatus = 7,     // -> data: JSON for people and monitoring
  kAck = 8,        // AckBody or AckKeepBody; control connection: a notification has been acted upon
  kBatch = 9,      // data: requests (message.h, append_request()) -> data: u32 each, its status
  // Any replica of a set answers these, without a session (view.h).
  kViewGet = 10,         // none -> ViewBody
  kReplicaCommand = 11,  // data: JSON -> data: JSON
  kEcho = 12,            // data -> the same data; any brick answers it, without a session (echo.h)
  kMountReport = 13,     // data: JSON -> none; likewise (mount_report.h)
  // Names. DirRef is the parent.
  kLookup = 16,   // NameBody; name -> EntryBody
  kCreate = 17,   // CreateBody; name -> EntryBody with attr, open number
  kMknod = 18,    // MakeBody; name -> EntryBody (fifo, socket, device; regular file)
  kSymlink = 19,  // MakeBody; name, name2 = target -> EntryBody
  kMkdir = 20,    // MkdirBody; name; at home -> EntryBody
  kUnlink = 21,   // UnlinkBody; name -> EntryBody of what the name led to, attr after it
  kRmdir = 22,   // RmdirBody; name (phases kBegin and kWhole) -> EntryBody of what went, or, dir.state kRemoving, is to
                 // go (kWhole); none
  kRename = 23,  // RenameBody; name, name2: both names on this brick -> RenameReply
  kLink = 24,    // LinkBody; name: a further name of an object of this brick -> EntryBody
  kTmpfile = 25,  // CreateBody; no name -> EntryBody with open number
  kReaddir = 26,  // ReaddirBody -> ReaddirReply; data = DirentHeader, name, padding to 8; repeated
  // Directories
  kDirGet = 32,     // DirBody with ref -> EntryBody of the directory here (attr, record)
  kDirExport = 33,  // DirRef -> EntryBody; name (if it is at its path); data = xattr list: what another brick needs to
                    // hold it
  kSetGrow = 34,    // SetGrowBody; at home and at the backup -> EntryBody; name; data = xattr list, or requests
  kMaterialize = 35,  // MaterializeBody; name; data = xattr list: makes one directory here; its parent must be here,
                      // but for what is to be a backup alone -> EntryBody
  kDirRefresh = 36,   // MaterializeBody; name; data = xattr list: a newer record and attributes for a copy
  kDirUpdate = 37,    // DirUpdateBody; name: home's record of a directory renamed -> EntryBody
  kPark = 38,  // UnlinkBody; name: takes an entry out of the tree, into parked/; a further link of a file that nothing
               // leads to goes
  kDirList = 39,    // DirRef: the id that was told last -> data: ids of directories here, ascending; none: no more
  kDirUnite = 40,   // MaterializeBody; name; data = xattr list: what this brick's part of an adopted directory is to be
  kDirEpoch = 41,   // DirBody: at home: the directory's epoch; kDirBehind if `change` is not home's
  kStubMake = 42,   // StubBody; name: a stub to an object that was there before it -> EntryBody
  kBackupGet = 43,  // NameBody; name: the directory of that name which this brick is the backup of -> EntryBody

  // Power cuts (barriers.h)
  kSyncNames = 44,     // SyncNamesBody: commits the file system's journal -> SyncNamesReply
  kVacated = 45,       // VacatedBody: the file that kUnsynced has named has durably left the name
  kReplacedGet = 46,   // NameBody; name: the file that was last replaced under the name, if it is kept -> EntryBody
  kReplacedFree = 47,  // ReplacedBody, data: Ids or none. Frees replaced files that wait no longer -> ReplacedBody
  // Objects by id and handle, or by open number
  kGetattr = 48,      // ObjectBody -> EntryBody
  kSetattr = 49,      // SetattrBody -> EntryBody
  kReadlink = 50,     // ObjectBody -> data = target
  kOpen = 51,         // OpenBody -> EntryBody with open number
  kRelease = 52,      // OpenRef (open 0: of the slot's last request); data = further open numbers, u32 each -> none
  kRead = 53,         // IoBody -> data
  kWrite = 54,        // IoBody; data -> WriteReply
  kFsync = 55,        // IoBody; of a directory: its id in `object.id`, open 0
  kFallocate = 56,    // FallocateBody -> EntryBody
  kLseek = 57,        // LseekBody -> OffsetReply
  kCopyRange = 58,    // CopyRangeBody -> WriteReply
  kGetxattr = 59,     // XattrBody; name -> data
  kSetxattr = 60,     // XattrBody; name; data -> EntryBody
  kListxattr = 61,    // XattrBody -> data: names, each ended by NUL
  kRemovexattr = 62,  // XattrBody; name -> EntryBody
  kStatfs = 63,       // none -> StatfsReply
  kFlagsGet = 64,     // ObjectBody -> OffsetReply: FS_IOC_GETFLAGS
  kFlagsSet = 65,     // SetattrBody (flags in `attr_flags`)
  kGetattrMany = 66,  // data: ObjectRefs -> data: EntryBody each, attr.mode 0 where it is not here
  kSettle = 67,       // SettleBody; name, name2: brings a file to the path that its name has (cleanup)
  kWriteBack = 68,    // WriteBackBody; data: its extents' bytes, in order -> none
  kAccess = 69,       // AccessBody: the content that an open has brought was read -> none
  kScrub = 70,        // ScrubBody (scrub.h): asks whether the brick wants a scrub, or tells it of one -> ScrubBody
  // Locks
  kLock = 80,  // LockBody -> LockBody: with EAGAIN or kLockTest the conflicting lock (type kUnlock: there is none)
  kLockCancel = 81,  // LockBody: gives up the wait `ticket`; ENOENT: it has ended, kNotifyLock tells how
  kLockWaits = 82,   // LockOwner -> data: LockOwners that this owner waits for here
  kLockDrop = 83,    // LockBody: everything of an owner on the file (flush, release)
  // Transactions, at the new name's authority unless said otherwise
  kTxnPrepare = 96,   // TxnRecord; name, name2
  kTxnCommit = 97,    // TxnRef -> TxnRecord; name, name2
  kTxnAbort = 98,     // TxnRef -> TxnRecord; name, name2
  kTxnStatus = 99,    // TxnRef -> TxnRecord; name, name2
  kTxnFinish = 100,   // TxnRef: everything is cleaned up, the record goes
  kTxnMark = 101,     // MarkBody; name; at the old name's authority: the name is leaving
  kTxnUnmark = 102,   // MarkBody; name; after an abort -> EntryBody: the id of the object that had the mark
  kTxnLeave = 103,    // MarkBody; name; after a commit: the old name's entry goes
  kTxnList = 104,     // data: nothing, or the Id to go on behind -> data: records with their names (wire-protocol.md)
  kVolumeLock = 105,  // VolumeLockBody; at the root's home: serializes renames of directories between parents
  kTxnDecide = 106,   // TxnRecord; name, name2: prepares and commits, or leaves nothing -> TxnRecord; name, name2
  kTxnRefuse = 107,   // TxnRef: one without a record here can never be prepared; kTxnDecided: it has one
  kMover = 112,       // MoverBody; data: steps (steps.h) -> data: their results
  kQuota = 120,       // QuotaBody (quota.h); needs no session
  kSnapshotRead = 121,     // SnapshotReadBody (snapshot.h)
  kSnapshotControl = 122,  // SnapshotControlBody (snapshot.h)
  kReserveId = 123,        // Id: a proposal -> Id that one new file of this brick may have

  // Sent by a brick on a control connection, answered by kAck
  kNotifyRecall = 128,   // RecallBody; name
  kNotifyLock = 129,     // LockBody: a wait has ended; flags 0: the lock is held now, otherwise an errno (EDEADLK)
  kNotifyMap = 130,      // none: the map is newer
  kNotifyMoved = 131,    // Link: a file that the client has open is on another brick now
  kNotifyListing = 132,  // DirRef with the next epoch: AckKeepBody says that the client still lists the directory
};

// The descriptor of an opened file comes along; the unix socket alone.
inline constexpr uint64_t kFeatureDescriptors = 1;
inline constexpr uint64_t kFeatureDirectories = 2;  // kRequestFlagBringsDirectories
// Recalls carry the changed name and report a change of owner, and grants have a term of their own, shorter than the
// session's lease.
inline constexpr uint64_t kFeatureNameRecall = 4;
// The client follows directories and files that movers change. A volume with a task admits no other client.
inline constexpr uint64_t kFeatureMoves = 8;
// The longest term of grants with that feature. A client that does not answer holds up a change for this long.
inline constexpr uint32_t kGrantsMsMax = 4'500;

// What a connection is for.
enum class ConnectionKind : uint8_t {
  kRequests = 1,
  kControl = 2,  // heartbeats and notifications of a session
  kAsk = 3,      // the map or the status alone, without a session
  kPeer = 4,     // from another replica of the same set
};
struct HelloBody {
  Id volume;
  Id client;          // random, of the mount's life
  uint8_t nonce[16];  // the client's
  uint64_t features;  // kFeature*, that the client knows
  uint64_t session;   // to come back to; 0: a new one
  uint16_t version_min, version_max;
  ConnectionKind kind;
  uint8_t reserved[3];
};
static_assert(sizeof(HelloBody) == 72);
// A client whose id is a UUID of version 8 caches nothing: it is granted no leases, and a brick that has restarted does
// not wait for it.
inline bool caches_nothing(const Id& client) { return client.is_adopted(); }
inline Id client_without_cache() { return Id::random_adopted(); }
struct ChallengeBody {
  Id brick;
  uint8_t nonce[16];  // the brick's
  uint8_t proof[32];  // HMAC-SHA256(secret, "voldfs brick 1" NUL client nonce, brick nonce, volume, client, brick)
  uint64_t features;  // that both know, and this connection has
  uint16_t version;
  uint16_t reserved[3];
};
static_assert(sizeof(ChallengeBody) == 80);
struct AuthBody {
  uint8_t proof[32];
};  // HMAC-SHA256(secret, "voldfs client 1" NUL, the same)
struct WelcomeBody {
  uint64_t session;
  uint64_t incarnation;  // of the brick process: differs after a restart
  uint32_t lease_ms;     // how long the session lives without a heartbeat
  uint16_t slots;        // granted, at most kSlotsMax
  uint16_t ordinal;      // the brick's
  uint8_t resumed;       // 1: the session was known
  uint8_t grace;         // 1: reclaim opens and locks now
  uint16_t grants_ms;    // the term of grants with kFeatureNameRecall; 0: without it, and the term is lease_ms
  uint16_t reserved[2];
};
static_assert(sizeof(WelcomeBody) == 32);
struct HeartbeatBody {
  uint32_t lease_ms;
  uint32_t grants_ms;  // what was granted holds for so long from the heartbeat's sending; 0: no longer than before
};
struct AckBody {
  uint64_t sequence;
};  // of the notification
// Acknowledges a recall while the client's kernel still caches other names of the directory. Takes kFeatureNameRecall.
struct AckKeepBody {
  uint64_t sequence;
  Id directory;  // the brick goes on recalling its names
};
static_assert(sizeof(AckKeepBody) == 24);

struct NameBody {
  DirRef dir;
};
struct CreateBody {
  DirRef dir;
  Id id;           // proposed; a brick with snapshots may choose another
  uint32_t mode;   // S_IFREG or 0, and permissions before the umask
  uint32_t flags;  // O_* of open(2), x86-64 values
};
static_assert(sizeof(CreateBody) == 56);
struct MakeBody {
  DirRef dir;
  Id id;
  uint32_t mode;  // with its type
  uint32_t reserved;
  uint64_t rdev;
};
static_assert(sizeof(MakeBody) == 64);
struct MkdirBody {
  DirRef dir;  // the parent
  uint32_t mode;
  uint32_t reserved;
  DirRecord record;  // of the new directory
};
static_assert(sizeof(MkdirBody) == 248);
// UnlinkBody::flags.
inline constexpr uint32_t kUnlinkStub = 1;     // kUnlink: also a link stub (without it: kStub)
inline constexpr uint32_t kUnlinkOffHash = 2;  // kUnlink: an object's own path, after the stub that led to it has gone
inline constexpr uint32_t kParkLedTo = 1;      // kPark: something leads to the object, which waits for its place
inline constexpr uint32_t kParkDropsStub = 2;  // kPark: the stub of a file is deleted instead
struct UnlinkBody {
  DirRef dir;
  Id expected;     // none: whatever the name leads to. kOtherId if it is another
  uint32_t flags;  // kUnlink*, kPark*
  // With kUnlinkOffHash, if a rename has replaced the file: the ordinal of the name's authority, and in the upper half
  // that of the new file's brick. Otherwise 0.
  uint32_t replaced_at;
  // For a file that is not on its name's authority: the transaction that gave it this name (`link.txn` of its stub or
  // its entry). If another one has given it the name since: kTxnUnknown; from kPark kOtherId.
  Id txn;
};
static_assert(sizeof(UnlinkBody) == 72);
enum class RemovePhase : uint32_t { kWhole = 1, kBegin = 2, kMember = 3, kCommit = 4, kCancel = 5 };
// Home is at its name, and the removal takes that along: kOtherId if it has been given another meanwhile.
inline constexpr uint32_t kNameIsHere = 1;
struct RmdirBody {
  DirRef dir;  // the parent; zero in kMember
  Id id;       // of the directory that goes; none in kWhole: whichever the name leads to
  Id txn;
  RemovePhase phase;  // kWhole: kBegin where others hold it too. kCancel at a member: its tombstone goes
  uint32_t flags;     // kCommit: kNameIsHere
};
static_assert(sizeof(RmdirBody) == 72);
struct RenameBody {  // neither name may be a stub (kStub)
  DirRef from, to;
  Id expected;         // what the old name leads to; none: whatever
  Id expected_target;  // what the new name leads to; none: whatever; of directories see store/names_rename.h
  uint32_t flags;      // RENAME_NOREPLACE 1, RENAME_EXCHANGE 2
  uint32_t reserved;
};
static_assert(sizeof(RenameBody) == 104);
struct RenameReply {
  EntryBody moved;  // a directory as it is now, anything else as it was before
  EntryBody replaced;
};  // replaced.kind 0: nothing was
static_assert(sizeof(RenameReply) == 960);
struct LinkBody {
  DirRef dir;  // of the new name
  ObjectRef object;
  uint32_t reserved, reserved2;
  // The transaction that this link is a step of; none: it stands alone. kTxnDecided: that transaction has been cleaned
  // up here.
  Id txn;
};
static_assert(sizeof(LinkBody) == 120);
// ReaddirBody::flags.
inline constexpr uint32_t kReaddirAttr = 1;       // with attributes and handles
inline constexpr uint32_t kReaddirKeepAtime = 2;  // not on behalf of an application: leaves the access time alone
// Instead: directories that something lies in or below here, and whose name another brick is to tell of.
inline constexpr uint32_t kReaddirCopies = 4;
// The reply is a ReaddirAfterReply, for reading may change the time of access. An older brick ignores it.
inline constexpr uint32_t kReaddirTellAfter = 8;
struct ReaddirBody {
  DirRef dir;
  uint64_t position;  // 0: from the start; otherwise a position of an earlier page, 53 bits
  uint32_t size_max;  // of the reply's data
  uint32_t flags;     // kReaddir*
};
static_assert(sizeof(ReaddirBody) == 48);
struct ReaddirReply {
  uint64_t position;  // to go on from
  uint32_t count;
  uint8_t end;  // 1: no more entries here
  uint8_t reserved[3];
};
static_assert(sizeof(ReaddirReply) == 16);
struct ReaddirAfterReply {
  ReaddirReply page;
  DirAfter after;  // the directory, when the page has been read
};
static_assert(sizeof(ReaddirAfterReply) == 136);
struct DirentHeader {  // then EntryBody's attr and handle if size says so, then the name, then zeros to 8
  uint64_t position;   // just behind this entry
  uint16_t size;       // of the whole record, a multiple of 8
  uint16_t name_size;
  EntryKind kind;
  ObjectType type;
  uint8_t with_attr;  // 1: an Attr and a Handle follow this header
  uint8_t leaving;    // ask kLookup before listing it
  Id id;              // of the object, also behind a stub; none: an entry without an id (adopted)
};
static_assert(sizeof(DirentHeader) == 32);

struct DirBody {
  DirRef dir;
};
struct StubBody {
  DirRef dir;
  Link link;  // state kCommitted; the transaction by which the object has the name there, if that is known
};
static_assert(sizeof(StubBody) == 136);
struct SetGrowBody {
  Id id;             // of the directory
  uint16_t ordinal;  // the brick that is to hold it
  // At home. 0: the reply has the directory's name and xattrs. N: the reply's data is the kMaterialize requests that
  // brick `ordinal` needs, for the directory and up to N - 1 above it (kReplyFlagRequests).
  uint16_t path;
  uint32_t reserved;
  uint64_t change;  // at a backup: home's counter after the growth; at home: what a copy has, which home's goes above
};
static_assert(sizeof(SetGrowBody) == 32);
struct MaterializeBody {
  DirRecord record;  // role: what this brick is to be for it, but for kRoleHome; kDirUnite: that too
  Attr attr;         // mode, owner, times to take over
};
static_assert(sizeof(MaterializeBody) == 304);
struct DirUpdateBody {
  Id id;
  Id parent;        // the new one
  Id txn;           // of the rename
  uint64_t change;  // 0 at home, which counts; at others: home's counter after it
};
static_assert(sizeof(DirUpdateBody) == 56);

struct ObjectBody {
  ObjectRef object;
  uint32_t open;  // if not 0: through this open
  uint32_t flags;  // of kGetattr (hints.h)
};
static_assert(sizeof(ObjectBody) == 72);
inline constexpr uint32_t kSetMode = 1, kSetUid = 2, kSetGid = 4, kSetSize = 8, kSetAtime = 16, kSetMtime = 32,
                          kSetAtimeNow = 64, kSetMtimeNow = 128, kSetCtime = 256, kKillPrivileges = 512;
struct SetattrBody {
  ObjectRef object;
  uint32_t open;
  uint32_t valid;       // kSet*
  Attr attr;            // the fields that `valid` names
  uint64_t change;      // of a directory's member: home's counter after it; 0 at home and for files
  uint32_t attr_flags;  // kFlagsSet
  uint32_t grown;       // kSetattr, with `change`: of home's changes right before it, so many were of the set alone
};
static_assert(sizeof(SetattrBody) == 184);
// OpenBody::flags, beside O_*: ESTALE, and nothing is truncated, if the file has no name. An older brick ignores it.
inline constexpr uint32_t kOpenIfNamed = 0x40000000;
// Likewise. kCreate: asks for a write grant. kOpen with kRequestFlagReclaim: reclaims one.
inline constexpr uint32_t kOpenGather = 0x20000000;
// Likewise. kOpen: asks for the content, if the file has at most kOpenContentMax bytes (kReplyFlagContent).
inline constexpr uint32_t kOpenWithContent = 0x10000000;
inline constexpr uint32_t kOpenContentMax = 64U << 10;
struct OpenBody {
  ObjectRef object;
  uint32_t flags;  // O_*, kOpenIfNamed; kKillPrivileges semantics follow from the caller's uid
  uint32_t open;   // kRequestFlagReclaim: the number that it had; otherwise 0
};
static_assert(sizeof(OpenBody) == 72);
struct OpenRef {
  uint32_t open;
  uint32_t reserved;
  uint64_t lock_owner;
};
static_assert(sizeof(OpenRef) == 16);
// IoBody::flags.
inline constexpr uint32_t kIoAppend = 1;          // kWrite: to the file's end, wherever that is
inline constexpr uint32_t kIoDataSync = 2;        // kWrite: as with O_DSYNC
inline constexpr uint32_t kIoSync = 4;            // kWrite: as with O_SYNC
inline constexpr uint32_t kIoKillPrivileges = 8;  // kWrite: takes suid and sgid away
inline constexpr uint32_t kIoDirect = 16;         // kRead, kWrite: as with O_DIRECT, but of any alignment
inline constexpr uint32_t kIoGather = 32;         // kWrite: asks for a write grant; an older brick ignores it
inline constexpr uint32_t kFsyncDataOnly = 1;     // kFsync: as fdatasync(2)
struct IoBody {
  ObjectRef object;  // that `open` is of, if that is not 0; no id: whichever it is of
  uint32_t open;
  uint32_t flags;  // kIo*, kFsync*
  uint64_t offset;
  uint32_t size;  // kRead: at most kDataMax; kWrite: the data's
  uint32_t reserved;
};
static_assert(sizeof(IoBody) == 88);
struct WriteReply {
  uint64_t offset;  // where it went (append), or the file's end
  uint32_t size;    // written
  uint32_t reserved;
  Attr attr;  // after it
};
static_assert(sizeof(WriteReply) == 112);
// The most that one mount gathers, for which a brick keeps room.
inline constexpr uint32_t kGatheredBytesMax = 256U << 20;
inline constexpr uint32_t kWriteBackExtentsMax = 32;
// What a mount has gathered under a write grant. The extents are written in order, and then the attributes are set.
struct WriteBackBody {
  ObjectRef object;
  uint32_t open;
  uint32_t valid;  // kSetMode, kSetUid, kSetGid, kSetAtime, kSetMtime
  Attr attr;       // the fields that `valid` names
  uint64_t offsets[kWriteBackExtentsMax];
  uint32_t sizes[kWriteBackExtentsMax];  // 0: unused
};
static_assert(sizeof(WriteBackBody) == 552);
inline constexpr uint32_t kSetWithData = kSetMode | kSetUid | kSetGid | kSetAtime | kSetMtime;
// Sets the time of access as a read would, unless the file has changed since it had this ctime.
struct AccessBody {
  ObjectRef object;
  int64_t ctime;
  uint32_t ctime_ns;
  uint32_t reserved;
};
static_assert(sizeof(AccessBody) == 80);
struct FallocateBody {
  ObjectRef object;
  uint32_t open;
  uint32_t mode;
  uint64_t offset, length;
};
static_assert(sizeof(FallocateBody) == 88);
struct LseekBody {
  ObjectRef object;
  uint32_t open;
  uint32_t whence;
  uint64_t offset;
};
static_assert(sizeof(LseekBody) == 80);
struct OffsetReply {
  uint64_t offset;
};
struct CopyRangeBody {
  ObjectRef from, to;
  uint32_t open_from, open_to;
  uint64_t offset_from, offset_to, size;
  uint64_t flags;
};
static_assert(sizeof(CopyRangeBody) == 168);
// XattrBody::flags, beside XATTR_CREATE 1 and XATTR_REPLACE 2: clear S_ISGID (FUSE_SETXATTR_ACL_KILL_SGID).
inline constexpr uint32_t kXattrClearSetgid = 0x100;
struct XattrBody {
  ObjectRef object;  // a directory: id alone
  uint32_t open;
  uint32_t flags;     // of setxattr(2), kXattr*
  uint32_t size_max;  // of the value wanted; 0: its size alone, in OffsetReply
  uint32_t reserved;
  uint64_t change;  // of a directory's member; 0 at home and for files
};
static_assert(sizeof(XattrBody) == 88);
struct StatfsReply {
  Id file_system;  // bricks on one file system say the same
  uint64_t blocks, blocks_free, blocks_available, files, files_free;
  uint32_t block_size, name_max;
  uint64_t reserve_blocks;  // that min-free keeps back
};
static_assert(sizeof(StatfsReply) == 72);
struct SettleBody {
  ObjectRef object;
  Id from_dir;  // where the file lies; none: wherever its handle leads
  Id to_dir;    // where it is to lie; must be here
  // The file that the name led to before, on whichever brick; none: there was none. It may lie there, and goes. With it
  // the object's data begins to be written to the disk, as ext4 does for a rename(2) over a file.
  Id replaced;
  Id txn;
};
static_assert(sizeof(SettleBody) == 128);

// An owner of locks: a client's session is known from the request, others are named by their client id.
struct LockOwner {
  Id client;
  uint64_t owner;
};
static_assert(sizeof(LockOwner) == 24);
enum class LockKind : uint16_t { kPosix = 1, kFlock = 2, kOpenFile = 3 };
enum class LockType : uint16_t { kRead = 0, kWrite = 1, kUnlock = 2 };  // F_RDLCK, F_WRLCK, F_UNLCK
// LockBody::flags.
inline constexpr uint32_t kLockWait = 1;     // kLock: wait for it
inline constexpr uint32_t kLockTest = 2;     // kLock: as F_GETLK, nothing is locked
inline constexpr uint32_t kLockHeldToo = 4;  // kLockCancel: also what is held
struct LockBody {
  ObjectRef object;
  LockOwner owner;
  uint64_t start, end;  // bytes, both inside; end of all files: 2^63 - 1
  uint64_t ticket;      // chosen by the client, names a wait
  LockKind kind;
  LockType type;
  uint32_t pid;
  uint32_t open;
  uint32_t flags;  // kLock*
};
static_assert(sizeof(LockBody) == 128);

struct TxnRef {
  Id txn;
  TxnState state;  // kTxnCommit and kTxnAbort: what is wanted
  uint8_t reserved[7];
};
static_assert(sizeof(TxnRef) == 24);
struct MarkBody {
  DirRef dir;
  Id txn;
  Id authority;  // brick that decides
  Id expected;   // object that the name leads to; none, kTxnMark alone: whatever file lies here
};
static_assert(sizeof(MarkBody) == 80);
struct VolumeLockBody {
  uint32_t acquire;
  uint32_t reserved;
  Id txn;
};
static_assert(sizeof(VolumeLockBody) == 24);

inline constexpr uint32_t kRecallAttr = 1, kRecallData = 2, kRecallEntry = 4, kRecallEntries = 8, kRecallOwner = 16;
// Alone: the write grant. The acknowledgement says that nothing gathered is left.
inline constexpr uint32_t kRecallWrites = 32;
struct RecallBody {
  Id object;                 // a directory or a file
  uint64_t object_sequence;  // of the change: what was granted with a lower one is void
  uint32_t what;             // kRecall*: attributes (and by them data), data, the entry `name`, all entries, owner
  uint32_t reserved;
};  // name: the entry's
static_assert(sizeof(RecallBody) == 32);

}  // namespace voldfs::wire
