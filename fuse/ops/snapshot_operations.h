#pragma once

#include <fuse_lowlevel.h>

#include "fuse/ops/request.h"

// What runs in place of operations.h if the request is about a `.snaps` or a node of a snapshot. Worker threads;
// blocking.
namespace voldfs::fuse::in_snapshot {

using Node = SnapshotNode;

// The kernel renews expired attributes before it checks a permission. So it asks about a guarded node for each user.
inline double attr_validity_s(const Node& node) { return node.is_guarded() ? 0 : kSnapshotNewsMs / 1000.0; }

// ops_snapshot_dir.cc
// EACCES: the node is guarded, and the caller could not have reached it at the time of its snapshot.
Result<void> check_way(const Request& request, const Node& node);
// Answers the lookup of `.snaps` in a live directory that has no such entry.
Result<void> lookup_snaps(Request& request, const dht::NodePtr& dir);
Result<void> lookup(Request& request, const Node& dir, fuse_ino_t ino, const char* name);
Result<void> opendir(Request& request, const Node& dir, fuse_ino_t ino, fuse_file_info* info);
Result<void> readdir(Request& request, const Node& dir, fuse_ino_t ino, size_t size, off_t offset,
                     fuse_file_info* info);
Result<void> readdirplus(Request& request, const Node& dir, fuse_ino_t ino, size_t size, off_t offset,
                         fuse_file_info* info);
Result<void> releasedir(Request& request, const Node& dir, fuse_ino_t ino, fuse_file_info* info);

// ops_snapshot_file.cc
Result<struct stat> stat_of(Request& request, const Node& node);
Result<void> getattr(Request& request, const Node& node, fuse_ino_t ino, fuse_file_info* info);
Result<void> readlink(Request& request, const Node& link, fuse_ino_t ino);
Result<void> open(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info);
Result<void> read(Request& request, const Node& file, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* info);
Result<void> lseek(Request& request, const Node& file, fuse_ino_t ino, off_t offset, int whence, fuse_file_info* info);
Result<void> flush(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info);
Result<void> release(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info);
Result<void> statfs(Request& request, const Node& node, fuse_ino_t ino);

// ops_lock.cc
Result<void> getlk(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info, struct flock* lock);
Result<void> setlk(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info, struct flock* lock,
                   int wait);
Result<void> flock(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info, int operation);

// ops_xattr.cc
Result<void> getxattr(Request& request, const Node& node, fuse_ino_t ino, const char* name, size_t size);
Result<void> listxattr(Request& request, const Node& node, fuse_ino_t ino, size_t size);

}  // namespace voldfs::fuse::in_snapshot
