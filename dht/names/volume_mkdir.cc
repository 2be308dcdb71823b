#include "dht/route/backup_copies.h"
#include "dht/names/name_wait.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

namespace {

constexpr int kMkdirTriesMax = 16;

// Home is the name's authority, the backup the next in rank; both stay what they are whatever the name becomes.
Result<wire::DirRecord> plan(const Volume::Impl& volume, const NodePtr& dir, std::string_view name, const Id& id) {
  const auto map = volume.map();
  const wire::DirRecord parent = dir->record();
  const Layout* layout = map->layout(parent.epoch);
  if (!layout) return fail(EIO);
  const std::vector<uint16_t> rank = layout->rank(parent.id, name, volume.dir_copies());
  if (rank.empty()) return fail(EIO);
  wire::DirRecord record{};
  record.id = id;
  record.parent = parent.id;
  record.epoch = map->newest_layout().epoch();
  record.home = rank[0];
  record.backup = rank.size() > 1 ? rank[1] : uint16_t{0};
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
  dir->use_known_names([&](KnownNames& names) {
    names.begin();
    names.complete({home});
  });
}

}  // namespace

Result<Entry> Volume::mkdir(const NodePtr& dir, std::string_view name, uint32_t mode, const Caller& caller) {
  Impl& impl = *impl_;
  if (auto good = wire::check_name(name); !good) return fail(good.error());
  impl.will_make(dir, name);
  Patience patience;
  for (int tries = 0; tries < kMkdirTriesMax;) {
    if (dir->record().epoch == 0) {
      auto there = resolve(impl, dir, name, caller);
      if (there) return fail(EEXIST);
      if (there.error().code != ENOENT) return fail(there.error());
    }
    if (impl.hashed(dir, name) == 0)  // an epoch that this map does not know
      if (auto newer = impl.fetch_map(dir->record().home); !newer) return fail(newer.error());
    auto record = plan(impl, dir, name, impl.directory_ids.next());
    if (!record) return fail(record.error());
    const auto make = [&](const wire::DirRef& parent) {
      return wire::Request(wire::Op::kMkdir, wire::MkdirBody{parent, mode, 0, *record}, name);
    };
    const auto home = impl.call_dir(record->home, dir, IfAbsent::kMaterialize, make, caller);
    if (home) {
      auto body = home->body<wire::EntryBody>();
      if (!body) return fail(body.error());
      auto entry = impl.entry_from(*body, dir, name, record->home, grant_of(*home));
      if (!entry) return entry;
      entry->attr.nlink = 2;
      entry->node->note_change_at(record->home);  // an fsync of it waits for home
      note_empty(entry->node, *body, grant_of(*home));
      impl.backup_copies->make(*body, name);
      return entry;
    }
    switch (home.error().code) {
      case EBUSY:
      case wire::kLeaving:
        if (auto waited = wait_for_name(impl, dir, name, patience, caller); !waited) return fail(waited.error());
        break;
      case wire::kEpochOld: ++tries; break;  // the record is the newest now
      default: return fail(home.error());
    }
  }
  return fail(EIO);
}

}  // namespace voldfs::dht
