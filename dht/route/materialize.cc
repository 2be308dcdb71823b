#include <algorithm>

#include <spdlog/spdlog.h>

#include "brick/wire/frame.h"
#include "dht/route/directories.h"
#include "dht/route/directory_name.h"
#include "dht/util/by_id.h"
#include "dht/route/lost_home.h"

// Directories come to a brick when it first gets something of them. docs/design/namespace.md.
namespace voldfs::dht {

namespace {

wire::Request request_copy(wire::Op op, const wire::EntryBody& home, uint8_t role, std::string_view name,
                           std::span<const std::byte> xattrs) {
  wire::MaterializeBody body{home.dir, home.attr};
  body.record.role = role;
  body.record.subdirectories = body.record.grown = 0;
  return wire::Request(op, body, name, {}, xattrs);
}

// What another brick needs to hold a directory: its record, attributes and name from home, or from the backup while
// home is down.
struct Export {
  wire::EntryBody body{};
  std::string name;
  std::vector<std::byte> xattrs;
};

Result<Export> export_from(const NodePtr& dir, wire::Reply& reply) {
  auto body = reply.body<wire::EntryBody>();
  if (!body) return fail(body.error());
  dir->update_record(body->dir);
  Export out{*body, reply.name, {reply.data.begin(), reply.data.end()}};
  if (out.name.empty()) out.name = dir->name().name;
  return out;
}

Result<Export> fetch_export(Directories& dirs, const NodePtr& dir, const Caller& caller) {
  const wire::Request request(wire::Op::kDirExport, by_id(dir->id()));
  const wire::DirRecord record = dir->record();
  auto reply = call_home(dirs, record.home, dir->id(), request, record.backup != 0 ? unless_down(caller) : caller);
  if (!reply && reply.error().code == EHOSTDOWN && record.backup != 0) {
    reply = dirs.rpc.call(record.backup, request, unless_down(caller));
    if (!reply) reply = call_home(dirs, record.home, dir->id(), request, caller);
  }
  if (!reply) {
    const int code = reply.error().code;
    return fail(code == wire::kDirRemoved || code == wire::kDirAbsent ? ENOENT : code);
  }
  return export_from(dir, *reply);
}

// The name that home has for the directory whose set has grown; empty: it lies outside of the tree.
std::string name_at_home(const wire::Reply& grown) {
  if (!(grown.header.flags & wire::kReplyFlagRequests)) return grown.name;
  const auto path = wire::parse_batch(grown.data);
  return path && !path->empty() ? std::string(path->back().name) : std::string();
}

// Home has let the set grow, and says so. The backup hears of it behind the answer, unless it shows the directory's
// times too: it is a member.
Result<void> tell_backup(Directories& dirs, const NodePtr& dir, const wire::EntryBody& home, std::string_view name,
                         uint16_t ordinal, const Caller& caller) {
  const uint16_t backup = home.dir.backup;
  if (backup == 0 || backup == ordinal) return {};  // there, the record comes with the directory
  if (dirs.backups.update(home, BackupCopies::Xattrs::kMayDiffer)) return {};
  if (!home.dir.set.has(backup)) {
    dirs.backups.renew(home, name);
    return {};
  }
  // The set had the brick before, or somebody has changed the directory since: the counter is of more than growth.
  if (home.dir.grown == 0) {
    if (!dirs.refresh(dir, {backup}, unless_down(caller))) dirs.backups.renew_later(home);
    return {};
  }
  const wire::SetGrowBody grow{dir->id(), ordinal, 0, 0, home.dir.change};
  // One that misses the change is brought up to date when it is asked for the directory next.
  auto told = dirs.rpc.call(backup, wire::Request(wire::Op::kSetGrow, grow), unless_down(caller));
  if (!told && told.error().code == wire::kDirBehind) return dirs.refresh(dir, {backup}, caller);
  if (!told) {
    const bool is_away = told.error().code == EHOSTDOWN || told.error().code == EIO;
    return is_away || is_gone(told.error()) ? Result<void>{} : fail(told.error());
  }
  const auto member = told->body<wire::EntryBody>();
  if (member) note_attr_from(dir, *told, *member);
  return member ? Result<void>{} : fail(member.error());
}

// Whether home has told of extended attributes of the directory whose set has grown.
bool has_xattrs(const wire::Reply& grown) {
  if (!(grown.header.flags & wire::kReplyFlagRequests)) return !grown.data.empty();
  const auto path = wire::parse_batch(grown.data);
  return !path || path->empty() || !path->back().data.empty();
}

// Home comes first: a brick is never asked for names that no rmdir would ask it about. `path`: as in SetGrowBody.
Result<wire::Reply> grow_set(Directories& dirs, const NodePtr& dir, uint16_t ordinal, uint16_t path,
                             const Caller& caller) {
  // From then on it is asked by every listing and every removal, so that one that is down would make all of them wait,
  // though the name may never be made.
  if (!dirs.topology.is_up(ordinal))
    if (auto there = dirs.rpc.call(ordinal, wire::Request(wire::Op::kStatus), caller); !there) return there;
  const wire::SetGrowBody grow{dir->id(), ordinal, path, 0, 0};
  auto reply = call_home(dirs, dir->record().home, dir->id(), wire::Request(wire::Op::kSetGrow, grow), caller);
  if (!reply) return reply.error().code == wire::kDirAbsent ? fail(ENOENT) : std::move(reply);
  auto home = reply->body<wire::EntryBody>();
  if (!home) return fail(home.error());
  dir->update_record(home->dir);
  note_attr_from(dir, *reply, *home);
  if (!has_xattrs(*reply)) home->attr.flags |= wire::kAttrNoXattrs;
  if (auto told = tell_backup(dirs, dir, *home, name_at_home(*reply), ordinal, caller); !told)
    return fail(told.error());
  return reply;
}

// Of the directory and those above it, as many as the brick may have to be told of.
uint16_t path_to(const NodePtr& dir, uint16_t ordinal) {
  uint16_t count = 1;
  for (NodePtr above = dir->name().parent; above && above->id() != kRootId && count < kAncestorsMax; ++count) {
    if (above->record().set.has(ordinal)) break;
    above = above->name().parent;
  }
  return count;
}

// What a copy is made for.
enum class For : uint8_t {
  kItself,       // what the record says that the brick is for the directory
  kWhatIsBelow,  // it has to lie in the tree besides
};

// Makes the copy of one directory whose parent is there, and tells of it. kDirAbsent: the parent is not.
Result<wire::Reply> make_in_place(Directories& dirs, const Export& from, uint16_t ordinal, For what,
                                  const Caller& caller) {
  if (from.body.dir.id == kRootId) return wire::Reply{};  // every brick has the root
  const uint8_t role = wire::role_of_copy(from.body.dir, ordinal, what == For::kWhatIsBelow);
  const auto make = [&](const std::string& name) {
    return dirs.rpc.call(ordinal, request_copy(wire::Op::kMaterialize, from.body, role, name, from.xattrs), caller);
  };
  auto made = make(from.name);
  if (!made && made.error().code == EINVAL && from.name.empty())
    made = search_name(dirs, from.body.dir, caller).and_then(make);
  if (made && role & wire::kRoleBackup) dirs.backups.forget(from.body.dir.id);
  return made;
}

// The same with all that is missing above it, from the nearest up. A tree may be deeper than a worker's stack has room
// for, here as below.
Result<wire::Reply> make_copy(Directories& dirs, const Export& from, uint16_t ordinal, For what, const Caller& caller) {
  std::vector<Export> missing;
  Patience patience;
  for (size_t requests = 0; requests < 2 * kAncestorsMax;) {  // each is refused, and made
    const Export& next = missing.empty() ? from : missing.back();
    auto made = make_in_place(dirs, next, ordinal, missing.empty() ? what : For::kWhatIsBelow, caller);
    if (made && missing.empty()) return made;
    if (!made && made.error().code == wire::kDirRemoved) {  // home knows whether it is, or lives on
      auto dir = dirs.find(next.body.dir.id, caller);
      if (!dir) return fail(dir.error());
      if (auto lives = dirs.revive(*dir, ordinal, patience, caller); !lives) return fail(lives.error());
      continue;
    }
    ++requests;
    if (made) {
      missing.pop_back();
      continue;
    }
    if (made.error().code != wire::kDirAbsent) return made;
    auto parent = dirs.find(next.body.dir.parent, caller);
    if (!parent) return fail(parent.error());
    auto above = fetch_export(dirs, *parent, caller);
    if (!above) return fail(above.error());
    missing.push_back(std::move(*above));
  }
  return fail(ELOOP);
}

// Whether the brick has a copy that is to be as home has the directory: more than a way to something below.
bool follows_home(const wire::DirRecord& record, uint16_t ordinal) {
  return ordinal != record.home && (record.set.has(ordinal) || record.backup == ordinal);
}

// Brings a brick's copy of a directory to its place in a parent that lies in its own, or makes it there.
Result<void> mend_place(Directories& dirs, const Export& from, uint16_t ordinal, const Caller& caller) {
  const wire::DirRecord& record = from.body.dir;
  // First, as in move_directory(): the counter may be of any change.
  if (follows_home(record, ordinal))
    if (auto made = make_copy(dirs, from, ordinal, For::kWhatIsBelow, caller); !made) return fail(made.error());
  const wire::DirUpdateBody body{record.id, record.parent, record.txn, record.change};
  auto moved = dirs.rpc.call(ordinal, wire::Request(wire::Op::kDirUpdate, body, from.name), caller);
  if (!moved && moved.error().code != wire::kDirAbsent) return fail(moved.error());
  const auto copy = moved ? moved->body<wire::EntryBody>() : fail(ENOENT);
  if (copy && copy->dir.role != wire::kRoleBackup) return {};  // it lies in the tree
  return make_copy(dirs, from, ordinal, For::kWhatIsBelow, caller).map([](const wire::Reply&) {});
}

// The same, but a home stays where it is: it misses no rename, and would take an outdated export for a new one. A
// refresh changes nothing there but the quota's label, which it takes from a parent that may just have come.
Result<void> mend_place_of_copy(Directories& dirs, const Export& from, uint16_t ordinal, const Caller& caller) {
  if (from.body.dir.home != ordinal) return mend_place(dirs, from, ordinal, caller);
  const auto refresh = request_copy(wire::Op::kDirRefresh, from.body, wire::kRoleSkeleton, from.name, from.xattrs);
  return dirs.rpc.call(ordinal, refresh, caller).map([](const wire::Reply&) {});
}

// Does so with a directory and all above it, from the root down: the brick has missed renames, or had it only on the
// way to something else.
Result<void> mend_way(Directories& dirs, const NodePtr& dir, uint16_t ordinal, const Caller& caller,
                      decltype(&mend_place) mend = mend_place) {
  std::vector<Export> way;  // from the directory up
  for (NodePtr at = dir; at->id() != kRootId;) {
    if (way.size() == kAncestorsMax) return fail(ELOOP);
    auto from = fetch_export(dirs, at, caller);
    if (!from) return fail(from.error());
    auto parent = dirs.find(from->body.dir.parent, caller);
    if (!parent) return fail(parent.error());
    auto name = from->name.empty() ? search_name(dirs, from->body.dir, caller) : from->name;
    if (!name) return fail(name.error());
    from->name = std::move(*name);
    way.push_back(std::move(*from));
    at = *parent;
  }
  for (; !way.empty(); way.pop_back())
    if (auto mended = mend(dirs, way.back(), ordinal, caller); !mended) return mended;
  return {};
}

// kDirUpdate, and if its way is not there, that first.
Result<wire::EntryBody> update_at(Directories& dirs, uint16_t ordinal, const wire::DirUpdateBody& body,
                                  const NodePtr& to, std::string_view name, const Caller& caller) {
  for (bool again = false;; again = true) {
    auto reply = dirs.rpc.call(ordinal, wire::Request(wire::Op::kDirUpdate, body, name), caller);
    if (!reply) return fail(reply.error());
    auto entry = reply->body<wire::EntryBody>();
    if (!entry || wire::parent_is_here(*entry) || again) return entry;
    if (auto mended = mend_way(dirs, to, ordinal, caller); !mended) return fail(mended.error());
  }
}

}  // namespace

Result<std::vector<std::byte>> Directories::join(const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  const auto grown = grow_set(*this, dir, ordinal, path_to(dir, ordinal), caller);
  if (!grown) return fail(grown.error());
  const bool is_told = grown->header.flags & wire::kReplyFlagRequests;  // not by an older home
  if (is_told && (dir->id() == kRootId || !grown->data.empty()))
    return std::vector<std::byte>(grown->data.begin(), grown->data.end());
  return materialize(dir, ordinal, caller).map([] { return std::vector<std::byte>(); });
}

void Directories::note_joined(const NodePtr& dir, uint16_t ordinal, const wire::Reply& reply) {
  NodePtr at = dir;  // by names that may be old, and then lead in a circle
  for (size_t depth = 0; at && at->id() != kRootId && depth < kAncestorsMax; ++depth, at = at->name().parent)
    if (at->record().backup == ordinal) backups.note_there(at->id());
  // Nobody had a name there before the set grew: what is known of the directory's names goes for this brick too.
  if (reply.header.flags & wire::kReplyFlagNewHere)
    dir->directory().names.use([&](KnownNames& names) { names.grow(grant_of(reply)); });
  else coherence_.side_effect(dir);  // its listing, by home's word of before
}

Result<void> Directories::materialize(const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  const bool is_new_to_mount = dir->id() != kRootId && !dir->record().set.has(ordinal);
  auto grown = grow_set(*this, dir, ordinal, 0, caller);
  if (!grown) return fail(grown.error());
  const auto from = export_from(dir, *grown);
  if (!from) return fail(from.error());
  auto made = make_copy(*this, *from, ordinal, For::kItself, caller);
  if (!made) return fail(made.error());
  // Nobody had a name there before the set grew: what is known of the directory's names goes for this brick too.
  const auto copy = made->body<wire::EntryBody>();
  if (copy && !wire::may_have_had_names(*copy) && made->header.grant_ms != 0)
    dir->directory().names.use([&](KnownNames& names) { names.grow(grant_of(*made)); });
  else if (is_new_to_mount) coherence_.side_effect(dir);  // its listing, by home's word of before
  return {};
}

Result<void> Directories::mend_path(const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  return mend_way(*this, dir, ordinal, caller, mend_place_of_copy);
}

Result<void> Directories::make_backup(const NodePtr& dir, const Caller& caller) {
  auto from = fetch_export(*this, dir, caller);
  if (!from) return fail(from.error());
  if (from->body.dir.backup == 0) return {};
  return make_copy(*this, *from, from->body.dir.backup, For::kItself, caller).map([](const wire::Reply&) {});
}

Result<void> Directories::make_skeleton(const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  auto from = fetch_export(*this, dir, caller);
  if (!from) return fail(from.error());
  return make_copy(*this, *from, ordinal, For::kWhatIsBelow, caller).map([](const wire::Reply&) {});
}

namespace {

// This mount knows of changes of which home does not, for its host has gone down since. Nothing that home has would be
// new enough for who asks with what the mount knows: so home's counter goes above it.
Result<Export> above_lost_changes(Directories& dirs, const NodePtr& dir, Export from, const Caller& caller) {
  const wire::DirRecord known = dir->record();
  const wire::DirRecord& home = from.body.dir;
  const bool is_behind = home.home_generation == known.home_generation && home.change < known.change;
  if (!(home.role & wire::kRoleHome) || !is_behind) return from;
  const wire::SetGrowBody grow{dir->id(), home.home, 0, 0, known.change};
  auto grown = dirs.rpc.call(home.home, wire::Request(wire::Op::kSetGrow, grow), caller);
  return grown ? export_from(dir, *grown) : fail(grown.error());
}

}  // namespace

Result<void> Directories::refresh(const NodePtr& dir, const std::vector<uint16_t>& ordinals, const Caller& caller) {
  auto from = fetch_export(*this, dir, caller);
  if (from) from = above_lost_changes(*this, dir, std::move(*from), caller);
  if (!from) return fail(from.error());
  const auto make = [&](uint16_t ordinal) {
    const uint8_t role = wire::role_of_copy(from->body.dir, ordinal, false);
    return request_copy(wire::Op::kDirRefresh, from->body, role, from->name, from->xattrs);
  };
  Result<void> all;
  for (const Answer& answer : rpc.ask(ordinals, make, caller)) {
    Result<void> done = answer.status;
    if (!done && done.error().code == wire::kDirAbsent)
      done = make_copy(*this, *from, answer.ordinal, For::kItself, caller).map([](const wire::Reply&) {});
    if (!done) all = done;
  }
  return all;
}

Result<void> Directories::move_directory(const Id& id, const NodePtr& to, std::string_view name, const Id& txn,
                                         const Caller& caller) {
  auto dir = find(id, caller);
  if (!dir) return fail(dir.error());
  // A former home would take the request for a copy's.
  if (topology.map()->task && !is_record_current(*dir))
    if (auto current = home_record(*dir, caller); !current) return fail(current.error());
  const wire::DirRecord before = (*dir)->record();
  // The old path may be a name of which home is the authority.
  auto entry = update_at(*this, before.home, {id, to->id(), txn, 0}, to, name, caller);
  if (!entry) return fail(entry.error());
  (*dir)->update_record(entry->dir);
  (*dir)->set_name(to, name);
  // A copy that is one behind takes the counter for that of the rename. If it may be of another's chmod, the copy gets
  // all that home has instead: it would never hear of that otherwise.
  const bool counts = (before.role & wire::kRoleHome) && before.txn != txn && entry->dir.change == before.change + 1;
  if (!counts) {
    std::vector<uint16_t> copies = topology.all_ordinals();
    std::erase_if(copies, [&](uint16_t ordinal) { return !follows_home(entry->dir, ordinal); });
    if (!copies.empty()) static_cast<void>(refresh(*dir, copies, unless_down(caller)));  // or they stay behind
  }
  move_copies(*entry, to, name, txn, counts, caller);
  return {};
}

// Any brick may hold it as a way to something below, which is to lie under its path there too.
void Directories::move_copies(const wire::EntryBody& home, const NodePtr& to, std::string_view name, const Id& txn,
                              bool counts, const Caller& caller) {
  const wire::DirRecord& record = home.dir;
  backups.rename(record.id, to->id(), name);
  const bool is_backup_to_be_told = backups.update(home, BackupCopies::Xattrs::kMayDiffer);
  const auto body = [&](uint16_t ordinal) {
    return wire::DirUpdateBody{record.id, to->id(), txn, counts || !follows_home(record, ordinal) ? record.change : 0};
  };
  const auto make = [&](uint16_t ordinal) { return wire::Request(wire::Op::kDirUpdate, body(ordinal), name); };
  std::vector<uint16_t> copies = topology.all_ordinals();
  std::erase(copies, record.home);
  if (copies.empty()) return;
  for (const Answer& answer : rpc.ask(copies, make, unless_down(caller))) {
    int code = answer.status ? 0 : answer.status.error().code;
    const auto entry = answer.status ? answer.reply.body<wire::EntryBody>() : fail(code);
    if (entry && !wire::parent_is_here(*entry)) {
      Result<void> moved = mend_way(*this, to, answer.ordinal, unless_down(caller));
      if (moved)
        moved = update_at(*this, answer.ordinal, body(answer.ordinal), to, name, unless_down(caller))
                    .map([](const wire::EntryBody&) {});
      if (!moved) code = moved.error().code;
    }
    // Down, or not made yet: what it needs it gets with the record when it is asked for the directory next. The backup
    // may not be asked before it stands in for home.
    const bool is_current = entry && entry->dir.change >= record.change;
    if (answer.ordinal == record.backup && !is_current && !is_backup_to_be_told) backups.renew_later(home);
    if (code != 0 && code != wire::kDirAbsent && code != wire::kDirRemoved && code != EHOSTDOWN)
      spdlog::info("copy_not_moved brick={} dir={} error={}", answer.ordinal, record.id.hex(), code);
  }
}

Result<void> Directories::park(uint16_t ordinal, const NodePtr& dir, std::string_view name, const wire::EntryBody& met,
                               const Caller& caller) {
  // Flips leave stubs at former and future authorities. They say nothing that is worth keeping.
  const bool is_shadow = met.kind == wire::EntryKind::kStub && topology.map()->task;
  const wire::UnlinkBody body{by_id(dir->id()), met.object.id, is_shadow ? wire::kParkDropsStub : 0, 0, met.link.txn};
  if (!is_shadow)
    spdlog::warn("parked brick={} dir={} name=\"{}\" reason=\"no name leads to it\"", ordinal, dir->id().hex(), name);
  auto reply = rpc.call(ordinal, wire::Request(wire::Op::kPark, body, name), caller);
  if (!reply && reply.error().code != ENOENT) return fail(reply.error());
  return {};
}

}  // namespace voldfs::dht
