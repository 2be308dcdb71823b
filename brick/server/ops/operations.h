#pragma once

#include "brick/server/state/operation.h"

namespace voldfs::server {

using HandlerFunction = std::remove_pointer_t<Handler>;

// ops_name.cc
HandlerFunction op_lookup, op_create, op_mknod, op_symlink, op_unlink, op_rename, op_link, op_tmpfile, op_readdir,
    op_park, op_settle, op_reserve_id;
// ops_directory.cc
HandlerFunction op_mkdir, op_rmdir, op_dir_get, op_dir_export, op_set_grow, op_materialize, op_dir_refresh,
    op_dir_update, op_dir_list, op_dir_unite, op_dir_epoch, op_stub_make, op_backup_get;
// ops_object.cc
HandlerFunction op_getattr, op_getattr_many, op_setattr, op_readlink, op_open, op_release, op_flags_get, op_flags_set,
    op_statfs;
// ops_io.cc
HandlerFunction op_read, op_write, op_write_back, op_access, op_fsync, op_fallocate, op_lseek, op_copy_range;
// ops_xattr.cc
HandlerFunction op_getxattr, op_setxattr, op_listxattr, op_removexattr;
// ops_lock.cc
HandlerFunction op_lock, op_lock_cancel, op_lock_waits, op_lock_drop;
// ops_txn.cc
HandlerFunction op_txn_prepare, op_txn_commit, op_txn_abort, op_txn_status, op_txn_finish, op_txn_mark, op_txn_unmark,
    op_txn_leave, op_txn_list, op_volume_lock, op_txn_decide, op_txn_refuse;
// ops_barrier.cc
HandlerFunction op_sync_names, op_vacated, op_replaced_get, op_replaced_free;
// ops_scrub.cc
HandlerFunction op_scrub;
// ops_mover.cc
HandlerFunction op_mover;
// ops_quota.cc
HandlerFunction op_quota;
// ops_session.cc
HandlerFunction op_map_get, op_map_put, op_status, op_echo, op_mount_report;

// Looks an operation up in the table of all operations. nullptr: unknown.
const Operation* find_operation(wire::Op op);

}  // namespace voldfs::server
