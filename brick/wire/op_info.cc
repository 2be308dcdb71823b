#include "brick/wire/op_info.h"

#include <array>

#include "brick/wire/barriers.h"
#include "brick/wire/quota.h"
#include "brick/wire/scrub.h"
#include "brick/wire/snapshot.h"
#include "brick/wire/steps.h"

namespace voldfs::wire {
namespace {

// For an operation that leaves the brick's tree as it is.
constexpr OpInfo changes_nothing(Op op, const char* name, uint16_t body_size, uint8_t parts, Repeat repeat, Reach reach,
                                 Tells tells) {
  return {op, name, body_size, parts, repeat, ReadOnly::kAllowed, Space::kNone, reach, Writes::kNone, Changes::kNone,
          Renames::kNone, tells};
}

// For a message that a connection handles by itself.
constexpr OpInfo of_connection(Op op, const char* name) {
  return changes_nothing(op, name, 0, 0, Repeat::kAgain, Reach::kNone, Tells::kNone);
}

constexpr OpInfo kUnknownOp = of_connection(Op{}, "unknown");

// The table of operations. A missing row or field does not compile.
#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wswitch"
#pragma GCC diagnostic error "-Wmissing-field-initializers"
constexpr OpInfo describe(Op op) {
  switch (op) {
    case Op::kHello: return of_connection(op, "hello");
    case Op::kAuth: return of_connection(op, "auth");
    case Op::kHeartbeat: return of_connection(op, "heartbeat");
    case Op::kBye: return of_connection(op, "bye");
    case Op::kMapGet: return changes_nothing(op, "map_get", 0, 0, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kMapPut: return {op, "map_put", 0, kHasData, Repeat::kAgain, ReadOnly::kAllowed, Space::kUpkeep,
        Reach::kNone, Writes::kNone, Changes::kNone, Renames::kNone, Tells::kNone};
    case Op::kStatus: return changes_nothing(op, "status", 0, 0, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kAck: return of_connection(op, "ack");
    case Op::kBatch: return changes_nothing(op, "batch", 0, kHasData, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kViewGet: return of_connection(op, "view_get");
    case Op::kReplicaCommand: return of_connection(op, "replica_command");
    case Op::kEcho: return changes_nothing(op, "echo", 0, kHasData, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kMountReport:
      return changes_nothing(op, "mount_report", 0, kHasData, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kLookup: return {op, "lookup", sizeof(NameBody), kHasName, Repeat::kOrAbandon, ReadOnly::kAllowed,
        Space::kRarely, Reach::kDirectory, Writes::kNone, Changes::kNone, Renames::kNone, Tells::kEntry};
    case Op::kCreate: return {op, "create", sizeof(CreateBody), kHasName, Repeat::kCreation, ReadOnly::kRefused,
        Space::kUserData, Reach::kName, Writes::kNone, Changes::kCreate, Renames::kIfCreated, Tells::kNewFile};
    case Op::kMknod: return {op, "mknod", sizeof(MakeBody), kHasName, Repeat::kCreation, ReadOnly::kRefused,
        Space::kUserData, Reach::kName, Writes::kNone, Changes::kEntries, Renames::kName, Tells::kEntry};
    case Op::kSymlink: return {op, "symlink", sizeof(MakeBody), kHasName | kHasName2, Repeat::kCreation,
        ReadOnly::kRefused, Space::kUserData, Reach::kName, Writes::kNone, Changes::kEntries, Renames::kName,
        Tells::kEntry};
    case Op::kMkdir: return {op, "mkdir", sizeof(MkdirBody), kHasName, Repeat::kCreation, ReadOnly::kRefused,
        Space::kNewName, Reach::kName, Writes::kNone, Changes::kEntries, Renames::kName, Tells::kNewDirectory};
    case Op::kUnlink: return {op, "unlink", sizeof(UnlinkBody), kHasName | kHasData, Repeat::kUnlink,
        ReadOnly::kByUnlinkFlags, Space::kUnlink, Reach::kNameOfFile, Writes::kNone, Changes::kUnlink,
        Renames::kAtAuthority, Tells::kNone};
    case Op::kRmdir: return {op, "rmdir", sizeof(RmdirBody), kHasName | kHasData, Repeat::kRmdir, ReadOnly::kByPhase,
        Space::kUpkeep, Reach::kRmdir, Writes::kNone, Changes::kRmdir, Renames::kIfRemoved, Tells::kNone};
    case Op::kRename: return {op, "rename", sizeof(RenameBody), kHasName | kHasName2, Repeat::kRename,
        ReadOnly::kRefused, Space::kNewName, Reach::kRename, Writes::kNone, Changes::kRename, Renames::kBoth,
        Tells::kNone};
    case Op::kLink: return {op, "link", sizeof(LinkBody), kHasName, Repeat::kLink, ReadOnly::kRefused, Space::kNewName,
        Reach::kLink, Writes::kNone, Changes::kLink, Renames::kName, Tells::kEntry};
    case Op::kTmpfile: return {op, "tmpfile", sizeof(CreateBody), 0, Repeat::kTmpfile, ReadOnly::kRefused,
        Space::kUserData, Reach::kNone, Writes::kNone, Changes::kNone, Renames::kNone, Tells::kNone};
    case Op::kReaddir: return {op, "readdir", sizeof(ReaddirBody), kHasReplyData, Repeat::kOrAbandon,
        ReadOnly::kAllowed, Space::kRarely, Reach::kDirectory, Writes::kNone, Changes::kNone, Renames::kNone,
        Tells::kPage};
    case Op::kDirGet: return changes_nothing(op, "dir_get", sizeof(DirBody), 0, Repeat::kOrAbandon, Reach::kDirectory,
        Tells::kObject);
    case Op::kDirExport: return changes_nothing(op, "dir_export", sizeof(DirRef), kHasReplyData, Repeat::kAgain,
        Reach::kDirectory, Tells::kNone);
    case Op::kSetGrow: return {op, "set_grow", sizeof(SetGrowBody), kHasReplyData, Repeat::kAgain, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kSetGrow, Writes::kNone, Changes::kEntries, Renames::kNone, Tells::kNone};
    case Op::kMaterialize: return {op, "materialize", sizeof(MaterializeBody), kHasName | kHasData, Repeat::kAgain,
        ReadOnly::kAllowed, Space::kNewName, Reach::kRecord, Writes::kNone, Changes::kEntries, Renames::kNone,
        Tells::kCopy};
    case Op::kDirRefresh: return {op, "dir_refresh", sizeof(MaterializeBody), kHasName | kHasData, Repeat::kAgain,
        ReadOnly::kAllowed, Space::kUpkeep, Reach::kRecord, Writes::kNone, Changes::kEntries, Renames::kNone,
        Tells::kNone};
    case Op::kDirUpdate: return {op, "dir_update", sizeof(DirUpdateBody), kHasName, Repeat::kResume, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kRecord, Writes::kNone, Changes::kEntries, Renames::kNone, Tells::kNone};
    case Op::kPark: return {op, "park", sizeof(UnlinkBody), kHasName, Repeat::kResume, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kNameOfFile, Writes::kNone, Changes::kPark, Renames::kNone, Tells::kNone};
    case Op::kDirList: return changes_nothing(op, "dir_list", sizeof(DirRef), 0, Repeat::kAgain, Reach::kNone,
        Tells::kNone);
    case Op::kDirUnite: return {op, "dir_unite", sizeof(MaterializeBody), kHasName | kHasData, Repeat::kAgain,
        ReadOnly::kAllowed, Space::kNewName, Reach::kUnite, Writes::kNone, Changes::kUnite, Renames::kNone,
        Tells::kNone};
    case Op::kDirEpoch: return {op, "dir_epoch", sizeof(DirBody), 0, Repeat::kAgain, ReadOnly::kAllowed, Space::kUpkeep,
        Reach::kRecord, Writes::kNone, Changes::kEntries, Renames::kNone, Tells::kNone};
    case Op::kStubMake: return {op, "stub_make", sizeof(StubBody), kHasName, Repeat::kStub, ReadOnly::kAllowed,
        Space::kNewName, Reach::kName, Writes::kNone, Changes::kEntries, Renames::kName, Tells::kNone};
    case Op::kBackupGet: return changes_nothing(op, "backup_get", sizeof(NameBody), kHasName, Repeat::kAgain,
        Reach::kNone, Tells::kNone);
    case Op::kSyncNames: return changes_nothing(op, "sync_names", sizeof(SyncNamesBody), 0, Repeat::kAgain,
        Reach::kNone, Tells::kNone);
    case Op::kVacated: return changes_nothing(op, "vacated", sizeof(VacatedBody), 0, Repeat::kAgain, Reach::kNone,
        Tells::kNone);
    case Op::kReplacedGet: return changes_nothing(op, "replaced_get", sizeof(NameBody), kHasName, Repeat::kAgain,
        Reach::kNone, Tells::kNone);
    case Op::kReplacedFree: return {op, "replaced_free", sizeof(ReplacedBody), kHasData, Repeat::kAgain,
        ReadOnly::kAllowed, Space::kNone, Reach::kNone, Writes::kNone, Changes::kNone, Renames::kNone, Tells::kNone};
    case Op::kScrub: return changes_nothing(op, "scrub", sizeof(ScrubBody), kHasData, Repeat::kAgain, Reach::kNone,
        Tells::kNone);
    case Op::kGetattr: return changes_nothing(op, "getattr", sizeof(ObjectBody), 0, Repeat::kOrAbandon, Reach::kObject,
        Tells::kObject);
    case Op::kSetattr: return {op, "setattr", sizeof(SetattrBody), 0, Repeat::kRedo, ReadOnly::kSetattrAtHome,
        Space::kSetattr, Reach::kSetattr, Writes::kFromSize, Changes::kSetattr, Renames::kNone, Tells::kObject};
    case Op::kReadlink: return {op, "readlink", sizeof(ObjectBody), 0, Repeat::kOrAbandon, ReadOnly::kAllowed,
        Space::kNone, Reach::kObject, Writes::kNone, Changes::kAccessTime, Renames::kNone, Tells::kNone};
    case Op::kOpen: return {op, "open", sizeof(OpenBody), 0, Repeat::kRedo, ReadOnly::kByOpenFlags, Space::kNone,
        Reach::kOpen, Writes::kIfTruncates, Changes::kOpen, Renames::kNone, Tells::kObject};
    case Op::kRelease: return changes_nothing(op, "release", sizeof(OpenRef), kHasData, Repeat::kAgain, Reach::kNone,
        Tells::kNone);
    case Op::kRead: return changes_nothing(op, "read", sizeof(IoBody), kHasReplyData, Repeat::kOrAbandon,
        Reach::kObject, Tells::kNone);
    case Op::kWrite: return {op, "write", sizeof(IoBody), kHasData, Repeat::kAppend, ReadOnly::kRefused,
        Space::kUserData, Reach::kObject, Writes::kRange, Changes::kData, Renames::kNone, Tells::kNone};
    case Op::kFsync: return changes_nothing(op, "fsync", sizeof(IoBody), 0, Repeat::kOrAbandon, Reach::kObject,
        Tells::kNone);
    case Op::kFallocate: return {op, "fallocate", sizeof(FallocateBody), 0, Repeat::kRedo, ReadOnly::kRefused,
        Space::kUserData, Reach::kObject, Writes::kFallocate, Changes::kFallocate, Renames::kNone, Tells::kNone};
    case Op::kLseek: return changes_nothing(op, "lseek", sizeof(LseekBody), 0, Repeat::kAgain, Reach::kObject,
        Tells::kNone);
    case Op::kCopyRange: return {op, "copy_range", sizeof(CopyRangeBody), 0, Repeat::kRedo, ReadOnly::kRefused,
        Space::kUserData, Reach::kCopyRange, Writes::kCopyRange, Changes::kCopyRange, Renames::kNone, Tells::kNone};
    case Op::kGetxattr: return changes_nothing(op, "getxattr", sizeof(XattrBody), kHasName | kHasReplyData,
        Repeat::kOrAbandon, Reach::kObject, Tells::kAcl);
    case Op::kSetxattr: return {op, "setxattr", sizeof(XattrBody), kHasName | kHasData, Repeat::kXattr,
        ReadOnly::kXattrAtHome, Space::kXattr, Reach::kXattr, Writes::kNone, Changes::kXattr, Renames::kNone,
        Tells::kNone};
    case Op::kListxattr: return changes_nothing(op, "listxattr", sizeof(XattrBody), 0, Repeat::kAgain, Reach::kObject,
        Tells::kNone);
    case Op::kRemovexattr: return {op, "removexattr", sizeof(XattrBody), kHasName, Repeat::kXattr,
        ReadOnly::kXattrAtHome, Space::kUpkeep, Reach::kXattr, Writes::kNone, Changes::kXattr, Renames::kNone,
        Tells::kNone};
    case Op::kStatfs: return changes_nothing(op, "statfs", 0, 0, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kFlagsGet: return changes_nothing(op, "flags_get", sizeof(ObjectBody), 0, Repeat::kAgain, Reach::kObject,
        Tells::kNone);
    case Op::kFlagsSet: return {op, "flags_set", sizeof(SetattrBody), 0, Repeat::kRedo, ReadOnly::kSetattrAtHome,
        Space::kFlags, Reach::kSetattr, Writes::kNone, Changes::kFlags, Renames::kNone, Tells::kNone};
    case Op::kGetattrMany: return changes_nothing(op, "getattr_many", 0, kHasData | kHasReplyData, Repeat::kAgain,
        Reach::kNone, Tells::kObjects);
    case Op::kSettle: return {op, "settle", sizeof(SettleBody), kHasName | kHasName2, Repeat::kOnce, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kSettle, Writes::kNone, Changes::kSettle, Renames::kIfReplacesStub, Tells::kSettle};
    case Op::kWriteBack: return {op, "write_back", sizeof(WriteBackBody), kHasData, Repeat::kAgain, ReadOnly::kAllowed,
        Space::kUserData, Reach::kObject, Writes::kAll, Changes::kWriteBack, Renames::kNone, Tells::kNone};
    case Op::kAccess: return {op, "access", sizeof(AccessBody), 0, Repeat::kAgain, ReadOnly::kAllowed, Space::kNone,
        Reach::kNone, Writes::kNone, Changes::kAccessTime, Renames::kNone, Tells::kNone};
    case Op::kLock: return changes_nothing(op, "lock", sizeof(LockBody), 0, Repeat::kAgain, Reach::kOpen, Tells::kNone);
    case Op::kLockCancel: return changes_nothing(op, "lock_cancel", sizeof(LockBody), 0, Repeat::kOnce, Reach::kOpen,
        Tells::kNone);
    case Op::kLockWaits: return changes_nothing(op, "lock_waits", sizeof(LockOwner), 0, Repeat::kAgain, Reach::kNone,
        Tells::kNone);
    case Op::kLockDrop: return changes_nothing(op, "lock_drop", sizeof(LockBody), 0, Repeat::kAgain, Reach::kOpen,
        Tells::kNone);
    case Op::kTxnPrepare: return {op, "txn_prepare", sizeof(TxnRecord), kHasName | kHasName2, Repeat::kOnce,
        ReadOnly::kRefused, Space::kNewName, Reach::kNewName, Writes::kNone, Changes::kNone, Renames::kNone,
        Tells::kNone};
    case Op::kTxnCommit: return {op, "txn_commit", sizeof(TxnRef), 0, Repeat::kCommit, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kNone, Writes::kNone, Changes::kCommit, Renames::kNewName, Tells::kNone};
    case Op::kTxnAbort: return {op, "txn_abort", sizeof(TxnRef), 0, Repeat::kOnce, ReadOnly::kAllowed, Space::kUpkeep,
        Reach::kNone, Writes::kNone, Changes::kNone, Renames::kNone, Tells::kNone};
    case Op::kTxnStatus: return changes_nothing(op, "txn_status", sizeof(TxnRef), 0, Repeat::kAgain, Reach::kNone,
        Tells::kNone);
    case Op::kTxnFinish: return {op, "txn_finish", sizeof(TxnRef), 0, Repeat::kOnce, ReadOnly::kAllowed, Space::kUpkeep,
        Reach::kNone, Writes::kNone, Changes::kNone, Renames::kNone, Tells::kNone};
    case Op::kTxnMark: return {op, "txn_mark", sizeof(MarkBody), kHasName, Repeat::kOnce, ReadOnly::kRefused,
        Space::kUpkeep, Reach::kName, Writes::kNone, Changes::kEntries, Renames::kName, Tells::kNone};
    case Op::kTxnUnmark: return {op, "txn_unmark", sizeof(MarkBody), kHasName, Repeat::kOnce, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kName, Writes::kNone, Changes::kUnmark, Renames::kNone, Tells::kNone};
    case Op::kTxnLeave: return {op, "txn_leave", sizeof(MarkBody), kHasName, Repeat::kResume, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kName, Writes::kNone, Changes::kEntries, Renames::kNone, Tells::kNone};
    case Op::kTxnList: return changes_nothing(op, "txn_list", 0, kHasData, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kVolumeLock: return changes_nothing(op, "volume_lock", sizeof(VolumeLockBody), 0, Repeat::kAgain,
        Reach::kRoot, Tells::kNone);
    case Op::kTxnDecide: return {op, "txn_decide", sizeof(TxnRecord), kHasName | kHasName2, Repeat::kCommit,
        ReadOnly::kRefused, Space::kNewName, Reach::kNewName, Writes::kNone, Changes::kCommit, Renames::kNewName,
        Tells::kNone};
    case Op::kTxnRefuse: return {op, "txn_refuse", sizeof(TxnRef), 0, Repeat::kAgain, ReadOnly::kAllowed,
        Space::kUpkeep, Reach::kNone, Writes::kNone, Changes::kNone, Renames::kNone, Tells::kNone};
    case Op::kMover: return {op, "mover", sizeof(MoverBody), kHasData, Repeat::kAgain, ReadOnly::kAllowed, Space::kNone,
        Reach::kNone, Writes::kNone, Changes::kBySteps, Renames::kNone, Tells::kNone};
    case Op::kQuota:
      return changes_nothing(op, "quota", sizeof(QuotaBody), kHasName | kHasData, Repeat::kAgain, Reach::kNone,
                             Tells::kNone);
    case Op::kSnapshotRead:
      return changes_nothing(op, "snapshot_read", sizeof(SnapshotReadBody), kHasName | kHasData, Repeat::kOrAbandon,
                             Reach::kNone, Tells::kNone);
    case Op::kSnapshotControl:
      return changes_nothing(op, "snapshot_control", sizeof(SnapshotControlBody), kHasData, Repeat::kAgain,
                             Reach::kNone, Tells::kNone);
    case Op::kReserveId:
      return changes_nothing(op, "reserve_id", sizeof(Id), 0, Repeat::kAgain, Reach::kNone, Tells::kNone);
    case Op::kNotifyRecall: return of_connection(op, "notify_recall");
    case Op::kNotifyLock: return of_connection(op, "notify_lock");
    case Op::kNotifyMap: return of_connection(op, "notify_map");
    case Op::kNotifyMoved: return of_connection(op, "notify_moved");
    case Op::kNotifyListing: return of_connection(op, "notify_listing");
  }
  return kUnknownOp;
}
#pragma GCC diagnostic pop

struct OpTable {
  std::array<OpInfo, kOpNumbers> rows{kUnknownOp};
  std::array<uint8_t, kOpNumbers> places{};  // by number
  uint8_t count = 0;
};
constexpr OpTable kOps = [] {
  OpTable table;
  for (size_t number = 0; number < kOpNumbers; ++number)
    if (const OpInfo info = describe(static_cast<Op>(number)); info.op != Op{})
      table.rows[table.places[number] = ++table.count] = info;
  return table;
}();

}  // namespace

const OpInfo& info_of(Op op) {
  const auto number = static_cast<size_t>(op);
  return kOps.rows[number < kOpNumbers ? kOps.places[number] : 0];
}

std::span<const OpInfo> all_op_infos() { return std::span(kOps.rows).subspan(1, kOps.count); }

}  // namespace voldfs::wire
