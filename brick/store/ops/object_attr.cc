#include "brick/store/ops/object_attr.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdio>

#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/ops/directory_make.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/statx.h"

namespace voldfs::store {

namespace {

constexpr uint32_t kSetAll = wire::kSetMode | wire::kSetUid | wire::kSetGid | wire::kSetSize | wire::kSetAtime |
                             wire::kSetMtime | wire::kSetAtimeNow | wire::kSetMtimeNow | wire::kSetCtime |
                             wire::kKillPrivileges;

// The flags that mean the same on every brick, and leave it to the file system below how data is stored.
constexpr uint32_t kSafeFlags =
    FS_APPEND_FL | FS_IMMUTABLE_FL | FS_NOATIME_FL | FS_NODUMP_FL | FS_SYNC_FL | FS_DIRSYNC_FL | FS_TOPDIR_FL;

Result<void> set_size(const Object& object, const wire::SetattrBody& body, const Credentials& caller) {
  if (object.type() == wire::ObjectType::kDirectory) return fail(EISDIR);
  if (!object.is_file() || body.attr.size > LLONG_MAX) return fail(EINVAL);
  Credentials credentials = caller;
  credentials.plain = (body.valid & wire::kKillPrivileges) != 0;
  CallerScope scope(credentials);
  // Unlike ftruncate(2), truncate(2) leaves the times alone when the size stays: the caller has asked for no more.
  if (disk().truncate(object.fd(), static_cast<off_t>(body.attr.size)) < 0) return fail_errno();
  return {};
}

Result<void> set_owner(const Object& object, const wire::SetattrBody& body) {
  const uid_t uid = body.valid & wire::kSetUid ? body.attr.uid : static_cast<uid_t>(-1);
  const gid_t gid = body.valid & wire::kSetGid ? body.attr.gid : static_cast<gid_t>(-1);
  if (disk().fchownat(object.fd(), "", uid, gid) < 0) return fail_errno();
  return {};
}

Result<void> set_mode(const Object& object, uint32_t mode) {
  if (object.type() == wire::ObjectType::kSymlink) return fail(EOPNOTSUPP);
  if (disk().fchmod(object.fd(), mode & 07777) < 0) return fail_errno();
  return {};
}

Result<void> set_times(const Object& object, const wire::SetattrBody& body) {
  const auto times = wire::to_times(body.attr, body.valid);
  if (!times) return fail(times.error());
  if (disk().utimensat(object.fd(), "", times->data()) < 0) return fail_errno();
  return {};
}

// In the order in which a later one undoes nothing of an earlier: a new size and a new owner take suid and
// sgid away, and a size changes the times.
Result<void> apply_attr(const Object& object, const wire::SetattrBody& body, const Credentials& caller) {
  if (body.valid & ~kSetAll) return fail(EINVAL);
  if (body.valid & wire::kSetSize) {
    if (auto done = set_size(object, body, caller); !done) return done;
  }
  RootScope root;
  if (body.valid & wire::kSetOwners) {
    if (auto done = set_owner(object, body); !done) return done;
  }
  if (body.valid & wire::kSetMode) {
    if (auto done = set_mode(object, body.attr.mode); !done) return done;
  }
  if (body.valid & wire::kSetTimes) return set_times(object, body);
  return {};
}

// Carries out a change of an object; of a directory under its lock and counted, after it has happened: a
// client that hears of no end of it sends it again. A copy that has missed a change before this one has to hear of that
// first, but for the last `grown`.
template <class Apply>
Result<Counted> counted(Store& store, const Object& object, uint64_t change, Apply apply, bool times = false,
                        uint32_t grown = 0) {
  if (!object.directory()) return apply().map([] { return Counted(); });
  Directory& directory = *object.directory();
  EntriesGuard entries{{times ? object.directory() : nullptr}};  // or KeepTimes would put the old ones back
  auto lock = store.name_locks().object(directory.id());
  const wire::DirRecord record = directory.record();
  const bool counts = change == 0;
  if (counts && !(record.role & wire::kRoleHome)) return fail(EINVAL);
  if (!counts && change < record.change) return Counted();  // overtaken by a newer one
  if (!counts && change > record.change + 1 + grown) return fail(wire::kDirBehind);
  if (auto done = apply(); !done) return fail(done.error());
  auto updated = directory.update([&](wire::DirRecord& now) -> Result<void> {
    now.change = counts ? next_change(store, now) : std::max(now.change, change);
    if (times) now.times_change = static_cast<uint32_t>(now.change);
    return {};
  });
  if (!updated) return fail(updated.error());
  return Counted(*updated);
}

}  // namespace

Result<Counted> set_attr(Store& store, const Object& object, const wire::SetattrBody& body, const Credentials& caller) {
  return counted(
      store, object, body.change, [&] { return apply_attr(object, body, caller); }, (body.valid & wire::kSetTimes) != 0,
      body.grown);
}

Result<std::string> read_link(const Object& object) {
  if (object.type() != wire::ObjectType::kSymlink) return fail(EINVAL);
  std::string target(wire::kTextMax, '\0');
  const ssize_t size = ::readlinkat(object.fd(), "", target.data(), target.size());
  if (size < 0) return fail_errno();
  target.resize(static_cast<size_t>(size));
  return target;
}

Result<size_t> get_user_xattr(const Object& object, const std::string& name, std::span<std::byte> value) {
  if (is_internal_xattr(name)) return fail(ENODATA);
  const auto size = get_xattr(object.fd(), name.c_str(), value);
  // The mount's kernel reads the ACL to check a permission, and refuses the access at any other error (fs/fuse/acl.c).
  const bool has_no_acls = !size && size.error().code == EOPNOTSUPP && name.starts_with("system.posix_acl_");
  return has_no_acls ? fail(ENODATA) : size;
}

namespace {

// So that nobody else adds or removes an attribute between the look at it and the change. Of a directory counted() has
// it.
NameLocks::Guard lock_file(Store& store, const Object& object) {
  return object.directory() ? NameLocks::Guard{} : store.name_locks().object(object.id());
}

// Bytes that an object's attributes take, about.
size_t size_of_xattrs(int fd) {
  constexpr size_t kEntry = 16;  // of ext4, aside from name and value
  const auto names = list_xattrs(fd);
  size_t sum = 0;
  for (size_t at = 0; names && at < names->size();) {
    const std::string name(names->c_str() + at);
    sum += kEntry + name.size() + get_xattr(fd, name.c_str(), {}).value_or(0);
    at += name.size() + 1;
  }
  return sum;
}

// ext4 has one block for all of them. What a user fills it with must leave room for the mark of a rename to another
// brick, or there could be none any more: so a mark that says nothing lies there meanwhile.
Result<void> set_beside_mark(int fd, const std::string& name, std::span<const std::byte> value, int flags) {
  constexpr size_t kRoomy = 512;  // beside which there is room in the smallest block
  const auto had = get_xattr(fd, name.c_str(), {});
  const bool grows = !had || value.size() > *had;
  if (!grows || name.size() + value.size() + size_of_xattrs(fd) <= kRoomy)
    return set_xattr(fd, name.c_str(), value, flags);
  const auto nothing = encode_leaving({{}, {}, {}, std::string(wire::kNameMax, '-')});
  const auto held = set_xattr(fd, kXattrLeaving, nothing, XATTR_CREATE);
  if (!held && held.error().code != EEXIST) return held;
  const auto done = set_xattr(fd, name.c_str(), value, flags);
  if (held) static_cast<void>(remove_xattr(fd, kXattrLeaving));  // one that stays does no harm
  return done;
}

Result<bool> has_xattr(const Object& object, const std::string& name) {
  auto size = get_xattr(object.fd(), name.c_str(), {});
  if (size) return true;
  return size.error().code == ENODATA ? Result<bool>(false) : fail(size.error());
}

}  // namespace

Result<Counted> set_user_xattr(Store& store, const Object& object, const std::string& name,
                               std::span<const std::byte> value, const XattrChange& change,
                               const std::function<void()>& before) {
  if (is_internal_xattr(name)) return fail(EPERM);
  RootScope root;
  auto lock = lock_file(store, object);
  return counted(store, object, change.change, [&]() -> Result<void> {
    if (change.flags & XATTR_CREATE) {
      auto there = has_xattr(object, name);
      if (!there) return fail(there.error());
      if (*there) return fail(EEXIST);
      before();
    }
    if (auto done = set_beside_mark(object.fd(), name, value, change.flags); !done) return done;
    if (!change.clear_setgid) return {};
    auto attr = get_attr(object.fd());
    if (!attr) return fail(attr.error());
    return attr->mode & S_ISGID ? set_mode(object, attr->mode & ~static_cast<uint32_t>(S_ISGID)) : Result<void>();
  });
}

Result<Counted> remove_user_xattr(Store& store, const Object& object, const std::string& name, uint64_t change,
                                  const std::function<void()>& before) {
  if (is_internal_xattr(name)) return fail(EPERM);
  RootScope root;
  auto lock = lock_file(store, object);
  return counted(store, object, change, [&]() -> Result<void> {
    auto there = has_xattr(object, name);
    if (!there) return fail(there.error());
    if (*there) before();  // what is not there may be removed all the same: an ACL
    return remove_xattr(object.fd(), name.c_str());
  });
}

Result<std::string> list_user_xattrs(const Object& object, bool trusted) {
  auto all = list_xattrs(object.fd());
  if (!all) return all;
  std::string shown;
  for (size_t at = 0; at < all->size();) {
    const std::string_view name(all->c_str() + at);
    at += name.size() + 1;
    if (is_internal_xattr(name) || (!trusted && name.starts_with("trusted."))) continue;
    shown.append(name).push_back('\0');
  }
  return shown;
}

Result<uint32_t> get_flags(const Object& object) {
  if (!object.is_file() && !object.directory()) return fail(ENOTTY);
  int flags = 0;
  if (::ioctl(object.fd(), FS_IOC_GETFLAGS, &flags) < 0) return fail_errno();
  return static_cast<uint32_t>(flags);
}

Result<Counted> set_flags(Store& store, const Object& object, uint32_t flags, uint64_t change) {
  auto have = get_flags(object);
  if (!have) return fail(have.error());
  // A brick itself changes the directories that it has: what lies below comes and goes, and so does what it notes of
  // them.
  const uint32_t may_change = object.directory() ? kSafeFlags & ~(FS_APPEND_FL | FS_IMMUTABLE_FL) : kSafeFlags;
  if (flags & ~*have & ~may_change) return fail(EOPNOTSUPP);
  // A user who names exactly the flags that are wanted (chattr "=") does not mean those that tell how the disk keeps
  // the file.
  flags |= *have & ~may_change;
  RootScope root;
  return counted(store, object, change, [&]() -> Result<void> {
    if (disk().set_flags(object.fd(), static_cast<int>(flags)) < 0) return fail_errno();
    return {};
  });
}

}  // namespace voldfs::store
