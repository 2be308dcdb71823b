#pragma once

#include <fuse_lowlevel.h>

#include "fuse/ops/request.h"

// What runs in place of operations.h if the request is about a `.snaps` or a node of a snapshot. Worker threads;
// blocking.
namespace voldfs::fuse::in_snapshot {

using Node = SnapshotNode;

inline constexpr double kAttrValidityS = kSnapshotNewsMs / 1000.0;

// ops_snapshot_dir.cc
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
Result<void> getlk(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info, struct flock* lock);
Result<void> flock(Request& request, const Node& file, fuse_ino_t ino, fuse_file_info* info, int operation);
Result<void> statfs(Request& request, const Node& node, fuse_ino_t ino);

// ops_xattr.cc
Result<void> getxattr(Request& request, const Node& node, fuse_ino_t ino, const char* name, size_t size);
Result<void> listxattr(Request& request, const Node& node, fuse_ino_t ino, size_t size);

}  // namespace voldfs::fuse::in_snapshot
