#include "dht/route/lost_home.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "dht/util/by_id.h"
#include "dht/util/dirent_view.h"

namespace voldfs::dht {

namespace {

constexpr int kNestedMax = 8;  // homes that are made again for what is below them: a worker's stack has room for these

// Its record will do as any brick has it: its home may have forgotten it too.
Result<NodePtr> parent_of(Directories& dirs, const LostHome& lost, const Caller& caller) {
  const NodePtr parent = dirs.nodes.get(lost.body.dir.parent, wire::ObjectType::kDirectory);
  if (parent->record().home != 0) return parent;
  const wire::DirBody body{by_id(parent->id())};
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kDirGet, body); };
  for (const Answer& answer : dirs.rpc.ask(dirs.rpc.present_ordinals(caller), make, caller)) {
    const auto told = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
    if (told) parent->update_record(told->dir);
  }
  return parent->record().home != 0 ? Result<NodePtr>(parent) : fail(ENOENT);
}

// kDirAbsent: home does not have the parent.
Result<void> make_in_parent(Directories& dirs, uint16_t home, const LostHome& lost, const NodePtr& parent,
                            const Caller& caller) {
  wire::MaterializeBody body{lost.body.dir, lost.body.attr};
  body.record.role = wire::kRoleHome | wire::kRoleMember;
  const bool is_authority = dirs.topology.hashed(parent, lost.name) == home;
  if (!is_authority) body.record.role |= wire::kRoleOffHash;
  body.record.set.add(home);
  const auto made = dirs.rpc.call(home, wire::Request(wire::Op::kDirUnite, body, lost.name, {}, lost.xattrs), caller);
  const int code = made ? 0 : made.error().code;
  if (code != wire::kDirAbsent && code != wire::kDirRemoved)
    spdlog::warn("home_made_again dir={} parent={} name=\"{}\" error={}", lost.body.dir.id.hex(), parent->id().hex(),
                 lost.name, code);
  if (!made) return fail(code);
  // Only the members of the parent's set are asked for its listing.
  return is_authority && parent->record().home != home ? dirs.materialize(parent, home, caller) : Result<void>{};
}

// The id of the directory of that name and home, as a backup has it. None: no brick has one. A renamed directory keeps
// its backup, which need not be the next in rank of its new name.
Result<Id> find_backup(Directories& dirs, const NodePtr& dir, std::string_view name, uint16_t home,
                       const Caller& caller) {
  if (dirs.topology.dir_copies() < 2) return Id{};
  std::vector<uint16_t> others = dirs.rpc.present_ordinals(caller);
  std::erase(others, home);
  const wire::NameBody body{by_id(dir->id())};
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kBackupGet, body, name); };
  Id id;
  for (const Answer& answer : dirs.rpc.ask(others, make, caller)) {
    const auto backup = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
    if (!backup && !is_gone(backup.error())) return fail(backup.error());
    if (backup && backup->dir.home == home && backup->dir.parent == dir->id()) id = backup->object.id;
  }
  return id;
}

}  // namespace

Result<LostHome> find_lost_home(Directories& dirs, uint16_t home, const Id& id, const Caller& caller) {
  std::vector<uint16_t> others = dirs.rpc.present_ordinals(caller);
  std::erase(others, home);
  const wire::DirRef ref = by_id(id);
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kDirExport, ref); };
  LostHome lost;
  lost.is_sure = others.size() + 1 == dirs.topology.all_ordinals().size();
  uint64_t named = 0;  // the age of the copy whose name it is
  uint32_t epoch = 0;  // a flip neither counts as a change nor reaches skeletons
  Error why{ENOENT};
  for (const Answer& answer : dirs.rpc.ask(others, make, caller)) {
    const auto copy = answer.status ? answer.reply.body<wire::EntryBody>() : fail(answer.status.error());
    if (!copy && !is_gone(copy.error())) why = copy.error(), lost.is_sure = false;
    if (copy) epoch = std::max(epoch, copy->dir.epoch);
    if (!copy || copy->dir.home != home) continue;
    if (!answer.reply.name.empty() && copy->dir.change >= named)
      lost.name = answer.reply.name, named = copy->dir.change;
    if (wire::age_of_record(copy->dir) < wire::age_of_record(lost.body.dir)) continue;
    lost.body = *copy;
    lost.xattrs.assign(answer.reply.data.begin(), answer.reply.data.end());
  }
  if (epoch > 1) lost.body.dir.epoch = epoch;
  return lost.body.dir.home != 0 ? Result<LostHome>(std::move(lost)) : fail(why);
}

Result<void> make_home_again(Directories& dirs, uint16_t home, const LostHome& lost, const Caller& caller) {
  std::vector<LostHome> missing{lost};  // from the directory up
  for (size_t requests = 0; requests < 2 * kAncestorsMax; ++requests) {
    const auto parent = parent_of(dirs, missing.back(), caller);
    if (!parent) return fail(parent.error());
    const auto made = make_in_parent(dirs, home, missing.back(), *parent, caller);
    if (made) {
      missing.pop_back();
      if (missing.empty()) return {};
    } else if (made.error().code != wire::kDirAbsent) {
      return made;
    } else if ((*parent)->record().home == home) {
      auto above = find_lost_home(dirs, home, (*parent)->id(), caller);
      if (!above) return fail(above.error());
      missing.push_back(std::move(*above));
    } else if (auto way = dirs.make_skeleton(*parent, home, caller); !way) {
      return way;
    }
  }
  return fail(ELOOP);
}

Result<wire::Reply> call_home(Directories& dirs, uint16_t home, const Id& id, const wire::Request& request,
                              const Caller& caller, const Node::Name& name) {
  static thread_local int nested = 0;
  auto reply = dirs.follow_home(home, id, request, caller);
  if (reply || reply.error().code != wire::kDirAbsent || !dirs.topology.is_unclean(home)) return reply;
  if (nested == kNestedMax) return fail(ELOOP);
  auto lost = find_lost_home(dirs, home, id, caller);
  if (!lost) return fail(lost.error());
  if (name.parent) lost->body.dir.parent = name.parent->id(), lost->name = name.name;
  const NodePtr known = dirs.nodes.find(id);
  if (lost->name.empty() && known) lost->name = known->name().name;
  // No brick has a name of it, or in it: it has gone.
  if (lost->name.empty()) return lost->is_sure ? std::move(reply) : fail(EIO);
  ++nested;
  const auto made = make_home_again(dirs, home, *lost, caller);
  --nested;
  if (made) return dirs.rpc.call(home, request, caller);
  const int code = made.error().code;
  return fail(code == EEXIST || code == wire::kLeaving ? EIO : code);
}

Result<bool> was_lost_home(Directories& dirs, const NodePtr& dir, std::string_view name, Id copy,
                           const Caller& caller) {
  const auto map = dirs.topology.map();
  const Layout* layout = map->layout(dir->record().epoch);
  const std::vector<uint16_t> rank = layout ? layout->rank(dir->id(), name, 1) : std::vector<uint16_t>{};
  if (rank.empty()) return false;
  if (copy.is_none()) {
    const auto backup = find_backup(dirs, dir, name, rank[0], caller);
    if (!backup) return fail(backup.error());
    copy = *backup;
  }
  if (copy.is_none()) return false;
  // It may have another name now, or be there again already.
  if (dirs.rpc.call(rank[0], wire::Request(wire::Op::kDirGet, wire::DirBody{by_id(copy)}), caller)) return true;
  auto lost = find_lost_home(dirs, rank[0], copy, caller);
  if (!lost) return is_gone(lost.error()) ? Result<bool>(false) : fail(lost.error());
  lost->name = name;
  const auto made = make_home_again(dirs, rank[0], *lost, caller);
  if (made || made.error().code == EEXIST || made.error().code == wire::kLeaving) return true;
  return is_gone(made.error()) ? Result<bool>(false) : fail(made.error());
}

Result<bool> gives_way_to_lost_home(Directories& dirs, const NodePtr& dir, std::string_view name, uint16_t home,
                                    const wire::EntryBody& found, const Caller& caller) {
  if (!dirs.topology.is_unclean(home) || dir->record().epoch == 0) return false;
  const auto lost = find_backup(dirs, dir, name, home, caller);
  if (!lost) return fail(lost.error());
  if (lost->is_none() || *lost == found.object.id) return false;
  constexpr uint32_t kOneEntrySize = 4096;
  const wire::ReaddirBody body{by_id(found.object.id), 0, kOneEntrySize, wire::kReaddirKeepAtime};
  const auto reply = dirs.rpc.call(home, wire::Request(wire::Op::kReaddir, body), caller);
  const auto page = reply ? reply->body<wire::ReaddirReply>() : fail(reply.error());
  if (!page) return fail(page.error());
  if (page->count != 0) return false;
  const auto parked = dirs.park(home, dir, name, found, caller);
  return parked || parked.error().code == wire::kOtherId ? Result<bool>(true) : fail(parked.error());
}

}  // namespace voldfs::dht
