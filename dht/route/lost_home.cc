#include "dht/route/lost_home.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "dht/util/by_id.h"
#include "dht/util/dirent_view.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

namespace {

constexpr int kNestedMax = 8;  // homes that are made again for what is below them: a worker's stack has room for these

// Its record will do as any brick has it: its home may have forgotten it too.
Result<NodePtr> parent_of(Volume::Impl& volume, const LostHome& lost, const Caller& caller) {
  const NodePtr parent = volume.nodes.get(lost.body.dir.parent, wire::ObjectType::kDirectory);
  if (parent->record().home != 0) return parent;
  const wire::DirBody body{by_id(parent->id())};
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kDirGet, body); };
  for (const Answer& answer : volume.ask(volume.present_ordinals(caller), make, caller)) {
    const auto told = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
    if (told) parent->update_record(told->dir);
  }
  return parent->record().home != 0 ? Result<NodePtr>(parent) : fail(ENOENT);
}

// kDirAbsent: home does not have the parent.
Result<void> make_in_parent(Volume::Impl& volume, uint16_t home, const LostHome& lost, const NodePtr& parent,
                            const Caller& caller) {
  wire::MaterializeBody body{lost.body.dir, lost.body.attr};
  body.record.role = wire::kRoleHome | wire::kRoleMember;
  if (volume.hashed(parent, lost.name) != home) body.record.role |= wire::kRoleOffHash;
  body.record.set.add(home);
  const auto made = volume.call(home, wire::Request(wire::Op::kDirUnite, body, lost.name, {}, lost.xattrs), caller);
  const int code = made ? 0 : made.error().code;
  if (code != wire::kDirAbsent && code != wire::kDirRemoved)
    spdlog::warn("home_made_again dir={} parent={} name=\"{}\" error={}", lost.body.dir.id.hex(), parent->id().hex(),
                 lost.name, code);
  return made ? Result<void>{} : fail(code);
}

// The id of the directory of that name and home, as a backup has it. None: no brick has one. A renamed directory keeps
// its backup, which need not be the next in rank of its new name.
Result<Id> find_backup(Volume::Impl& volume, const NodePtr& dir, std::string_view name, uint16_t home,
                       const Caller& caller) {
  if (volume.dir_copies() < 2) return Id{};
  std::vector<uint16_t> others = volume.present_ordinals(caller);
  std::erase(others, home);
  const wire::NameBody body{by_id(dir->id())};
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kBackupGet, body, name); };
  Id id;
  for (const Answer& answer : volume.ask(others, make, caller)) {
    const auto backup = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
    if (!backup && !is_gone(backup.error())) return fail(backup.error());
    if (backup && backup->dir.home == home && backup->dir.parent == dir->id()) id = backup->object.id;
  }
  return id;
}

}  // namespace

Result<LostHome> find_lost_home(Volume::Impl& volume, uint16_t home, const Id& id, const Caller& caller) {
  std::vector<uint16_t> others = volume.present_ordinals(caller);
  std::erase(others, home);
  const wire::DirRef ref = by_id(id);
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kDirExport, ref); };
  LostHome lost;
  lost.is_sure = others.size() + 1 == volume.all_ordinals().size();
  uint64_t named = 0;  // the age of the copy whose name it is
  Error why{ENOENT};
  for (const Answer& answer : volume.ask(others, make, caller)) {
    const auto copy = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
    if (!copy && !is_gone(copy.error())) why = copy.error(), lost.is_sure = false;
    if (!copy || copy->dir.home != home) continue;
    if (!answer.reply.name.empty() && copy->dir.change >= named)
      lost.name = answer.reply.name, named = copy->dir.change;
    if (copy->dir.change < lost.body.dir.change) continue;
    lost.body = *copy;
    lost.xattrs.assign(answer.reply.data.begin(), answer.reply.data.end());
  }
  return lost.body.dir.home != 0 ? Result<LostHome>(std::move(lost)) : fail(why);
}

Result<void> make_home_again(Volume::Impl& volume, uint16_t home, const LostHome& lost, const Caller& caller) {
  std::vector<LostHome> missing{lost};  // from the directory up
  for (size_t requests = 0; requests < 2 * kAncestorsMax; ++requests) {
    const auto parent = parent_of(volume, missing.back(), caller);
    if (!parent) return fail(parent.error());
    const auto made = make_in_parent(volume, home, missing.back(), *parent, caller);
    if (made) {
      missing.pop_back();
      if (missing.empty()) return {};
    } else if (made.error().code != wire::kDirAbsent) {
      return made;
    } else if ((*parent)->record().home == home) {
      auto above = find_lost_home(volume, home, (*parent)->id(), caller);
      if (!above) return fail(above.error());
      missing.push_back(std::move(*above));
    } else if (auto way = volume.make_skeleton(*parent, home, caller); !way) {
      return way;
    }
  }
  return fail(ELOOP);
}

Result<wire::Reply> call_home(Volume::Impl& volume, uint16_t home, const Id& id, const wire::Request& request,
                              const Caller& caller, const Node::Name& name) {
  static thread_local int nested = 0;
  auto reply = volume.call(home, request, caller);
  if (reply || reply.error().code != wire::kDirAbsent || !volume.is_unclean(home)) return reply;
  if (nested == kNestedMax) return fail(ELOOP);
  auto lost = find_lost_home(volume, home, id, caller);
  if (!lost) return fail(lost.error());
  if (name.parent) lost->body.dir.parent = name.parent->id(), lost->name = name.name;
  const NodePtr known = volume.nodes.find(id);
  if (lost->name.empty() && known) lost->name = known->name().name;
  // No brick has a name of it, or in it: it has gone.
  if (lost->name.empty()) return lost->is_sure ? std::move(reply) : fail(EIO);
  ++nested;
  const auto made = make_home_again(volume, home, *lost, caller);
  --nested;
  if (made) return volume.call(home, request, caller);
  const int code = made.error().code;
  return fail(code == EEXIST || code == wire::kLeaving ? EIO : code);
}

Result<bool> was_lost_home(Volume::Impl& volume, const NodePtr& dir, std::string_view name, Id copy,
                           const Caller& caller) {
  const auto map = volume.map();
  const Layout* layout = map->layout(dir->record().epoch);
  const std::vector<uint16_t> rank = layout ? layout->rank(dir->id(), name, 1) : std::vector<uint16_t>{};
  if (rank.empty()) return false;
  if (copy.is_none()) {
    const auto backup = find_backup(volume, dir, name, rank[0], caller);
    if (!backup) return fail(backup.error());
    copy = *backup;
  }
  if (copy.is_none()) return false;
  // It may have another name now, or be there again already.
  if (volume.call(rank[0], wire::Request(wire::Op::kDirGet, wire::DirBody{by_id(copy)}), caller)) return true;
  auto lost = find_lost_home(volume, rank[0], copy, caller);
  if (!lost) return is_gone(lost.error()) ? Result<bool>(false) : fail(lost.error());
  lost->name = name;
  const auto made = make_home_again(volume, rank[0], *lost, caller);
  if (made || made.error().code == EEXIST || made.error().code == wire::kLeaving) return true;
  return is_gone(made.error()) ? Result<bool>(false) : fail(made.error());
}

Result<bool> gives_way_to_lost_home(Volume::Impl& volume, const NodePtr& dir, std::string_view name, uint16_t home,
                                    const wire::EntryBody& found, const Caller& caller) {
  if (!volume.is_unclean(home) || dir->record().epoch == 0) return false;
  const auto lost = find_backup(volume, dir, name, home, caller);
  if (!lost) return fail(lost.error());
  if (lost->is_none() || *lost == found.object.id) return false;
  constexpr uint32_t kOneEntrySize = 4096;
  const wire::ReaddirBody body{by_id(found.object.id), 0, kOneEntrySize, wire::kReaddirKeepAtime};
  const auto reply = volume.call(home, wire::Request(wire::Op::kReaddir, body), caller);
  const auto page = reply ? reply->body<wire::ReaddirReply>() : fail(reply.error());
  if (!page) return fail(page.error());
  if (page->count != 0) return false;
  const auto parked = volume.park(home, dir, name, found, caller);
  return parked || parked.error().code == wire::kOtherId ? Result<bool>(true) : fail(parked.error());
}

bool is_any_unclean(const Volume::Impl& volume) {
  return std::ranges::any_of(volume.all_ordinals(), [&volume](uint16_t ordinal) { return volume.is_unclean(ordinal); });
}

namespace {

// The same for the copies of one brick.
Result<void> look_up_copies(Volume::Impl& volume, const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  constexpr uint32_t kCopiesPageSize = 128u << 10;
  for (uint64_t position = 0;;) {
    const wire::ReaddirBody body{{dir->id(), 0, dir->record().epoch, 0},
                                 position,
                                 kCopiesPageSize,
                                 wire::kReaddirCopies | wire::kReaddirKeepAtime};
    const auto reply = volume.call(ordinal, wire::Request(wire::Op::kReaddir, body), unless_down(caller));
    if (!reply) return is_gone(reply.error()) || reply.error().code == EHOSTDOWN ? Result<void>{} : fail(reply.error());
    const auto page = reply->body<wire::ReaddirReply>();
    const auto entries = page ? parse_dirents(reply->data, page->count) : fail(page.error());
    if (!entries) return fail(entries.error());
    for (const DirentView& entry : *entries) {
      const uint16_t authority = volume.hashed(dir, entry.name);
      const bool may_be_lost = authority != ordinal && volume.is_unclean(authority) && volume.is_up(authority);
      if (entry.header.type != wire::ObjectType::kDirectory || !may_be_lost) continue;
      const auto found = resolve(volume, dir, entry.name, caller);
      if (!found && found.error().code != ENOENT && !is_unreadable(found.error())) return fail(found.error());
    }
    if (page->end || page->position == position) return {};
    position = page->position;
  }
}

}  // namespace

Result<void> restore_subdirectories(Volume::Impl& volume, const NodePtr& dir, const Caller& caller) {
  if (!is_any_unclean(volume)) return {};
  for (const uint16_t ordinal : volume.all_ordinals())
    if (volume.is_up(ordinal))
      if (auto done = look_up_copies(volume, dir, ordinal, caller); !done) return done;
  return {};
}

}  // namespace voldfs::dht
