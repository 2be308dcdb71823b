#include "dht/names/directory_attr.h"

#include <algorithm>
#include <tuple>

#include "dht/cache/merged_attr.h"
#include "dht/names/adoption.h"
#include "dht/names/namespace.h"
#include "dht/names/object_call.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {
namespace {

// What must be the same on all bricks: who may do what.
auto look_of(const wire::Attr& attr) { return std::tuple(attr.mode, attr.uid, attr.gid); }

}  // namespace

Result<wire::Attr> merge_directory(const Namespace& ns, const NodePtr& dir, const wire::EntryBody& home,
                                   const Caller& caller, std::vector<Grant>& grants_of_all) {
  const bool is_home = home.dir.role & wire::kRoleHome;
  MergedAttr merged(home.attr, is_home ? home.dir.subdirectories : 0, home.dir.times_change);
  std::vector<uint16_t> members = set_of(dir);
  std::erase(members, dir->record().home);
  if (!is_home) {  // it is down: its backup has answered, and nobody vouches for what home will say
    grants_of_all.push_back(Grant{});
    if (const auto known = dir->directory().attrs.of(dir->record().home)) merged.add_home(*known);
  }
  std::erase_if(members, [&](uint16_t brick) {
    const auto known = known_attr(ns.coherence.grants(), dir, brick);
    if (!known) return false;
    merged.add(*known);
    grants_of_all.push_back(known->grant);
    return true;
  });
  if (members.empty()) return merged.attr();
  const wire::DirBody body{by_id(dir->id())};
  const auto make = [&](uint16_t) { return wire::Request(wire::Op::kDirGet, body); };
  std::vector<uint16_t> unmet;  // bricks whose root has the mode, owner and ACLs that their directory was made with
  for (const Answer& answer : ns.rpc.ask(members, make, unless_down(caller))) {
    grants_of_all.push_back(answer.status ? grant_of(answer.reply) : Grant{});
    if (!answer.status) {
      const int code = answer.status.error().code;
      // In the set, and not made there yet: whoever was to do that may have died. As long as it is missing nobody can
      // keep what the directory looks like.
      if (code == wire::kDirAbsent)
        static_cast<void>(ns.directories.materialize(dir, answer.ordinal, unless_down(caller)));
      if (code == wire::kDirAbsent || code == wire::kDirRemoved) continue;
      if (const auto known = dir->directory().attrs.of(answer.ordinal)) merged.add(*known);  // it is down
      continue;
    }
    const auto told = answer.reply.body<wire::EntryBody>();
    if (!told) return fail(told.error());
    if (dir == ns.root && (told->dir.role & wire::kRoleFound))
      if (auto united = unite_root(ns, answer.ordinal, caller); !united) return fail(united.error());
    const BrickAttr member{age_of(answer.reply), told->attr, told->dir.subdirectories, told->dir.times_change};
    merged.add(member);
    // After another change than home's last one it is merely behind.
    const bool is_unlike =
        told->dir.change == 0 || (told->dir.change == home.dir.change && look_of(told->attr) != look_of(home.attr));
    if (dir == ns.root && is_home && is_unlike) unmet.push_back(answer.ordinal);
    else dir->directory().attrs.note(member);
  }
  if (!unmet.empty())
    static_cast<void>(ns.directories.refresh(dir, unmet, unless_down(caller)));  // or by the next stat
  return merged.attr();
}

Result<Entry> stat_directory(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  if (auto known = known_directory(ns.coherence.grants(), dir)) return *known;
  const wire::DirBody body{by_id(dir->id())};
  const auto make = [&](const wire::ObjectRef&) { return wire::Request(wire::Op::kDirGet, body); };
  const uint16_t backup = dir->record().backup;
  const Caller quick = backup != 0 ? unless_down(caller) : caller;
  uint16_t asked = 0;
  auto reply = call_object(ns, dir, make, quick, nullptr, {}, &asked);
  if (!reply && reply.error().code == EHOSTDOWN && backup != 0) {
    reply = ns.rpc.call(backup, make({}), quick);
    if (!reply) reply = call_object(ns, dir, make, caller, nullptr, {}, &asked);
  }
  if (!reply) return fail(reply.error());
  auto answered = reply->body<wire::EntryBody>();
  if (!answered) return fail(answered.error());
  auto entry = ns.cache.entry_from(*answered, nullptr, {}, asked, grant_of(*reply));
  if (!entry) return entry;
  if (entry->node != dir) return fail(EIO);
  auto attr = merge_directory(ns, dir, *answered, caller, entry->attr_grants);
  if (!attr) return fail(attr.error());
  entry->attr = *attr;
  return entry;
}

}  // namespace voldfs::dht
