#include "brick/store/entry/names_entry.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>

#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/attributes/kept_ctime.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/tables/naming_txns.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/message.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr int kParkedNamesMax = 1000;  // of one object with as many hard links that are parked at once
constexpr size_t kFileNameMax = 255;

// A named copy, as the stub says it that would lie in its place.
wire::EntryBody stub_entry(const wire::EntryBody& copy, const Id& home) {
  wire::EntryBody entry{};
  entry.kind = wire::EntryKind::kStub;
  entry.type = wire::ObjectType::kDirectory;
  entry.object.id = copy.object.id;
  entry.leaving = copy.leaving;
  entry.link = copy.link;  // of the mark
  if (entry.leaving) return entry;
  entry.link.state = wire::LinkState::kCommitted;
  entry.link.type = wire::ObjectType::kDirectory;
  entry.link.brick = home;
  entry.link.object = copy.object.id;
  return entry;
}

// Adoption writes attributes, and so moves the ctime. A client must not see the one from before.
Result<void> read_ctime_again(int dir, const char* name, wire::Attr& attr) {
  const auto now = get_attr_at(dir, name);
  if (!now) return fail(now.error());
  attr.ctime = now->ctime, attr.ctime_ns = now->ctime_ns;
  return {};
}

Result<wire::EntryBody> directory_entry(Store& store, const Directory& dir, const std::string& name,
                                        wire::EntryBody entry) {
  auto id = get_id_at(dir.fd(), name.c_str());
  if (!id && id.error().code != ENODATA) return fail(id.error());
  auto directory = id ? store.directories().find(*id) : Result<DirectoryPtr>(fail(wire::kDirAbsent));
  if (!directory) {
    directory = store.directories().take(dir.id(), dir.fd(), name);
    if (!directory) return fail(directory.error());
    label_directory(store, (*directory)->id());
    if (auto read = read_ctime_again(dir.fd(), name.c_str(), entry.attr); !read) return fail(read.error());
  }
  entry.object.id = (*directory)->id();
  entry.dir = (*directory)->record();
  if (entry.dir.role & wire::kRoleHome) return entry;
  auto home = read_named_copy_at(dir.fd(), name.c_str(), dir.id());
  if (!home) return fail(home.error());
  if (*home) return stub_entry(entry, **home);
  return entry.dir.role == wire::kRoleSkeleton ? Result<wire::EntryBody>(fail(ENOENT)) : entry;
}

// It was there before voldfs, and an administrator has protected it (chattr(1)).
Result<void> set_protected_id(int dir, const char* name, const Id& id) {
  const unique_fd fd(openat(dir, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return fail_errno();
  const auto flags = unprotect(fd.get());
  if (!flags) return fail(flags.error());
  const auto set = set_id(fd.get(), id, XATTR_CREATE);
  const auto protected_again = protect(fd.get(), *flags);
  return set ? protected_again : set;
}

Result<Id> adopt_file(Store& store, int dir, const char* name) {
  const CountedInode counted(&store.quotas(), dir, name);
  RootScope scope;
  const Id fresh = Id::random_adopted();
  auto set = set_id_at(dir, name, fresh, XATTR_CREATE);
  if (!set && set.error().code == EPERM) set = set_protected_id(dir, name, fresh);
  if (!set && set.error().code == EEXIST) return get_id_at(dir, name);  // met by another of its names at the same time
  if (!set) return fail(set.error());
  return fresh;
}

}  // namespace

Result<void> check_new_name(const Directory& dir, std::string_view name) {
  if (dir.is_own_name(name)) return fail(EPERM);
  return wire::check_name(name);
}

Result<void> check_known_name(const Directory& dir, std::string_view name) {
  if (dir.is_own_name(name)) return fail(ENOENT);
  return wire::check_name(name);
}

namespace {

Result<bool> speaks_of(const Result<size_t>& size, std::span<const std::byte> value, const Directory& dir,
                       const std::string& name) {
  if (!size && size.error().code == ENODATA) return false;
  if (!size) return fail(size.error());
  auto mark = decode_leaving(value.first(*size));
  if (!mark) return fail(mark.error());
  return mark->parent == dir.id() && mark->name == name;
}

}  // namespace

Result<void> drop_dead_mark(int object, const Directory& to, const std::string& name) {
  std::array<std::byte, kRecordMax> value;
  auto speaks = speaks_of(get_xattr(object, kXattrLeaving, value), value, to, name);
  if (!speaks) return fail(speaks.error());
  if (!*speaks) return {};
  RootScope scope;
  return remove_xattr(object, kXattrLeaving);
}

Result<void> drop_dead_mark(int dir, const std::string& entry, const Directory& to, const std::string& name) {
  std::array<std::byte, kRecordMax> value;
  auto speaks = speaks_of(get_xattr_at(dir, entry.c_str(), kXattrLeaving, value), value, to, name);
  if (!speaks) return fail(speaks.error());
  if (!*speaks) return {};
  RootScope scope;
  return remove_xattr_at(dir, entry.c_str(), kXattrLeaving);
}

Result<wire::EntryBody> read_entry(Store& store, const Directory& dir, const std::string& name, NameTraces* traces) {
  auto entry = read_name(store, dir, name, traces);
  if (!entry || entry->kind == wire::EntryKind::kStub || entry->type == wire::ObjectType::kDirectory) return entry;
  auto handle = store.handles().make_at(dir.fd(), name.c_str(), entry->object.id, entry->type);
  if (!handle) return fail(handle.error());
  entry->object.handle = *handle;
  return entry;
}

Result<wire::EntryBody> read_name(Store& store, const Directory& dir, const std::string& name, NameTraces* traces) {
  if (dir.is_own_name(name)) return fail(ENOENT);  // it would be adopted, and then be open to clients
  wire::EntryBody entry{};
  auto attr = get_attr_at(dir.fd(), name.c_str());
  if (!attr) return fail(attr.error());
  entry.kind = wire::EntryKind::kObject;
  entry.type = type_of_mode(attr->mode);
  entry.attr = *attr;
  auto kinds = xattr_kinds_at(dir.fd(), name.c_str());
  if (!kinds) return fail(kinds.error());
  note_xattrs(*kinds, entry.attr);
  if (traces) *traces = {true, kinds->leaving};
  auto leaving = kinds->leaving ? read_leaving_at(dir.fd(), name.c_str(), dir.id()) : std::optional<Leaving>();
  if (!leaving) return fail(leaving.error());
  if (*leaving) {
    entry.leaving = 1;
    entry.link.txn = (*leaving)->txn;
    entry.link.brick = (*leaving)->authority;
  }
  if (entry.type == wire::ObjectType::kDirectory) return directory_entry(store, dir, name, entry);
  if (kinds->link && looks_like_stub(*attr)) {
    auto link = read_link_at(dir.fd(), name.c_str());
    if (!link) return fail(link.error());
    if (*link) {
      entry.kind = wire::EntryKind::kStub;
      entry.type = (*link)->type;
      entry.attr = {};
      entry.object = {(*link)->object, (*link)->handle};
      if (!entry.leaving) entry.link = **link;
      return entry;
    }
  }
  auto id = get_id_at(dir.fd(), name.c_str());
  if (!id && id.error().code == ENODATA) {
    id = adopt_file(store, dir.fd(), name.c_str());
    label_entry(store, dir, name);
    if (auto read = read_ctime_again(dir.fd(), name.c_str(), entry.attr); !read) return fail(read.error());
  }
  if (!id) return fail(id.error());
  entry.object.id = *id;
  if (!entry.leaving) entry.link.txn = store.naming_txns().find(dir.id(), name, *id);
  return entry;
}

bool is_mere_copy(const wire::EntryBody& entry) {
  if (!is_object(entry) || !is_directory(entry)) return false;
  return !(entry.dir.role & wire::kRoleHome) || (entry.dir.role & wire::kRoleOffHash);
}

Result<void> check_entry(const wire::EntryBody& entry, const Id& expected) {
  if (entry.leaving) return fail(wire::kLeaving);
  if (!expected.is_none() && entry.object.id != expected) return fail(wire::kOtherId);
  return {};
}

std::string parked_name(const wire::EntryBody& entry, const Id& dir, const std::string& name) {
  if (entry.kind == wire::EntryKind::kObject && !entry.object.id.is_none()) return entry.object.id.hex();
  return (dir.hex() + '.' + name).substr(0, kFileNameMax);
}

std::string parked_link(const std::string& parked_name, int number) {
  if (number == 0) return parked_name;
  const std::string suffix = "~" + std::to_string(number);
  return parked_name.substr(0, kFileNameMax - suffix.size()) + suffix;
}

Result<void> park(Store& store, int dir, const std::string& name, const std::string& parked_name) {
  // It may be a directory's home, whose ctime users see.
  const unique_fd moved(::openat(dir, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (moved) keep_ctime(moved.get());
  return park(store.parked(), dir, name, parked_name);
}

Result<void> park(int parked, int dir, const std::string& name, const std::string& parked_name) {
  for (int i = 0; i < kParkedNamesMax; ++i) {
    const std::string target = parked_link(parked_name, i);
    if (disk().renameat2(dir, name.c_str(), parked, target.c_str(), RENAME_NOREPLACE) == 0) {
      spdlog::info("parked name={} as={}", name, target);
      return {};
    }
    if (errno != EEXIST) return fail_errno();
  }
  return fail(EEXIST);
}

}  // namespace voldfs::store
