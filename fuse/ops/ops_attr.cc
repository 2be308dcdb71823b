#include "brick/wire/statx.h"
#include "dht/files/open_file.h"
#include "fuse/ops/file_handles.h"
#include "fuse/ops/operations.h"
#include "fuse/ops/permissions.h"
#include "fuse/open/pinned_attr.h"

// Attributes: stat, statx with birth time, chmod, chown, truncate, utimens; a symlink's target.
namespace voldfs::fuse {
namespace {

struct Field {
  int fuse;       // FUSE_SET_ATTR_*
  uint32_t wire;  // wire::kSet*
};
constexpr Field kFields[] = {
    {FUSE_SET_ATTR_MODE, wire::kSetMode},
    {FUSE_SET_ATTR_UID, wire::kSetUid},
    {FUSE_SET_ATTR_GID, wire::kSetGid},
    {FUSE_SET_ATTR_SIZE, wire::kSetSize},
    {FUSE_SET_ATTR_ATIME, wire::kSetAtime},
    {FUSE_SET_ATTR_MTIME, wire::kSetMtime},
    {FUSE_SET_ATTR_ATIME_NOW, wire::kSetAtimeNow},
    {FUSE_SET_ATTR_MTIME_NOW, wire::kSetMtimeNow},
    {FUSE_SET_ATTR_CTIME, wire::kSetCtime},
    {protocol::kSetattrKillPrivileges, wire::kKillPrivileges},
};

uint32_t wire_valid(int valid) {
  uint32_t out = 0;
  for (const Field& field : kFields)
    if (valid & field.fuse) out |= field.wire;
  // The kernel names a time and "now" together.
  if (out & wire::kSetAtimeNow) out &= ~wire::kSetAtime;
  if (out & wire::kSetMtimeNow) out &= ~wire::kSetMtime;
  return out;
}

wire::Attr wire_attr(const struct stat& in) {
  wire::Attr out{};
  out.mode = in.st_mode;
  out.uid = in.st_uid;
  out.gid = in.st_gid;
  out.size = static_cast<uint64_t>(in.st_size);
  out.atime = in.st_atim.tv_sec, out.atime_ns = static_cast<uint32_t>(in.st_atim.tv_nsec);
  out.mtime = in.st_mtim.tv_sec, out.mtime_ns = static_cast<uint32_t>(in.st_mtim.tv_nsec);
  out.ctime = in.st_ctim.tv_sec, out.ctime_ns = static_cast<uint32_t>(in.st_ctim.tv_nsec);
  return out;
}

Result<dht::Entry> attributes(const Mount& mount, const dht::NodePtr& node, const dht::OpenFilePtr& file,
                              const dht::Caller& caller) {
  if (auto known = stat_pinned(*mount.volume, mount.backings.get(), node)) return std::move(*known);
  return file ? mount.volume->getattr(node, file, caller) : getattr_without_path(*mount.volume, node, caller);
}

// What a chown(2) does to set-id bits (fs/attr.c, setattr_should_drop_sgid) where FUSE says nothing of it and the brick
// does not come to the same by itself: it does not know the caller's groups, and changes owners with the rights of
// root. A change of nothing (fs/fuse/dir.c drops the flags that are not sent) is a chown of neither owner nor group; or
// the set-id bits are to go before another's write, which takes them away itself.
Result<void> as_chown(Request& request, const dht::NodePtr& node, wire::Attr& attr, uint32_t& valid) {
  const bool of_nothing = valid == 0;
  if (!of_nothing && !(valid & wire::kSetOwners)) return {};
  if (of_nothing) attr.uid = attr.gid = UINT32_MAX, valid = wire::kSetOwners;  // chown(2)'s own "leave it"
  const dht::Caller caller = request.caller();
  if (caller.uid == 0 || node->is_directory()) return {};
  const auto now = request.volume().getattr(node, nullptr, caller);
  if (!now) return fail(now.error());
  if (of_nothing && caller.uid != now->attr.uid) valid = 0;
  const uint32_t mode = now->attr.mode;
  const bool is_for_members = (mode & S_ISGID) && !(mode & S_IXGRP);
  if (valid == 0 || !is_for_members || is_in_group(request, now->attr.gid)) return {};
  attr.mode = mode & ~static_cast<uint32_t>(S_ISUID | S_ISGID);
  valid |= wire::kSetMode;
  return {};
}

// Answers a truncation that may be the kernel's own (failed_write.h), unless it cuts nothing off. The kernel ignores
// the error, and an application repeats its ftruncate(2) after EINTR. Returns nothing if the truncation is to be made.
std::optional<Result<void>> spare_others_data(Request& request, const dht::NodePtr& node, FileHandle& handle,
                                              uint64_t size) {
  if (!handle.failed_write.may_cause(request.caller().pid, size, handle.file->attr_at_open().size)) return std::nullopt;
  auto now = request.volume().getattr(node, handle.file, request.caller());
  if (!now) return fail(now.error());
  if (now->attr.size > size) return fail(EINTR);
  if (now->attr.size < size) return std::nullopt;
  now->attr_grants.clear();  // the kernel would keep a setattr's answer beyond a recall
  return request.reply_attr(*now);
}

}  // namespace

Result<void> getattr(Request& request, fuse_ino_t ino, fuse_file_info* info) {
  const dht::NodePtr node = request.node(ino);
  const int64_t asked_ms = boottime_ms();
  auto found = attributes(request.mount(), node, open_file(info), request.caller());
  if (!found) return fail(found.error());
  // The kernel asks at each read (the only one to ask with an open file) while it may not keep attributes. Who looks at
  // the time asks without one, and is told the truth.
  if (const FileHandle* handle = file_handle(info); handle && handle->reads_pages) {
    if (const auto done = request.mount().caches->drop_old_pages(handle->file, *found, asked_ms, request.caller());
        !done)
      return done;
  } else {
    request.mount().caches->drop_if_longer(*found, request.caller());
  }
  return request.reply_attr(*found);
}

Result<void> setattr(Request& request, fuse_ino_t ino, struct stat* attr, int valid, fuse_file_info* info) {
  const dht::NodePtr node = request.node_to_change(ino);
  if (FileHandle* handle = file_handle(info); handle && (valid & FUSE_SET_ATTR_SIZE))
    if (auto spared = spare_others_data(request, node, *handle, static_cast<uint64_t>(attr->st_size))) return *spared;
  if (valid & FUSE_SET_ATTR_SIZE) will_change(*node, 0);  // the kernel cuts its own pages
  wire::Attr wanted = wire_attr(*attr);
  uint32_t fields = wire_valid(valid);
  if (auto known = as_chown(request, node, wanted, fields); !known) return known;
  auto touched = touch_pinned(request.volume(), request.mount().backings.get(), node, wanted, fields);
  const auto changed =
      touched ? std::move(*touched) : request.volume().setattr(node, open_file(info), wanted, fields, request.caller());
  if (!changed) return fail(changed.error());
  // During a truncation the kernel writes no page back, so none could be dropped.
  if (!(valid & FUSE_SET_ATTR_SIZE)) request.mount().caches->drop_if_longer(*changed, request.caller());
  note_setattr_reply(*changed);
  return request.reply_attr(*changed);
}

Result<void> readlink(Request& request, fuse_ino_t ino) {
  const auto target = request.volume().readlink(request.node(ino), request.caller());
  if (!target) return fail(target.error());
  return request.reply_readlink(*target);
}

Result<dht::Entry> statx(Mount& mount, const protocol::InHeader& header, const protocol::StatxIn& in,
                         const std::atomic<bool>& interrupted) {
  dht::Caller caller;
  caller.uid = header.uid, caller.gid = header.gid, caller.pid = header.pid;
  caller.interrupted = &interrupted, caller.only_if_killed = true;
  if (const auto of_snapshot = mount.snapshots->nodes.find(header.nodeid))
    return mount.snapshots->attributes(*of_snapshot, caller).map([](const wire::Attr& attr) {
      dht::Entry entry;
      entry.attr = attr;
      return entry;
    });
  const dht::NodePtr node = mount.node(header.nodeid);
  dht::OpenFilePtr file;
  if ((in.getattr_flags & protocol::kGetattrHandle) && !node->is_directory())
    file = reinterpret_cast<FileHandle*>(in.handle)->file;
  auto found = attributes(mount, node, file, caller);
  if (found) mount.caches->drop_if_longer(*found, caller);
  return found;
}

protocol::StatxOut to_statx(uint64_t inode, const wire::Attr& attr, double valid_s) {
  protocol::StatxOut out{};
  out.attr_valid = static_cast<uint64_t>(valid_s);
  out.attr_valid_nsec = static_cast<uint32_t>((valid_s - static_cast<double>(out.attr_valid)) * 1e9);
  out.stat.mask = STATX_BASIC_STATS | (attr.btime || attr.btime_ns ? STATX_BTIME : 0);
  out.stat.blksize = attr.blksize;
  out.stat.nlink = attr.nlink;
  out.stat.uid = attr.uid, out.stat.gid = attr.gid;
  out.stat.mode = static_cast<uint16_t>(attr.mode);
  out.stat.ino = inode;
  out.stat.size = attr.size, out.stat.blocks = attr.blocks;
  out.stat.atime = {attr.atime, attr.atime_ns, 0};
  out.stat.btime = {attr.btime, attr.btime_ns, 0};
  out.stat.ctime = {attr.ctime, attr.ctime_ns, 0};
  out.stat.mtime = {attr.mtime, attr.mtime_ns, 0};
  out.stat.rdev_major = static_cast<uint32_t>(attr.rdev >> 32), out.stat.rdev_minor = static_cast<uint32_t>(attr.rdev);
  return out;
}

}  // namespace voldfs::fuse
