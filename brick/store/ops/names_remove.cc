#include "brick/store/ops/names_remove.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "brick/base/disk/disk_health.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/keep_times.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/named_copy.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/entry/txn_log.h"
#include "brick/store/ops/adoption.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/naming_txns.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/replaced_files.h"
#include "brick/store/tables/settled_txns.h"
#include "brick/store/tables/store.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr uint64_t kLargeFile = 64 << 20;  // bytes; less is freed in a millisecond

bool is_file(const wire::EntryBody& entry) {
  return entry.kind == wire::EntryKind::kObject && entry.type == wire::ObjectType::kFile;
}

// Whether the object has to outlive its last name.
bool is_in_use(Store& store, const wire::EntryBody& entry) {
  if (!is_object(entry) || !store.open_files().is_open(entry.object.id)) return false;
  return is_file(entry) || store.replaced_files().has(entry.object.id);
}

}  // namespace

Result<uint32_t> count_links(int dir, const std::string& name) {
  struct stat stat;
  if (fstatat(dir, name.c_str(), &stat, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  return static_cast<uint32_t>(stat.st_nlink);
}

Result<void> drop_name(Store& store, int dir, const std::string& name, const wire::EntryBody& entry,
                       wire::Attr* attr_after) {
  uint32_t links = 0;
  if (entry.kind == wire::EntryKind::kObject) {
    auto counted = count_links(dir, name);
    if (!counted) return fail(counted.error());
    links = *counted;
  }
  unique_fd object;  // of what has other names: the only way to see it afterwards
  if (links > 1 && attr_after) {
    object.reset(openat(dir, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    if (!object) return fail_errno();
  }
  if (links <= 1 && is_in_use(store, entry)) {
    if (auto kept = store.open_files().keep(dir, name.c_str(), entry.object.id); !kept) return kept;
  } else if (unlink_counted(&store.quotas(), dir, name.c_str()) != 0) {
    if (errno != EISDIR || entry.kind != wire::EntryKind::kStub) return fail_errno();
    // A named copy, which is no name in .voldfs/parked. Without the caller's rights, as the copy itself.
    RootScope scope;
    if (auto parked = park(store, dir, name, entry.object.id.hex()); !parked) return parked;
  }
  if (!attr_after) return {};
  *attr_after = entry.attr;
  attr_after->nlink = 0;
  if (!object) return {};
  auto attr = get_attr(object.get());
  if (!attr) return fail(attr.error());
  *attr_after = *attr;
  if (store.open_files().is_nameless(entry.object.id) && attr_after->nlink > 0) --attr_after->nlink;
  return {};
}

unique_fd hold_large(int dir, const std::string& name, const wire::EntryBody& entry) {
  if (!is_file(entry) || entry.attr.size < kLargeFile) return {};
  return unique_fd(openat(dir, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
}

Result<void> keep_replaced(Store& store, int dir, const std::string& name, const wire::EntryBody& entry) {
  if (!is_in_use(store, entry)) return {};
  auto links = count_links(dir, name);
  if (!links) return fail(links.error());
  if (*links > 1) return {};
  // A further link before the other file takes the name's: there is no instant without either.
  unique_fd fd(openat(dir, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return fail_errno();
  auto kept = store.open_files().keep_new(fd.get(), entry.object.id);
  const bool no_room = !kept && kept.error().code == ENOSPC;  // the name goes all the same, as by OpenFiles::keep()
  return no_room && !disk().keeps_removed() ? Result<void>() : kept;
}

namespace {

// Whether another transaction than the request's has given the file this name since.
bool is_named_anew(const Id& named_by, const wire::UnlinkBody& body) {
  return !named_by.is_none() && named_by != body.txn;
}

// A file that had the name here and has made way for another: it waits in .voldfs/parked, and says which name that was.
Result<wire::EntryBody> drop_parked(Store& store, const std::string& name,
                                    const wire::UnlinkBody& body, unique_fd& large) {
  const std::string parked = body.expected.hex();
  auto object_lock = store.name_locks().object(body.expected);
  auto id = get_id_at(store.parked(), parked.c_str());
  if (!id && is_disk_error(id.error())) return fail(id.error());
  if (!id || *id != body.expected) return fail(ENOENT);
  auto had = read_name_mark_at(store.parked(), parked.c_str());
  if (!had) return fail(had.error());
  const bool is_its = *had && (*had)->parent == body.dir.id && (*had)->name == name;
  if (!is_its || is_named_anew(store.naming_txns().find(body.dir.id, name, *id), body)) return fail(ENOENT);
  auto attr = get_attr_at(store.parked(), parked.c_str());
  if (!attr) return fail(attr.error());
  wire::EntryBody entry{};
  entry.kind = wire::EntryKind::kObject;
  entry.type = type_of_mode(attr->mode);
  entry.object.id = *id;
  entry.attr = *attr;
  RootScope scope;
  large = hold_large(store.parked(), parked, entry);
  if (auto dropped = drop_name(store, store.parked(), parked, entry, &entry.attr); !dropped)
    return fail(dropped.error());
  return entry;
}

}  // namespace

Result<wire::EntryBody> unlink_parked(Store& store, const std::string& name, const wire::UnlinkBody& body) {
  unique_fd large;
  return drop_parked(store, name, body, large);
}

Result<wire::EntryBody> unlink_name(Store& store, const DirectoryPtr& dir, const std::string& name,
                                    const wire::UnlinkBody& body, const ChangeNote& note, wire::EntryBody& met) {
  if (auto named = check_known_name(*dir, name); !named) return fail(named.error());
  unique_fd large;
  EntriesGuard entries{{dir}};  // or KeepTimes would put the old ones back
  auto lock = store.name_locks().name(dir->id(), name);
  auto entry = body.replaced_at != 0 ? read_entry(store, *dir, name) : read_name(store, *dir, name);
  // Also where there is nothing to take away: a step of the transaction that would make it may be under way still.
  if (!entry && entry.error().code == ENOENT) store.settled_txns().add(body.txn, body.expected);
  const bool is_off_hash = body.flags & wire::kUnlinkOffHash;
  if (is_off_hash && (entry ? entry->object.id != body.expected : entry.error().code == ENOENT)) {
    auto dropped = drop_parked(store, name, body, large);
    if (dropped || dropped.error().code != ENOENT) return dropped;
  }
  if (!entry) return entry;
  met = *entry;
  if (auto checked = check_entry(*entry, body.expected); !checked) return fail(checked.error());
  const bool stub = entry->kind == wire::EntryKind::kStub;
  if (stub && !(body.flags & wire::kUnlinkStub)) return fail(wire::kStub);
  if (stub && is_unsettled(store, *entry)) return fail(EBUSY);
  if (!stub && entry->type == wire::ObjectType::kDirectory) return fail(EISDIR);
  if (!stub && is_off_hash && is_named_anew(entry->link.txn, body)) return fail(wire::kTxnUnknown);
  large = hold_large(dir->fd(), name, *entry);
  auto object_lock = store.name_locks().object(entry->object.id);
  const NameKey key(dir->id(), name);
  if (!stub && body.replaced_at != 0) {
    const auto authority = static_cast<uint16_t>(body.replaced_at), successor = static_cast<uint16_t>(body.replaced_at >> 16);
    if (auto kept = store.replaced_files().keep({entry->object, key.hash, authority, successor}); !kept)
      return fail(kept.error());
  }
  const bool counts = stub && entry->type == wire::ObjectType::kDirectory;
  note.begin({.object = entry->object.id,
              .object2 = entry->link.txn,
              .mode = entry->attr.mode,
              .nlink = entry->attr.nlink,
              .counts = counts});
  if (auto dropped = drop_name(store, dir->fd(), name, *entry, &entry->attr); !dropped) return fail(dropped.error());
  if (counts) {
    if (auto counted = dir->count_subdirectory(-1); !counted) return fail(counted.error());
  }
  if (stub) note_stub_removed(store, *dir, name, *entry);
  if (stub && (body.flags & wire::kUnlinkLinked)) store.barriers().stub_left(key, entry->link);
  if (!stub) store.barriers().file_unlinked(key, entry->object.id, entry->attr.nlink + 1);
  if (!is_off_hash) store.barriers().name_removed(key);
  store.settled_txns().add(body.txn, entry->object.id);
  note.done_with(*entry);
  return entry;
}

Result<void> park_name(Store& store, const DirectoryPtr& dir, const std::string& name, const wire::UnlinkBody& body,
                       const ChangeNote& note, wire::EntryBody& met) {
  if (auto named = check_known_name(*dir, name); !named) return fail(named.error());
  EntriesGuard entries{{dir, true}};
  auto lock = store.name_locks().name(dir->id(), name);
  auto entry = read_entry(store, *dir, name);
  const bool is_led_to = body.flags & wire::kParkLedTo;
  if (is_led_to) {  // once: for a request that comes late, the file may have this name again
    if (store.settled_txns().contains(body.txn, body.expected)) return fail(ENOENT);
    const bool has_left = entry ? entry->object.id != body.expected : entry.error().code == ENOENT;
    if (has_left) store.settled_txns().add(body.txn, body.expected);
  }
  if (!entry) return fail(entry.error());
  met = *entry;
  if (auto checked = check_entry(*entry, body.expected); !checked) return checked;
  const bool is_file = entry->kind == wire::EntryKind::kObject && entry->type != wire::ObjectType::kDirectory;
  if (is_file && !is_led_to && is_named_anew(entry->link.txn, body)) return fail(wire::kOtherId);
  auto object_lock = store.name_locks().object(entry->object.id);
  const auto links = count_links(dir->fd(), name);
  if (!links) return fail(links.error());
  const uint32_t kept = is_file && store.open_files().is_nameless(entry->object.id) ? 1 : 0;
  // A link that was there before voldfs is a user's.
  const bool is_one_too_many = is_file && !is_led_to && !entry->object.id.is_adopted() && *links > 1 + kept;
  RootScope scope;
  KeepTimes times(dir->fd());
  const bool leads_to_directory = entry->kind == wire::EntryKind::kStub && entry->type == wire::ObjectType::kDirectory;
  note.begin({.object = entry->object.id, .counts = leads_to_directory});
  if (is_file && !is_one_too_many && !is_led_to) {
    const Leaving had{dir->id(), {}, {}, name};  // drop_parked()
    if (auto set = set_xattr_at(dir->fd(), name.c_str(), kXattrName, encode_leaving(had)); !set) return set;
    label_orphan(store, dir->fd(), name);
  }
  const bool drops_stub = (body.flags & wire::kParkDropsStub) && !is_object(*entry) && !leads_to_directory;
  if (is_one_too_many || drops_stub) {
    if (disk().unlinkat(dir->fd(), name.c_str(), 0) != 0) return fail_errno();
  } else if (auto parked = park(store, dir->fd(), name, parked_name(*entry, dir->id(), name)); !parked) {
    return parked;
  }
  if (is_led_to) store.settled_txns().add(body.txn, body.expected);
  if (auto counted = leads_to_directory ? dir->count_subdirectory(-1) : Result<void>(); !counted) return counted;
  note.done();
  return {};
}

}  // namespace voldfs::store
