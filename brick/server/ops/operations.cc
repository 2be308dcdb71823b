#include "brick/server/ops/operations.h"

#include <array>

#include "brick/server/ops/ops_snapshot.h"
#include "brick/wire/op_info.h"

namespace voldfs::server {

namespace {

using wire::Op;

Handler handler_of(Op op) {
  switch (op) {
    case Op::kMapGet: return op_map_get;
    case Op::kMapPut: return op_map_put;
    case Op::kStatus: return op_status;
    case Op::kEcho: return op_echo;
    case Op::kMountReport: return op_mount_report;
    case Op::kLookup: return op_lookup;
    case Op::kCreate: return op_create;
    case Op::kMknod: return op_mknod;
    case Op::kSymlink: return op_symlink;
    case Op::kMkdir: return op_mkdir;
    case Op::kUnlink: return op_unlink;
    case Op::kRmdir: return op_rmdir;
    case Op::kRename: return op_rename;
    case Op::kLink: return op_link;
    case Op::kTmpfile: return op_tmpfile;
    case Op::kReaddir: return op_readdir;
    case Op::kDirGet: return op_dir_get;
    case Op::kDirExport: return op_dir_export;
    case Op::kSetGrow: return op_set_grow;
    case Op::kMaterialize: return op_materialize;
    case Op::kDirRefresh: return op_dir_refresh;
    case Op::kDirUpdate: return op_dir_update;
    case Op::kPark: return op_park;
    case Op::kDirList: return op_dir_list;
    case Op::kDirUnite: return op_dir_unite;
    case Op::kDirEpoch: return op_dir_epoch;
    case Op::kStubMake: return op_stub_make;
    case Op::kBackupGet: return op_backup_get;
    case Op::kSyncNames: return op_sync_names;
    case Op::kVacated: return op_vacated;
    case Op::kReplacedGet: return op_replaced_get;
    case Op::kReplacedFree: return op_replaced_free;
    case Op::kScrub: return op_scrub;
    case Op::kGetattr: return op_getattr;
    case Op::kSetattr: return op_setattr;
    case Op::kReadlink: return op_readlink;
    case Op::kOpen: return op_open;
    case Op::kRelease: return op_release;
    case Op::kRead: return op_read;
    case Op::kWrite: return op_write;
    case Op::kFsync: return op_fsync;
    case Op::kFallocate: return op_fallocate;
    case Op::kLseek: return op_lseek;
    case Op::kCopyRange: return op_copy_range;
    case Op::kGetxattr: return op_getxattr;
    case Op::kSetxattr: return op_setxattr;
    case Op::kListxattr: return op_listxattr;
    case Op::kRemovexattr: return op_removexattr;
    case Op::kStatfs: return op_statfs;
    case Op::kFlagsGet: return op_flags_get;
    case Op::kFlagsSet: return op_flags_set;
    case Op::kGetattrMany: return op_getattr_many;
    case Op::kSettle: return op_settle;
    case Op::kWriteBack: return op_write_back;
    case Op::kAccess: return op_access;
    case Op::kLock: return op_lock;
    case Op::kLockCancel: return op_lock_cancel;
    case Op::kLockWaits: return op_lock_waits;
    case Op::kLockDrop: return op_lock_drop;
    case Op::kTxnPrepare: return op_txn_prepare;
    case Op::kTxnCommit: return op_txn_commit;
    case Op::kTxnAbort: return op_txn_abort;
    case Op::kTxnStatus: return op_txn_status;
    case Op::kTxnFinish: return op_txn_finish;
    case Op::kTxnMark: return op_txn_mark;
    case Op::kTxnUnmark: return op_txn_unmark;
    case Op::kTxnLeave: return op_txn_leave;
    case Op::kTxnList: return op_txn_list;
    case Op::kVolumeLock: return op_volume_lock;
    case Op::kTxnDecide: return op_txn_decide;
    case Op::kTxnRefuse: return op_txn_refuse;
    case Op::kMover: return op_mover;
    case Op::kQuota: return op_quota;
    case Op::kSnapshotRead: return op_snapshot_read;
    case Op::kSnapshotControl: return op_snapshot_control;
    case Op::kReserveId: return op_reserve_id;
    // dispatch.cc carries out what is in a batch. The rest are the connections' own (handshake.cc, control_lane.cc).
    case Op::kBatch: case Op::kHello: case Op::kAuth: case Op::kHeartbeat: case Op::kBye: case Op::kAck:
    case Op::kViewGet: case Op::kReplicaCommand: case Op::kNotifyRecall: case Op::kNotifyLock: case Op::kNotifyMap:
    case Op::kNotifyMoved: case Op::kNotifyListing: break;
  }
  return nullptr;
}

}  // namespace

const Operation* find_operation(wire::Op op) {
  static const auto by_number = [] {
    std::array<Operation, wire::kOpNumbers> all{};
    for (const wire::OpInfo& info : wire::all_op_infos()) all[static_cast<size_t>(info.op)] = {info, handler_of(info.op)};
    return all;
  }();
  const Operation& found = by_number[static_cast<size_t>(wire::info_of(op).op)];
  return found.handler != nullptr || op == Op::kBatch ? &found : nullptr;
}

}  // namespace voldfs::server
