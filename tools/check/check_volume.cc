#include "tools/check/check_volume.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <unordered_set>

#include "tools/check/attempts.h"
#include "tools/check/check_brick.h"
#include "tools/check/names.h"
#include "tools/check/roster.h"
#include "tools/check/snapshots.h"

namespace voldfs::check {

namespace {

using wire::ObjectType;

class VolumeCheck {
 public:
  VolumeCheck(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map)
      : map_(map),
        names_(scans, map),
        by_ordinal_(bricks_in_service(scans, map)),
        attempts_(by_ordinal_),
        found_(report_retired(scans, map)) {
    for (const auto& [ordinal, scan] : by_ordinal_) {
      index_stubs(*scan);
      in_transactions_.insert(scan->in_transactions.begin(), scan->in_transactions.end());
      if (scan->owes_scrub) unless_lost_ = Severity::kPending;
    }
  }

  Findings run() {
    for (const auto& [ordinal, scan] : by_ordinal_) {
      identity(*scan);
      for (const auto& directory : scan->directories) {
        this->directory(*scan, *directory);
        for (const auto& entry : directory->entries) this->entry(*scan, *entry);
      }
    }
    unique_ids();
    links();
    rings();
    std::ranges::move(check_snapshot_lists(by_ordinal_), std::back_inserter(found_));
    return std::move(found_);
  }

 private:
  void find(const BrickScan& scan, Severity severity, const char* kind, const std::string& path,
            const std::string& sentence) {
    found_.push_back({severity, kind, scan.path, path, sentence, false});
  }
  const BrickScan* brick(uint16_t ordinal) const {
    auto at = by_ordinal_.find(ordinal);
    return at == by_ordinal_.end() ? nullptr : at->second;
  }

  void index_stubs(const BrickScan& scan) {
    for (const auto& directory : scan.directories) {
      for (const auto& entry : directory->entries) {
        if (entry->stub && !placement_.is_shadow(scan, *entry)) stubs_[entry->stub->object].push_back(entry.get());
      }
    }
  }

  void identity(const BrickScan& scan) {
    const auto* entry = map_.brick(scan.identity.brick);
    if (scan.identity.volume != map_.volume) {
      find(scan, Severity::kError, "volume", "/", "belongs to a different volume than the volume map");
    } else if (!entry) {
      find(scan, Severity::kError, "volume", "/", "is not a brick in the volume map");
    } else if (entry->ordinal != scan.identity.ordinal) {
      find(scan, Severity::kError, "volume", "/", "has a different brick number than in the volume map");
    } else if (entry->generation < scan.identity.generation) {
      find(scan, Severity::kError, "volume", "/",
           "has replaced a lost disk, but the volume map predates the replacement");
    } else if (scan.identity.has_moves && !map_.task) {
      // The brick writes its identity before the map.
      find(scan, scan.map && scan.map->task ? Severity::kError : Severity::kPending, "volume", "/",
           "has taken part in a rebalance, but the volume map predates the rebalance");
    }
  }

  void directory(const BrickScan& scan, const ScannedDirectory& directory) {
    if (!directory.record) return;
    if (directory.record->epoch > map_.newest_layout().epoch()) {
      find(scan, Severity::kError, "record", directory.path(),
           "has layout epoch " + std::to_string(directory.record->epoch) + ", which is newer than the volume map");
    }
    shadows(scan, directory);
    if (attempts_.holds(directory.id)) return;
    missed_change(scan, directory);
    if (directory.has_role(wire::kRoleHome)) {
      home(scan, directory);
    } else {
      copy(scan, directory);
    }
    if (!scan.whole) return;  // a subdirectory that cannot be read counts all the same
    if (attempts_.holds_names_of(directory.id)) return;
    const uint32_t counted = count_subdirectories(scan, directory, placement_);
    if (counted != directory.record->subdirectories) {
      find(scan, Severity::kError, "subdirectories", directory.path(),
           "has a recorded count of " + std::to_string(directory.record->subdirectories) +
               " subdirectories, but contains " + std::to_string(counted));
    }
  }

  void shadows(const BrickScan& scan, const ScannedDirectory& directory) {
    const auto count =
        std::ranges::count_if(directory.entries, [&](const auto& entry) { return placement_.is_shadow(scan, *entry); });
    if (count != 0)
      find(scan, Severity::kNote, "shadow", directory.path(),
           "contains link stubs of another layout, which mounts do not show: " + std::to_string(count));
  }

  // A flip or a handover ends only when it has reached every member and the backup.
  void missed_change(const BrickScan& scan, const ScannedDirectory& copy) {
    if (!must_be_current(copy, scan.identity.ordinal)) return;
    const wire::DirRecord& record = *copy.record;
    const wire::DirRecord current = placement_.current(record);
    const Severity severity = copy.has_role(wire::kRoleMember) ? unless_lost_ : Severity::kPending;
    if (current.epoch != record.epoch)
      find(scan, severity, "epoch", copy.path(),
           "has layout epoch " + std::to_string(record.epoch) + ", but on another brick it has epoch " +
               std::to_string(current.epoch));
    if (wire::age_of_record(current) != wire::age_of_record(record))
      find(scan, severity, "generation", copy.path(), "has missed a change of the directory's home or backup brick");
  }

  void gone_bricks(const BrickScan& scan, const ScannedDirectory& home) {
    if (is_gone_brick(map_, placement_.current(*home.record).backup))
      find(scan, Severity::kNote, "backup", home.path(),
           "has no backup copy, because its backup brick has been removed");
    const dht::Layout* layout = placement_.layout_of(*home.record);
    const auto is_missed = [this](const dht::Target& target) {
      return target.weight != 0 && is_gone_brick(map_, target.ordinal);
    };
    if (layout && std::ranges::any_of(layout->targets(), is_missed))
      find(scan, Severity::kError, "layout", home.path(),
           "has a layout that places files on a brick that has been removed");
  }

  // Home's record names the bricks that may hold names of the directory, and its backup.
  void home(const BrickScan& scan, const ScannedDirectory& home) {
    const wire::DirRecord& record = *home.record;
    gone_bricks(scan, home);
    for (const auto& [ordinal, other] : by_ordinal_) {
      if (other == &scan) continue;
      const ScannedDirectory* copy = other->directory(home.id);
      if (record.set.has(ordinal) && !copy) {
        find(scan, Severity::kNote, "set", home.path(),
             "may be on " + other->path + " too, but has not been created there yet");
      }
      if (record.backup == ordinal && (!copy || !copy->has_role(wire::kRoleBackup))) {
        find(scan, Severity::kPending, "backup", home.path(),
             "should have a backup copy on " + other->path + ", but the copy is missing");
      }
    }
  }

  void copy(const BrickScan& scan, const ScannedDirectory& copy) {
    const wire::DirRecord& record = *copy.record;
    const uint16_t own = scan.identity.ordinal, home_ordinal = placement_.current(record).home;
    const BrickScan* at_home = brick(home_ordinal);
    if (!placement_.is_known(copy.id) || (!at_home && !is_gone_brick(map_, home_ordinal))) return;
    const ScannedDirectory* home = at_home ? at_home->directory(copy.id) : nullptr;
    const std::string path = copy.path();
    if (!home || !home->has_role(wire::kRoleHome)) {
      // Nobody tells a former backup of a removal.
      const bool is_former_backup = record.role == wire::kRoleBackup && record.backup != own;
      const Severity left_over = is_former_backup ? Severity::kNote : Severity::kPending;
      return find(scan, copy.has_role(wire::kRoleMember) ? Severity::kError : left_over, "no-home", path,
                  at_home ? "is a copy of a directory that is missing from its home brick " + at_home->path
                          : "is a copy of a directory whose home brick has been removed from the volume");
    }
    if (!home->record) return;
    // A brick that has joined the volume has the root from the start; home hears of it with the first name there.
    if (copy.has_role(wire::kRoleMember) && copy.id != kRootId && !home->record->set.has(own)) {
      find(scan, Severity::kError, "set", path,
           "is marked as a member on this brick, but its home brick does not list this brick");
    }
    // Epochs 0 and 1 place names alike: the root of a brick that had no files says 1, while home looks on all bricks
    // for other's.
    const bool is_newer_epoch = record.epoch > std::max<uint32_t>(home->record->epoch, 1);
    if (record.change > home->record->change || is_newer_epoch) {
      find(scan, Severity::kError, "change", path, "has a newer directory record than its home brick");
    }
    if (is_backup(scan, copy, *home) && record.change != 0 && record.change < home->record->change) {
      find(scan, Severity::kPending, "backup", path,
           "is a backup copy that is older than the directory on its home brick");
    }
    attributes(scan, copy, *home);
  }

  bool is_backup(const BrickScan& scan, const ScannedDirectory& copy, const ScannedDirectory& home) const {
    return copy.has_role(wire::kRoleBackup) && (!map_.task || home.record->backup == scan.identity.ordinal);
  }

  // A copy that is behind has what home had; a root that no mount has met yet, what its directory was made with.
  void attributes(const BrickScan& scan, const ScannedDirectory& copy, const ScannedDirectory& home) {
    const uint64_t change = copy.record->change;
    const bool is_member = copy.has_role(wire::kRoleMember) && home.record->set.has(scan.identity.ordinal);
    const bool counts = (is_backup(scan, copy, home) || is_member) && !copy.has_role(wire::kRoleFound);
    if (!counts || copy.attributes == home.attributes || (change != 0 && change != home.record->change)) return;
    find(scan, change == 0 ? Severity::kPending : unless_lost_, "attributes", copy.path(),
         "differs in mode, owner or attributes from the directory on its home brick, " + home.path());
  }

  void entry(const BrickScan& scan, const ScannedEntry& entry) {
    if (is_held(entry) || placement_.is_shadow(scan, entry)) return;
    if (entry.stub) return stub(scan, entry);
    if (entry.is_stub()) return;
    if (is_hidden(entry))
      return find(scan, Severity::kNote, "name-twice", entry.path(),
                  "was created directly in the brick, and is hidden by an entry of the same name on another brick");
    if (entry.directory) {
      if (!entry.directory->has_role(wire::kRoleHome)) return;  // where a copy lies is a convenience
    } else if (!entry.id) {
      return;
    }
    off_hash(scan, entry);
  }

  // A flip has prepared the names of files, and changes those of subdirectories only after its commit.
  bool is_held(const ScannedEntry& entry) const {
    const bool is_directory = entry.directory || (entry.stub && entry.stub->type == ObjectType::kDirectory);
    return attempts_.holds(entry.stub ? entry.stub->object : entry.id.value_or(Id{})) ||
           (is_directory && attempts_.holds(entry.dir->id));
  }

  // disk-format.md, rule 4.
  bool is_hidden(const ScannedEntry& entry) const {
    const bool by_hand = entry.directory ? !entry.directory->record || entry.directory->has_role(wire::kRoleFound)
                                         : !entry.id || (entry.id->is_adopted() && stubs_.count(*entry.id) == 0);
    return by_hand && !entry.leaving && names_.find(*entry.dir, entry.name) && !names_.lead_to(entry);
  }

  void on_hash(const BrickScan& scan, const ScannedEntry& entry) {
    const bool is_elsewhere = entry.directory && entry.directory->has_role(wire::kRoleOffHash) && !entry.leaving;
    if (is_elsewhere && !stubs_.contains(entry.directory->id))
      find(scan, unless_lost_, "role", entry.path(),
           "is hidden, because its directory record refers to a link stub on another brick, and that stub is missing");
  }

  // An entry that is not on its authority is there because a stub at the authority leads to it.
  void off_hash(const BrickScan& scan, const ScannedEntry& entry) {
    const uint16_t authority = placement_.authority_of(*entry.dir, entry.name);
    if (authority == scan.identity.ordinal) return on_hash(scan, entry);
    if (authority == 0) return;
    const BrickScan* at = brick(authority);
    if (!at) return;
    const Id id = entry.directory ? entry.directory->id : *entry.id;
    const ScannedDirectory* dir = at->directory(entry.dir->id);
    const ScannedEntry* claim = dir ? dir->entry_named(entry.name) : nullptr;
    if (claim && claim->stub && claim->stub->object == id && claim->stub->brick == scan.identity.brick) return;
    const bool led_to = stubs_.count(id) != 0 || entry.leaving || (!entry.directory && entry.nlink > 1) ||
                        in_transactions_.contains(id);
    find(scan, led_to ? Severity::kPending : Severity::kError, led_to ? "unsettled" : "orphan", entry.path(),
         led_to ? "is stored under a path that does not match its name in the volume"
                : "is unreachable, because its name hashes to brick " + at->path + ", which has " +
                      (claim ? "a different entry of that name" : "no entry of that name"));
  }

  void stub(const BrickScan& scan, const ScannedEntry& entry) {
    const wire::Link& link = *entry.stub;
    const std::string path = entry.path();
    const uint16_t authority = placement_.authority_of(*entry.dir, entry.name);
    if (authority != 0 && authority != scan.identity.ordinal) {
      find(scan, Severity::kError, "stub-misplaced", path,
           "is a link stub on a brick that its name does not hash to");
    }
    const auto* target = map_.brick(link.brick);
    if (!target)
      return find(scan, Severity::kError, "stub-dangling", path, "points to a brick that is not in the volume map");
    if (target->state == dht::BrickState::kGone && link.state != wire::LinkState::kPending)
      return find(scan, Severity::kError, "stub-dangling", path, "points to a brick that has been removed");
    const BrickScan* at = brick(target->ordinal);
    if (!at) return;
    const bool is_directory = link.type == ObjectType::kDirectory;
    const ScannedDirectory* home = at->directory(link.object);
    const bool there = is_directory ? home && home->has_role(wire::kRoleHome) : at->object(link.object) != nullptr;
    if (!there && link.state == wire::LinkState::kPending) return;  // reported as such
    if (!there) {
      return find(scan, Severity::kError, "stub-dangling", path,
                  "points to " + link.object.hex() + " on " + at->path + ", which does not exist");
    }
    if (!is_directory || link.state == wire::LinkState::kPending || entry.leaving) return;
    const ScannedEntry* const own = home->entry;
    const ScannedEntry* const name = own && !own->leaving ? names_.find(*own->dir, own->name) : nullptr;
    if (!name || name == &entry || name->leaving) return;
    const bool is_its_stub =
        name->stub && name->stub->object == link.object && name->stub->state == wire::LinkState::kCommitted;
    if (name == own || is_its_stub)
      find(scan, name == own ? Severity::kError : unless_lost_, "two-names", path,
           "points to a directory that has another name, " + own->path());
  }

  // Whoever goes up from a directory comes to the root; after a rename(2) into its own subtree he would not.
  void rings() {
    std::unordered_map<Id, std::pair<const BrickScan*, const ScannedDirectory*>> homes;
    for (const auto& [ordinal, scan] : by_ordinal_) {
      for (const auto& directory : scan->directories) {
        if (directory->has_role(wire::kRoleHome)) homes.try_emplace(directory->id, scan, directory.get());
      }
    }
    std::unordered_set<Id> good{kRootId};
    for (const auto& [id, home] : homes) {
      std::unordered_set<Id> way;
      Id at = id;
      while (!good.contains(at) && homes.contains(at) && way.insert(at).second)
        at = homes.at(at).second->record->parent;
      if (!way.contains(at)) {
        good.merge(way);  // where a home is missing, that has been said
        continue;
      }
      find(*home.first, Severity::kError, "ring", home.second->path(),
           "is in or below a loop of directories that contain each other");
    }
  }

  // Where two names of a file share a link, who removes one of them removes the file. Names that are being changed do
  // not count.
  void links() {
    const auto is_name = [this](const ScannedEntry* entry) {
      const bool is_changing = entry->leaving || (entry->stub && entry->stub->state == wire::LinkState::kPending);
      return !is_changing && names_.find(*entry->dir, entry->name) == entry;
    };
    for (const auto& [id, stubs] : stubs_) {
      if (attempts_.holds(id)) continue;
      for (const auto& [ordinal, scan] : by_ordinal_) {
        const auto links = scan->links(id);
        const auto names = std::ranges::count_if(stubs, is_name) + std::ranges::count_if(links, is_name);
        if (!links.empty() && names > links.front()->nlink)
          find(*scan, unless_lost_, "links", links.front()->path(),
               "has " + std::to_string(names) + " names, but a link count of " + std::to_string(links.front()->nlink));
      }
    }
  }

  // A directory has one home, and anything else is on one brick.
  void unique_ids() {
    std::map<Id, const BrickScan*> homes, objects;
    for (const auto& [ordinal, scan] : by_ordinal_) {
      for (const auto& [id, directories] : scan->directories_by_id) {
        // What a brick found it holds as its own until a mount has met it.
        if (!directories[0]->has_role(wire::kRoleHome) || directories[0]->has_role(wire::kRoleFound)) continue;
        claim(homes, id, *scan, directories[0]->path());
      }
      for (const ScannedEntry* entry : scan->objects) claim(objects, *entry->id, *scan, entry->path());
    }
  }
  void claim(std::map<Id, const BrickScan*>& owners, const Id& id, const BrickScan& scan, const std::string& path) {
    auto [at, first] = owners.try_emplace(id, &scan);
    if (first || at->second == &scan || attempts_.holds(id)) return;  // the second: a hard link
    // An empty disk takes itself for the root's home if the map says so.
    find(scan, id == kRootId && map_.task ? unless_lost_ : Severity::kError, "id-twice", path,
         "is on " + at->second->path + " too, with the same id");
  }

  const dht::VolumeMap& map_;
  const Names names_;
  const Placement& placement_ = names_.placement();
  const BricksByOrdinal by_ordinal_;
  const Attempts attempts_;
  std::unordered_map<Id, std::vector<const ScannedEntry*>> stubs_;  // by the object that they lead to
  Severity unless_lost_ = Severity::kError;                         // of what a scrub may mend
  std::unordered_set<Id> in_transactions_;
  Findings found_;
};

}  // namespace

uint32_t count_subdirectories(const BrickScan& scan, const ScannedDirectory& directory, const Placement& placement) {
  uint32_t count = 0;
  for (const auto& entry : directory.entries) {
    // As the brick counts, but for one that is about to say so of the name that it leaves.
    const auto is_home = [&entry](const ScannedDirectory& below) {
      return below.has_role(wire::kRoleHome) && !below.has_role(wire::kRoleFound) &&
             (!below.has_role(wire::kRoleOffHash) || entry->leaving);
    };
    const bool leads =
        entry->stub ? entry->stub->type == ObjectType::kDirectory : entry->directory && is_home(*entry->directory);
    if (!leads) continue;
    const uint16_t authority = placement.authority_of(directory, entry->name);
    if (authority == 0 || authority == scan.identity.ordinal) ++count;
  }
  return count;
}

Findings check_volume(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map) {
  return VolumeCheck(scans, map).run();
}

Findings check_all(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map) {
  Findings findings;
  for (const auto& scan : scans)
    if (!is_retired(*scan, map)) std::ranges::move(check_brick(*scan), std::back_inserter(findings));
  std::ranges::move(check_volume(scans, map), std::back_inserter(findings));
  return findings;
}

}  // namespace voldfs::check
