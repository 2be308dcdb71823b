#include <algorithm>

#include "dht/names/name_ops.h"
#include "dht/names/name_wait.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

namespace {

constexpr int kMkdirTriesMax = 16;

// The newest layout that needs no brick that is down, other than those that the parent's layout needs too. So a brick
// that was added and does not serve holds up no work in old directories, nor in those that are made below them.
uint32_t choose_epoch(const Namespace& ns, const VolumeMap& map, const Layout& parents, const Caller& caller) {
  wire::BrickSet usable{}, down{};
  for (const Target& target : parents.targets())
    if (target.weight != 0) usable.add(target.ordinal);
  const auto is_usable = [&](const Target& target) {
    const uint16_t ordinal = target.ordinal;
    if (target.weight == 0 || usable.has(ordinal)) return true;
    if (down.has(ordinal)) return false;
    const bool answers =
        ns.topology.is_up(ordinal) || ns.rpc.call(ordinal, wire::Request(wire::Op::kStatus), unless_down(caller));
    (answers ? usable : down).add(ordinal);
    return answers;
  };
  for (auto layout = map.layouts.rbegin(); layout->epoch() != parents.epoch(); ++layout)
    if (std::ranges::all_of(layout->targets(), is_usable)) return layout->epoch();
  return parents.epoch();
}

// Home is the name's authority, the backup the next in rank; both stay what they are whatever the name becomes.
Result<wire::DirRecord> plan(const Namespace& ns, const NodePtr& dir, std::string_view name, const Id& id,
                             const Caller& caller) {
  const auto map = ns.topology.map();
  const wire::DirRecord parent = dir->record();
  const Layout* layout = map->layout(parent.epoch);
  if (!layout) return fail(EIO);
  const uint16_t home = layout->place(parent.id, name);
  if (home == 0) return fail(EIO);
  wire::DirRecord record{};
  record.id = id;
  record.parent = parent.id;
  // During a task the movers would have to come back for any other.
  const bool takes_newest = layout == &map->newest_layout() || map->has_running_task();
  record.epoch = takes_newest ? map->newest_layout().epoch() : choose_epoch(ns, *map, *layout, caller);
  record.home = home;
  record.backup = ns.topology.choose_backup(*layout, parent.id, name, home);
  record.change = 1;
  record.home_generation = 1;
  record.role = wire::kRoleHome | wire::kRoleMember;
  record.set.add(record.home);
  return record;
}

// A new directory is empty until this mount makes a name in it, or home takes its word back, as it does before the set
// grows.
void note_empty(const NodePtr& dir, const wire::EntryBody& made, const Grant& home) {
  if (made.existed || made.dir.epoch == 0) return;
  dir->directory().names.use([&](KnownNames& names) {
    names.begin();
    names.complete({home});
  });
}

}  // namespace

Result<Entry> make_directory(const Namespace& ns, const NodePtr& dir, std::string_view name, uint32_t mode,
                             const Caller& caller) {
  if (auto good = wire::check_name(name); !good) return fail(good.error());
  ns.coherence.will_make(dir, name);
  Patience patience;
  for (int tries = 0; tries < kMkdirTriesMax;) {
    if (dir->record().epoch == 0) {
      auto there = resolve(ns, dir, name, caller);
      if (there) return fail(EEXIST);
      if (there.error().code != ENOENT) return fail(there.error());
    }
    if (ns.topology.hashed(dir, name) == 0)  // an epoch that this map does not know
      if (auto newer = ns.topology.fetch_map(dir->record().home); !newer) return fail(newer.error());
    const uint32_t epoch = dir->record().epoch;  // before home is chosen
    auto record = plan(ns, dir, name, ns.directory_ids.next(), caller);
    if (!record) return fail(record.error());
    const auto make = [&](const wire::DirRef& parent) {
      return wire::Request(wire::Op::kMkdir, wire::MkdirBody{parent, mode, 0, *record}, name);
    };
    const auto home = ns.router.call_dir(record->home, dir, IfAbsent::kMaterialize, make, caller, nullptr, epoch);
    if (home) {
      auto body = home->body<wire::EntryBody>();
      if (!body) return fail(body.error());
      auto entry = ns.cache.entry_from(*body, dir, name, record->home, grant_of(*home));
      if (!entry) return entry;
      entry->attr.nlink = 2;
      entry->node->directory().changes.note_at(record->home);  // an fsync of it waits for home
      note_empty(entry->node, *body, grant_of(*home));
      ns.backups.make(*body, name);
      return entry;
    }
    switch (home.error().code) {
      case EBUSY:
      case wire::kLeaving:
        if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return fail(waited.error());
        break;
      case wire::kEpochOld: ++tries; break;  // the record is the newest now
      default: return fail(home.error());
    }
  }
  return fail(EIO);
}

}  // namespace voldfs::dht
