#include "brick/server/ops/slot_recovery.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <vector>

#include "brick/server/ops/redo.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/tables/directories.h"
#include "brick/store/ops/directory_make.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/ops/names_rename.h"
#include "brick/store/entry/object.h"
#include "brick/store/ops/object_attr.h"
#include "brick/store/entry/object_open.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/store.h"
#include "brick/store/ops/txn_commit.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/op_info.h"

// What became of operations that a kill cut: the id at the name, or that it is no longer there, tells. Runs alone,
// before anyone is served, so that no locks are taken. An operation that happened gets what was left of it done, and
// its reply.
namespace voldfs::server {
namespace {

using wire::Op;

std::string first_name(const Intent& intent) {
  return {intent.name, std::min<size_t>(intent.name_size, sizeof intent.name)};
}
std::string second_name(const Intent& intent) {
  return {intent.name2, std::min<size_t>(intent.name2_size, sizeof intent.name2)};
}

Outcome happened(wire::ReplyBuilder& reply, const wire::EntryBody& entry) {
  reply.set_body(entry);
  return Outcome::kHappened;
}

Outcome unknown(const Intent& intent, Error error) {
  spdlog::error("slot_unsettled operation={} error={}", intent.op, error.code);
  return Outcome::kUnknown;
}

// A parent that is not here (any more) has no names here.
bool is_gone(Error error) { return error.code == wire::kDirAbsent || error.code == wire::kDirRemoved; }

// Takes away what a creation left that was cut before it had an id. The name was free when the intent was written, so
// that nobody else can have put it there.
Result<void> remove_unfinished(const store::Directory& dir, const std::string& name) {
  struct stat stat;
  if (fstatat(dir.fd(), name.c_str(), &stat, AT_SYMLINK_NOFOLLOW) != 0)
    return errno == ENOENT ? Result<void>() : fail_errno();
  if (S_ISREG(stat.st_mode) && stat.st_size != 0) return fail(EEXIST);
  if (store::disk().unlinkat(dir.fd(), name.c_str(), S_ISDIR(stat.st_mode) ? AT_REMOVEDIR : 0) != 0)
    return fail_errno();
  return {};
}

Outcome recover_creation(store::Store& store, uint64_t session, const Intent& intent, wire::ReplyBuilder& reply) {
  auto dir = store.directories().find(intent.dir);
  if (!dir) return is_gone(dir.error()) ? Outcome::kDidNot : unknown(intent, dir.error());
  const std::string name = first_name(intent);
  auto id = store::get_id_at((*dir)->fd(), name.c_str());
  if (!id && id.error().code == ENOENT) return Outcome::kDidNot;
  if (!id && id.error().code == ENODATA) {
    auto removed = remove_unfinished(**dir, name);
    return removed ? Outcome::kDidNot : unknown(intent, removed.error());
  }
  if (!id) return unknown(intent, id.error());
  if (*id != intent.object) return Outcome::kDidNot;
  auto entry = store::read_entry(store, **dir, name);
  if (!entry) return unknown(intent, entry.error());
  if (static_cast<Op>(intent.op) == Op::kCreate) {
    auto opened = store::open_file(store, session, entry->object, intent.flags & ~(O_CREAT | O_EXCL | O_TRUNC), 0, {});
    if (!opened) return unknown(intent, opened.error());
    entry->open = opened->number;
  }
  return happened(reply, *entry);
}

Outcome recover_tmpfile(store::Store& store, uint64_t session, const Intent& intent, wire::ReplyBuilder& reply) {
  auto fd = store.open_files().open_nameless(intent.object, O_RDWR);
  if (!fd && fd.error().code == wire::kStaleHandle) return Outcome::kDidNot;
  if (!fd) return unknown(intent, fd.error());
  wire::EntryBody entry{};
  auto attr = store::get_attr(fd->get());
  if (!attr) return unknown(intent, attr.error());
  entry.kind = wire::EntryKind::kObject;
  entry.type = wire::ObjectType::kFile;
  entry.attr = *attr;
  entry.attr.nlink = 0;
  auto handle = store.handles().make(fd->get(), intent.object, entry.type);
  if (!handle) return unknown(intent, handle.error());
  entry.object = {intent.object, *handle};
  auto open = store.open_files().insert(session, intent.object, std::move(*fd), static_cast<int>(intent.flags));
  if (!open) return unknown(intent, open.error());
  entry.open = (*open)->number;
  return happened(reply, entry);
}

// What the client is told of a name that is gone; mode and link count are from before (note_change()).
wire::EntryBody entry_of_removed(const Id& object, uint64_t mode, uint64_t nlink) {
  wire::EntryBody entry{};
  entry.kind = mode == 0 ? wire::EntryKind::kStub : wire::EntryKind::kObject;
  entry.type = store::type_of_mode(static_cast<uint32_t>(mode));
  entry.object.id = object;
  entry.attr.mode = static_cast<uint32_t>(mode);
  entry.attr.nlink = nlink > 0 ? static_cast<uint32_t>(nlink - 1) : 0;
  return entry;
}

Outcome recover_unlink(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  auto dir = store.directories().find(intent.dir);
  if (!dir && !is_gone(dir.error())) return unknown(intent, dir.error());
  if (dir) {
    auto entry = store::read_entry(store, **dir, first_name(intent));
    if (!entry && entry.error().code != ENOENT) return unknown(intent, entry.error());
    if (entry && entry->object.id == intent.object) return Outcome::kDidNot;
  }
  wire::EntryBody gone = entry_of_removed(intent.object, intent.offset, intent.size);
  gone.link.txn = intent.object2;
  return happened(reply, gone);
}

Outcome recover_rmdir(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  auto target = store.directories().find(intent.object);
  if (target) return Outcome::kDidNot;
  if (!is_gone(target.error())) return unknown(intent, target.error());
  auto forgotten = store.directories().forget(intent.object, true);
  if (!forgotten) return unknown(intent, forgotten.error());
  if (static_cast<wire::RemovePhase>(intent.flags) != wire::RemovePhase::kWhole) return Outcome::kHappened;
  wire::EntryBody gone{};  // so that its copy goes too
  gone.kind = wire::EntryKind::kObject;
  gone.type = wire::ObjectType::kDirectory;
  gone.object.id = gone.dir.id = intent.object;
  gone.dir.home = store.identity().ordinal;
  gone.dir.backup = static_cast<uint16_t>(intent.offset);
  return happened(reply, gone);
}

Outcome recover_rename(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  auto from = store.directories().find(intent.dir);
  auto to = store.directories().find(intent.dir2);
  if (!to) return is_gone(to.error()) ? Outcome::kDidNot : unknown(intent, to.error());
  auto moved = store::read_entry(store, **to, second_name(intent));
  if (!moved && moved.error().code != ENOENT) return unknown(intent, moved.error());
  if (!moved || moved->object.id != intent.object) return Outcome::kDidNot;
  wire::RenameReply answer{};
  answer.moved = *moved;
  const bool exchange = (intent.flags & RENAME_EXCHANGE) != 0;
  if (!intent.object2.is_none()) answer.replaced = entry_of_removed(intent.object2, intent.offset, intent.size);
  if (from) {
    auto left = store::read_entry(store, **from, first_name(intent));
    if (!left && left.error().code != ENOENT) return unknown(intent, left.error());
    if (left && left->object.id == intent.object) return Outcome::kDidNot;  // two names of one file
    if (exchange && left && left->object.id == intent.object2) {
      answer.replaced = *left;
      if (auto done = store::finish_rename(store, *from, *left, Id{}); !done) return unknown(intent, done.error());
    }
  }
  const bool replaced_directory = !exchange && S_ISDIR(static_cast<uint32_t>(intent.offset));
  auto done = store::finish_rename(store, *to, *moved, replaced_directory ? intent.object2 : Id{});
  if (!done) return unknown(intent, done.error());
  reply.set_body(answer);
  return Outcome::kHappened;
}

Outcome recover_link(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  auto dir = store.directories().find(intent.dir);
  if (!dir) return is_gone(dir.error()) ? Outcome::kDidNot : unknown(intent, dir.error());
  auto entry = store::read_entry(store, **dir, first_name(intent));
  if (!entry && entry.error().code == ENOENT) return Outcome::kDidNot;
  if (!entry) return unknown(intent, entry.error());
  if (entry->object.id != intent.object) return Outcome::kDidNot;
  if (store.open_files().is_nameless(intent.object)) {
    if (auto named = store.open_files().named(intent.object); !named) return unknown(intent, named.error());
    --entry->attr.nlink;
  }
  return happened(reply, *entry);
}

Outcome recover_stub(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  auto dir = store.directories().find(intent.dir);
  if (!dir) return is_gone(dir.error()) ? Outcome::kDidNot : unknown(intent, dir.error());
  auto entry = store::read_entry(store, **dir, first_name(intent));
  if (!entry && entry.error().code != ENOENT) return unknown(intent, entry.error());
  if (!entry || entry->kind != wire::EntryKind::kStub || entry->object.id != intent.object) return Outcome::kDidNot;
  return happened(reply, *entry);
}

Outcome recover_commit(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  auto txn = store::complete_commit(store, intent.object);
  const bool leaves_nothing = static_cast<Op>(intent.op) == Op::kTxnDecide;  // where it fails
  if (!txn && txn.error().code == wire::kTxnUnknown && leaves_nothing) return Outcome::kDidNot;
  if (!txn) return unknown(intent, txn.error());  // its record goes after the commit has been answered
  if (txn->record.state != wire::TxnState::kCommitted) return Outcome::kDidNot;
  reply.set_body(txn->record);
  reply.name = txn->old_name, reply.name2 = txn->new_name;
  return Outcome::kHappened;
}

// Whether the write's data is at `offset`.
bool is_there(int fd, const Intent& intent, uint64_t offset) {
  std::vector<std::byte> data(std::min<uint64_t>(intent.size, wire::kDataMax));
  const ssize_t size = ::pread(fd, data.data(), data.size(), static_cast<off_t>(offset));
  if (size < 0) spdlog::warn("slot_data_unreadable offset={} error={}", offset, int{errno});
  const uint64_t hash = XXH3_64bits(data.data(), data.size());
  return size == static_cast<ssize_t>(intent.size) && std::memcmp(intent.name, &hash, sizeof hash) == 0;
}

// Whether the `size` bytes that are there begin as the append's data does. An older brick has not noted that.
bool starts_alike(int fd, const Intent& intent, uint64_t size) {
  const std::string noted = first_name(intent);
  const std::string start = noted.substr(std::min(noted.size(), sizeof(uint64_t)), size);
  std::string found(start.size(), '\0');
  return ::pread(fd, found.data(), found.size(), static_cast<off_t>(intent.offset)) == std::ssize(found) &&
         found == start;
}

// An append: its hash tells whether it is there, for others' data is not to pass for the client's. What is shorter is
// answered as a short write, unless somebody may have appended without the brick.
Outcome recover_append(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  wire::ObjectRef object{intent.object, {}};
  if (intent.name2_size != sizeof object.handle) return Outcome::kUnknown;
  std::memcpy(&object.handle, intent.name2, sizeof object.handle);
  auto fd = store.handles().open(object, O_RDONLY);
  if (!fd) return unknown(intent, fd.error());
  auto attr = store::get_attr(fd->get());
  if (!attr) return unknown(intent, attr.error());
  if (attr->size <= intent.offset) return Outcome::kDidNot;
  const uint64_t grown = attr->size - intent.offset;
  const bool is_part = (intent.flags & kAppendsAlone) && grown < intent.size && starts_alike(fd->get(), intent, grown);
  if (intent.name_size != 0 && !is_part && !is_there(fd->get(), intent, intent.offset)) return unknown(intent, Error(EIO));
  wire::WriteReply answer{};
  answer.size = static_cast<uint32_t>(std::min(grown, intent.size));
  answer.offset = intent.offset;
  answer.attr = *attr;
  reply.set_body(answer);
  return Outcome::kHappened;
}

// Whether the file may still have what the write takes away. Then the write may have been cut before it ran.
bool keeps_privileges(int fd, const Intent& intent, const wire::Attr& attr) {
  if ((intent.flags & wire::kIoKillPrivileges) && (attr.mode & (S_ISUID | S_ISGID))) return true;
  return store::may_have_capability(fd);
}

// Unless all of its data is found, the write is repeated, and then meets whatever error was met here.
Outcome recover_positioned_write(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  wire::ObjectRef object{intent.object, {}};
  std::memcpy(&object.handle, intent.name2, sizeof object.handle);
  wire::WriteReply answer{};
  std::memcpy(&answer.offset, intent.name + sizeof(XXH64_hash_t), sizeof answer.offset);
  const auto fd = store.handles().open(object, O_RDONLY);
  if (!fd || !is_there(fd->get(), intent, answer.offset)) return Outcome::kDidNot;
  const timespec modified_now[] = {{0, UTIME_OMIT}, {0, UTIME_NOW}};  // the same data may have been there before
  if (store::disk().futimens(fd->get(), modified_now) != 0) return Outcome::kDidNot;
  const auto attr = store::get_attr(fd->get());
  if (!attr || keeps_privileges(fd->get(), intent, *attr)) return Outcome::kDidNot;
  answer.size = static_cast<uint32_t>(intent.size);
  answer.attr = *attr;
  reply.set_body(answer);
  return Outcome::kHappened;
}

// A change of the directory may not have been counted; once more does no harm. `change`: the request's, 0 at home.
Result<wire::DirRecord> count_change(store::Store& store, store::Directory& dir, uint64_t change) {
  return dir.update([&](wire::DirRecord& record) -> Result<void> {
    const bool is_home = record.role & wire::kRoleHome;
    record.change = change == 0 && is_home ? store::next_change(store, record) : std::max(record.change, change);
    return {};
  });
}

// A directory's home counts a change after it has made it. Killed in between, it would differ from copies that have the
// same count, for ever if the client has died too.
Outcome recover_by_redo(store::Store& store, uint64_t session, const Intent& intent, wire::ReplyBuilder& reply) {
  if (redo(store, session, intent, reply)) return Outcome::kHappened;
  const auto dir = store.directories().find(intent.object);
  const auto counted = dir ? count_change(store, **dir, 0) : fail(dir.error());
  return counted || is_gone(counted.error()) ? Outcome::kDidNot : unknown(intent, counted.error());
}

// An attribute that was to be added (and was not there) or to be taken away (and was).
Outcome recover_xattr(store::Store& store, const Intent& intent, wire::ReplyBuilder& reply) {
  wire::ObjectRef ref{intent.object, {}};
  if (intent.name2_size != sizeof ref.handle) return Outcome::kUnknown;
  std::memcpy(&ref.handle, intent.name2, sizeof ref.handle);
  auto object = store::find_object(store, 0, ref, 0, O_RDONLY);
  if (!object) return unknown(intent, object.error());
  auto size = store::get_user_xattr(*object, first_name(intent), {});
  if (!size && size.error().code != ENODATA) return unknown(intent, size.error());
  if (size.has_value() != (static_cast<Op>(intent.op) == Op::kSetxattr)) return Outcome::kDidNot;
  if (object->directory()) {
    if (auto counted = count_change(store, *object->directory(), intent.offset); !counted)
      return unknown(intent, counted.error());
  }
  auto entry = store::entry_of(store, *object);
  return entry ? happened(reply, *entry) : unknown(intent, entry.error());
}

}  // namespace

Outcome recover_intent(store::Store& store, uint64_t session_id, const Intent& intent, wire::ReplyBuilder& reply) {
  store::RootScope scope;
  switch (wire::info_of(static_cast<Op>(intent.op)).repeat) {
    case wire::Repeat::kCreation: return recover_creation(store, session_id, intent, reply);
    case wire::Repeat::kTmpfile: return recover_tmpfile(store, session_id, intent, reply);
    case wire::Repeat::kUnlink: return recover_unlink(store, intent, reply);
    case wire::Repeat::kRmdir: return recover_rmdir(store, intent, reply);
    case wire::Repeat::kRename: return recover_rename(store, intent, reply);
    case wire::Repeat::kLink: return recover_link(store, intent, reply);
    case wire::Repeat::kAppend:
      return intent.offset == kPositionedWrite ? recover_positioned_write(store, intent, reply)
                                               : recover_append(store, intent, reply);
    case wire::Repeat::kRedo: return recover_by_redo(store, session_id, intent, reply);
    case wire::Repeat::kXattr: return recover_xattr(store, intent, reply);
    case wire::Repeat::kCommit: return recover_commit(store, intent, reply);
    case wire::Repeat::kStub: return recover_stub(store, intent, reply);
    // Repeated, they do what is left to be done; but what they count is counted now.
    case wire::Repeat::kResume: return Outcome::kDidNot;
    case wire::Repeat::kAgain:
    case wire::Repeat::kOrAbandon:
    case wire::Repeat::kOnce: break;
  }
  return Outcome::kUnknown;
}

}  // namespace voldfs::server
