#include "brick/store/ops/file_move.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "brick/base/disk/disk_health.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/attributes/keep_times.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/object.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/ops/names_create.h"
#include "brick/store/ops/names_remove.h"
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

constexpr int kParkedLinksMax = 8;  // that are looked for: of as many names of a file that are changed at the same time

// Where a file lies that is to be settled: under its old name, or parked.
struct Source {
  DirectoryPtr dir;  // null: parked
  int fd = -1;
  std::string name;
  bool was_name = false;  // it carries the transaction's mark: with it the old name goes, a change that a user has made
};

Result<Source> find_source(Store& store, const wire::SettleBody& body, const DirectoryPtr& from,
                           const std::string& old_name) {
  if (from && !old_name.empty()) {
    auto id = get_id_at(from->fd(), old_name.c_str());
    if (!id && is_disk_error(id.error())) return fail(id.error());
    if (id && *id == body.object.id) {
      auto mark = read_leaving_at(from->fd(), old_name.c_str(), from->id());
      if (!mark) return fail(mark.error());
      return Source{from, from->fd(), old_name, *mark && (*mark)->txn == body.txn};
    }
  }
  for (int i = 0; i < kParkedLinksMax; ++i) {  // several links of it may wait there
    const std::string parked = parked_link(body.object.id.hex(), i);
    auto id = get_id_at(store.parked(), parked.c_str());
    if (!id && is_disk_error(id.error())) return fail(id.error());
    if (id && *id == body.object.id) return Source{nullptr, store.parked(), parked, false};
  }
  return fail(ENOENT);
}

// The host went down, and the file has lost the name that it is to leave, or the one that it is asked for by: it keeps
// what it has, and gets a further link.
Result<Source> link_lost(Store& store, const wire::ObjectRef& ref) {
  auto object = find_object(store, 0, ref, 0, O_RDONLY);
  if (!object) return fail(object.error());
  if (object->type() == wire::ObjectType::kDirectory) return fail(EISDIR);
  RootScope scope;
  const std::string parked = ref.id.hex();
  if (disk().linkat(object->fd(), "", store.parked(), parked.c_str(), AT_EMPTY_PATH) != 0) return fail_errno();
  return Source{nullptr, store.parked(), parked, false};
}

bool may_link_again(Store& store, const wire::SettleBody& body, const std::string& name) {
  if (!body.txn.is_none()) return store.unclean();
  if (!body.from_dir.is_none()) return false;  // it was to be set aside, and has been removed
  if (store.unclean()) return true;
  const auto replaced = store.replaced_files().under(NameKey(body.to_dir, name).hash);
  return std::ranges::count(replaced, body.object.id, &wire::ObjectRef::id) != 0;
}

// The mark of the old name goes from an object that has left it. Another one may be of a further link's name, and live.
Result<void> drop_mark_of(const Id& txn, int dir, const std::string& name) {
  auto value = read_xattr_at(dir, name.c_str(), kXattrLeaving);
  if (!value && value.error().code == ENODATA) return {};
  if (!value) return fail(value.error());
  auto mark = decode_leaving(*value);
  if (!mark) return fail(mark.error());
  return mark->txn == txn ? remove_xattr_at(dir, name.c_str(), kXattrLeaving) : Result<void>();
}

// Whether what lies at the new place may go: the stub that led to the file, or what it replaced. What a transaction
// has put there is for the client to take away, for that may be a link which is not committed yet.
bool may_be_replaced(const wire::EntryBody& there, const wire::SettleBody& body) {
  if (there.kind == wire::EntryKind::kStub)
    return there.object.id == body.object.id || (body.txn.is_none() && !there.leaving && there.object.id == body.replaced);
  return !body.replaced.is_none() && there.link.txn.is_none() && there.object.id == body.replaced &&
         there.type != wire::ObjectType::kDirectory;
}

// A link of the same file lies at the new place: of a name that was removed and is not cleaned up, or is being made.
bool is_anothers_link(const wire::EntryBody& there, const wire::SettleBody& body) {
  return !there.link.txn.is_none() && there.link.txn != body.txn;
}

Result<void> move_into_place(Store& store, const Id& id, const Source& source, const DirectoryPtr& to,
                             const std::string& new_name, const Result<wire::EntryBody>& there) {
  if (there) {
    if (auto kept = keep_replaced(store, to->fd(), new_name, *there); !kept) return kept;
  }
  if (!source.was_name) {  // its mark speaks of the old name
    if (auto dropped = drop_dead_mark(source.fd, source.name, *to, new_name); !dropped) return dropped;
  }
  if (rename_counted(store.quotas(), source.fd, source.name.c_str(), to->fd(), new_name.c_str(), 0) != 0)
    return fail_errno();
  return store.open_files().is_nameless(id) ? store.open_files().named(id) : Result<void>();
}

// What ext4 does of itself where a rename(2) replaces a file (auto_da_alloc in ext4(5)), so that a power failure does
// not leave an empty one instead of either. Here nothing is replaced: the other file was another brick's, or has gone
// before.
void begin_to_write(Store& store, const wire::ObjectRef& ref) {
  const auto file = find_object(store, 0, ref, 0, O_RDONLY);
  if (file && file->is_file())  // This only starts the writes. The sync that follows meets any error.
    std::ignore = disk().sync_file_range(file->fd(), 0, 0, SYNC_FILE_RANGE_WRITE);
}

}  // namespace

Result<wire::EntryBody> move_file(Store& store, const wire::SettleBody& body, const std::string& old_name,
                                  const std::string& new_name, wire::EntryBody& met) {
  auto to = store.directories().find_in_tree(body.to_dir);
  if (!to) return fail(to.error());
  // A full disk may have kept this copy from joining the directory's set. The client then has it join first.
  if (!body.txn.is_none() && !may_have_names((*to)->record())) return fail(wire::kDirAbsent);
  DirectoryPtr from;
  if (!body.from_dir.is_none()) {
    auto found = store.directories().find(body.from_dir);
    if (found) from = *found;
    else if (found.error().code != wire::kDirAbsent && found.error().code != wire::kDirRemoved)
      return fail(found.error());
  }
  if (auto named = check_new_name(**to, new_name); !named) return fail(named.error());
  if (from && !old_name.empty()) {
    if (auto named = check_known_name(*from, old_name); !named) return fail(named.error());
  }
  if (!body.replaced.is_none()) begin_to_write(store, body.object);  // may wait for the disk: before the locks
  unique_fd large;
  EntriesGuard entries{{*to, true}, {from, true}};
  auto lock = store.name_locks().names(from ? from->id() : Id{}, old_name, (*to)->id(), new_name);
  NameTraces traces;
  auto there = read_entry(store, **to, new_name, &traces);
  if (!there && there.error().code != ENOENT) return there;
  const bool is_in_the_way = there ? is_mere_copy(*there) : traces.exists;
  if (is_in_the_way) {  // a directory that is no name here, which a former path of it has left
    const KeepTimes times((*to)->fd());
    if (auto free = vacate(store, **to, new_name, met); !free) return fail(free.error());
    there = fail(ENOENT);
  }
  auto objects = store.name_locks().objects(body.object.id, there ? there->object.id : Id{});
  auto source = find_source(store, body, from, old_name);
  const bool settled = there && there->kind == wire::EntryKind::kObject && there->object.id == body.object.id;
  if (!source && is_disk_error(source.error()) && !settled) return fail(source.error());
  const bool is_marked = source && source->was_name;
  // It may have been renamed since.
  if (!is_marked && store.settled_txns().contains(body.txn, body.object.id)) return settled ? there : fail(ENOENT);
  if (!source && !settled && may_link_again(store, body, new_name)) source = link_lost(store, body.object);
  if (!source && !settled) return fail(source.error());
  if (source && there && (settled ? is_anothers_link(*there, body) : !may_be_replaced(*there, body))) {
    met = *there;
    return fail(there->leaving ? wire::kLeaving : wire::kOtherId);
  }
  store.naming_txns().note((*to)->id(), new_name, body.object.id, body.txn);
  // A marked name can be made again as soon as the file has left it, also if a kill comes right then. So that move is
  // noted ahead: the mark says that it is still to be done.
  if (is_marked || settled) store.settled_txns().add(body.txn, body.object.id);
  // A kill has come behind the move. Other links of the file, at the old name or parked, are not this name's.
  const bool is_set_aside = body.txn.is_none() && source && source->dir;
  if (settled && !is_marked && !is_set_aside) return there;
  RootScope scope;
  const KeepTimes to_times(source->was_name && from == *to ? -1 : (*to)->fd());
  const KeepTimes from_times(source->was_name ? -1 : source->fd);
  if (settled) {
    // Both are links of the file, and rename(2) would leave both.
    if (source->fd == (*to)->fd() && source->name == new_name) return there;
    if (disk().unlinkat(source->fd, source->name.c_str(), 0) != 0) return fail_errno();
  } else {
    if (there) large = hold_large((*to)->fd(), new_name, *there);
    if (auto moved = move_into_place(store, body.object.id, *source, *to, new_name, there); !moved)
      return fail(moved.error());
  }
  label_renamed(store, source->dir.get(), **to, new_name);
  store.barriers().file_placed(body.object.id);
  if (source->dir) store.barriers().file_left({from->id(), old_name}, (*to)->id());
  const auto unmarked = source->was_name ? remove_xattr_at((*to)->fd(), new_name.c_str(), kXattrLeaving)
                                         : drop_mark_of(body.txn, (*to)->fd(), new_name);
  if (!unmarked) return fail(unmarked.error());
  store.settled_txns().add(body.txn, body.object.id);
  wire::EntryBody entry{};
  entry.kind = wire::EntryKind::kObject;
  entry.object.id = body.object.id;
  entry.existed = source->was_name;
  return entry;
}

}  // namespace voldfs::store
