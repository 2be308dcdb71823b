#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "fuse/ops/operations.h"
#include "fuse/ops/snapshot_operations.h"
#include "fuse/transport/workers.h"

// Attributes and content in snapshots. An open has no state on a brick.
namespace voldfs::fuse::in_snapshot {
namespace {

constexpr int kOpenedForExec = 0x20;  // __FMODE_EXEC, which the kernel passes on among the flags of an open

// Bricks tell only where data begins, so this probes, in growing steps. It may take a hole, or the start of one, for
// data, which lseek(2) allows.
Result<uint64_t> next_hole(const Node& file, uint64_t offset, const dht::Caller& caller) {
  constexpr uint64_t kBlock = 4096;
  const wire::Attr& attr = file.object.attr;
  if (attr.blocks * 512 >= attr.size) return attr.size;
  for (uint64_t step = kBlock; offset < attr.size; step = std::min<uint64_t>(2 * step, kPayloadMax)) {
    if (caller.gives_up()) return fail(EINTR);
    const auto data = file.view->reader.next_data(file.object, offset, caller);
    if (!data) return data;
    if (*data > offset) return offset;
    offset += step - offset % step;
  }
  return attr.size;
}

}  // namespace

Result<struct stat> stat_of(Request& request, const Node& node) {
  const auto attr = request.mount().snapshots->attributes(node, request.caller());
  if (!attr) return fail(attr.error());
  struct stat out = to_stat(node.object.id(), *attr);
  out.st_ino = request.mount().shown_inode(node.inode_number());
  return out;
}

Result<void> getattr(Request& request, const Node& node, fuse_ino_t, fuse_file_info*) {
  const auto found = check_way(request, node).and_then([&] { return stat_of(request, node); });
  if (!found) return fail(found.error());
  return request.reply_attr(*found, attr_validity_s(node));
}

Result<void> readlink(Request& request, const Node& link, fuse_ino_t) {
  const auto target = link.view->reader.readlink(link.object, request.caller());
  if (!target) return fail(target.error());
  return request.reply_readlink(*target);
}

Result<void> open(Request& request, const Node& file, fuse_ino_t, fuse_file_info* info) {
  if ((info->flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY) return fail(EROFS);
  // No path leads another user to root's node, but a descriptor from root does.
  if (file.is_roots && (info->flags & kOpenedForExec) != 0 && request.caller().uid != 0) return fail(EACCES);
  Snapshots& snapshots = *request.mount().snapshots;
  if (const auto there = snapshots.check(file, request.caller()); !there) return there;
  info->direct_io = request.mount().behaviour.direct_io == DirectIo::kOn;
  info->keep_cache = true;
  info->fh = snapshots.next_open();
  snapshots.used.begin(file.view->reader.snapshot().number);
  const auto replied = request.reply_open(*info);
  if (!replied) snapshots.used.end(file.view->reader.snapshot().number);
  return replied;
}

Result<void> flush(Request& request, const Node& file, fuse_ino_t, fuse_file_info* info) {
  request.mount().snapshots->locks.drop_owner(file.inode_number(), info->lock_owner);
  return request.reply_ok();
}

Result<void> release(Request& request, const Node& file, fuse_ino_t, fuse_file_info* info) {
  request.mount().snapshots->locks.drop_open(file.inode_number(), info->fh);
  request.mount().snapshots->used.end(file.view->reader.snapshot().number);
  return request.reply_ok();
}

Result<void> read(Request& request, const Node& file, fuse_ino_t, size_t size, off_t offset, fuse_file_info*) {
  if (const auto there = request.mount().snapshots->check(file, request.caller()); !there) return there;
  const auto into = WorkerBuffers::current().payload().first(std::min(size, kPayloadMax));
  const auto got = file.view->reader.read(file.object, static_cast<uint64_t>(offset), into, request.caller());
  if (!got) return fail(got.error());
  request.mount().metrics.bytes_read.fetch_add(*got, std::memory_order_relaxed);
  return request.reply_data(into.first(*got));
}

Result<void> lseek(Request& request, const Node& file, fuse_ino_t, off_t offset, int whence, fuse_file_info*) {
  const auto from = static_cast<uint64_t>(offset);
  if (from >= file.object.attr.size) return fail(ENXIO);
  const auto found = whence == SEEK_DATA ? file.view->reader.next_data(file.object, from, request.caller())
                                         : next_hole(file, from, request.caller());
  if (!found) return fail(found.error());
  if (whence == SEEK_DATA && *found == file.object.attr.size) return fail(ENXIO);
  return request.reply_offset(*found);
}

Result<void> statfs(Request& request, const Node&, fuse_ino_t) { return fuse::statfs(request, FUSE_ROOT_ID); }

}  // namespace voldfs::fuse::in_snapshot
