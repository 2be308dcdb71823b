#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "brick/store/disk/handles/id_folder.h"
#include "tools/check/directory_builder.h"

// Repairs of directories: homes, sets and backups.
namespace voldfs::check {
namespace {

bool is_buried(const BrickScan& scan, const Id& id) { return std::ranges::binary_search(scan.tombs, id); }

Result<void> remove_tombstone(const BrickScan& scan, const Id& id) {
  if (!is_buried(scan, id)) return {};
  const std::string path = "tombs/" + store::IdFolder::path(id);
  return ::unlinkat(scan.dot.get(), path.c_str(), 0) == 0 || errno == ENOENT ? Result<void>() : fail_errno();
}

// The brick that should be the home of this copy and does not have it. Null: there is none, or it is not named.
const BrickScan* missing_home(const RepairPass& pass, const ScannedDirectory& copy) {
  if (!copy.record || copy.has_role(wire::kRoleHome) || pass.is_in_flight(copy.id)) return nullptr;
  const BrickScan* home = pass.home_of(*copy.record);
  return home != nullptr && home->directory(copy.id) == nullptr ? home : nullptr;
}

// Whether the copy has missed a removal, and the directory's last home has left the volume since.
bool has_outlived_its_home(const RepairPass& pass, const ScannedDirectory& copy) {
  return copy.record && !copy.has_role(wire::kRoleMember) && pass.has_all_bricks() && pass.stubs_of(copy.id).empty() &&
         is_gone_brick(pass.map(), pass.placement().current(*copy.record).home);
}

// Whether the directory lives on. An empty backup or skeleton may have missed its removal.
bool is_worth_a_home(const RepairPass& pass, const ScannedDirectory& copy, const BrickScan& home) {
  const bool has_names = std::ranges::any_of(copy.entries, [](const auto& entry) {
    return entry->directory == nullptr || entry->is_stub() || entry->directory->has_role(wire::kRoleHome);
  });
  return has_names ||
         (!is_buried(home, copy.id) && (copy.has_role(wire::kRoleMember) || !pass.stubs_of(copy.id).empty()));
}

// Home's set gets all members, and its counter goes to the highest of the copies'.
void widen_home(RepairPass& pass, const BrickScan& scan, const ScannedDirectory& home) {
  wire::DirRecord record = *home.record;
  for (const auto& [ordinal, other] : pass.bricks()) {
    const ScannedDirectory* copy = other->directory(home.id);
    if (copy == nullptr || !copy->record || other == &scan) continue;
    // A brick that has joined the volume has the root, and is in its set from the first name on.
    if (copy->has_role(wire::kRoleMember) && home.id != kRootId) record.set.add(ordinal);
    record.change = std::max(record.change, copy->record->change);
  }
  if (store::encode_directory(record) == store::encode_directory(*home.record)) return;
  const auto fd = open_scanned(scan, home);
  pass.note(scan, home.path(), fd ? write_record(fd->get(), record) : fail(fd.error()));
}

// Whether a copy that lies in the tree has missed a rename. It follows that when the brick serves, if it stays behind.
bool is_misplaced(const ScannedDirectory& copy, const DirectoryBuilder::Source& source) {
  return copy.entry != nullptr && !source.name.empty() &&
         (copy.entry->name != source.name || copy.entry->dir->id != source.record.parent);
}

void repair_copy(RepairPass& pass, DirectoryBuilder& builder, const BrickScan& scan, const ScannedDirectory& home) {
  const uint16_t ordinal = scan.identity.ordinal;
  const ScannedDirectory* copy = scan.directory(home.id);
  const bool is_backup = home.record->backup == ordinal;
  if (copy == nullptr ? !is_backup : copy->has_role(wire::kRoleHome | wire::kRoleFound)) return;
  if (copy != nullptr && copy->record) {
    const bool is_behind = copy->record->change < home.record->change;
    const bool is_stale_backup = is_backup && (!copy->has_role(wire::kRoleBackup) || is_behind);
    const bool differs = copy->has_role(wire::kRoleBackup | wire::kRoleMember) && copy->attributes != home.attributes &&
                         (!is_behind || copy->record->change == 0);
    if (!is_stale_backup && !differs) return;
  }
  const auto source = builder.source_of(home.id);
  if (!source || (copy != nullptr && is_misplaced(*copy, *source))) return;
  const Result<void> unburied = remove_tombstone(scan, home.id);
  pass.note(scan, home.path(), unburied ? builder.update_copy(scan, *source) : unburied);
}

bool lacks_membership(const RepairPass& pass, const BrickScan& scan, const ScannedDirectory& copy) {
  if (!copy.record || copy.has_role(wire::kRoleMember | wire::kRoleHome)) return false;
  return std::ranges::any_of(copy.entries, [&](const auto& entry) {
    if (entry->directory == nullptr && !entry->is_stub()) return true;
    const bool may_be_name = entry->is_stub() || is_settled_home(*entry->directory);
    return may_be_name && pass.hashed(*copy.record, entry->name) == scan.identity.ordinal;
  });
}

bool is_movable(const RepairPass& pass, const ScannedDirectory& directory) {
  return directory.entry != nullptr && directory.entry->dir->record && !directory.entry->dir->id.is_none() &&
         !directory.id.is_none() && !pass.is_in_flight(directory.id);
}

// The name that the other bricks know a directory by in the parent of home's record. Without one, home's own.
std::string name_in_recorded_parent(const RepairPass& pass, const ScannedDirectory& home) {
  for (const auto& [ordinal, scan] : pass.bricks()) {
    const ScannedDirectory* copy = scan->directory(home.id);
    if (copy != nullptr && copy->entry != nullptr && copy->entry->dir->id == home.record->parent)
      return copy->entry->name;
  }
  return home.entry->name;
}

// Where a home belongs: under the name of its stub, or else in the parent of its record. Empty: it stays.
std::optional<DirectoryBuilder::Source> place_of_home(const RepairPass& pass, const DirectoryBuilder& builder,
                                                      const BrickScan& scan, const ScannedDirectory& home) {
  const ScannedEntry& entry = *home.entry;
  const bool is_in_parent = entry.dir->id == home.record->parent;
  const auto& stubs = pass.stubs_of(home.id);
  const auto is_here = [&entry](const ScannedEntry* stub) {
    return stub->dir->id == entry.dir->id && stub->name == entry.name;
  };
  const auto own_stub = std::ranges::find_if(stubs, is_here);
  if (is_in_parent && (stubs.empty() || own_stub != stubs.end())) return std::nullopt;
  DirectoryBuilder::Source place{&scan, &home, *home.record, entry.name};
  if (!stubs.empty()) {
    const ScannedEntry& stub = own_stub != stubs.end() ? **own_stub : *stubs.front();
    const ScannedDirectory* there = scan.directory(stub.dir->id);
    const ScannedEntry* in_the_way = there != nullptr ? there->entry_named(stub.name) : nullptr;
    const bool is_taken = in_the_way != nullptr && (in_the_way != &stub || stub.is_named_copy());
    if (!stub.dir->record || (is_in_parent && is_taken)) return std::nullopt;
    place.record.parent = stub.dir->id;
    place.name = stub.name;
  } else if (builder.source_of(home.record->parent)) {
    place.name = name_in_recorded_parent(pass, home);
  } else if (pass.has_all_bricks()) {
    place.record.parent = entry.dir->id;  // the recorded parent is on no brick
  } else {
    return std::nullopt;
  }
  return place;
}

// Where a copy belongs: under the name that its home lies under. Empty: it stays. If that path is taken, the copy is
// parked only where its present name hashes to this brick, because a listing could show that name.
std::optional<DirectoryBuilder::Source> place_of_copy(const RepairPass& pass, const BrickScan& scan,
                                                      const ScannedDirectory& copy) {
  const BrickScan* at_home = pass.home_of(*copy.record);
  const ScannedDirectory* home = at_home != nullptr ? at_home->directory(copy.id) : nullptr;
  if (home == nullptr || !is_settled_home(*home) || home->entry == nullptr || copy.entry->is_stub() ||
      home->entry->dir->id != home->record->parent)
    return std::nullopt;
  const DirectoryBuilder::Source place{at_home, home, *home->record, home->entry->name};
  if (!is_misplaced(copy, place)) return std::nullopt;
  const ScannedDirectory* there = scan.directory(place.record.parent);
  const ScannedEntry* in_the_way = there != nullptr ? there->entry_named(place.name) : nullptr;
  const bool is_free = in_the_way == nullptr || (in_the_way->stub && in_the_way->stub->object == copy.id);
  const bool is_listed = pass.hashed(*copy.entry->dir->record, copy.entry->name) == scan.identity.ordinal;
  return is_free || is_listed ? std::optional(place) : std::nullopt;
}

}  // namespace

void repair_homes(RepairPass& pass) {
  DirectoryBuilder builder(pass);
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (const auto& copy : scan->directories) {
      if (is_buried(*scan, copy->id)) pass.note(*scan, copy->path(), remove_tombstone(*scan, copy->id));
      if (const BrickScan* home = missing_home(pass, *copy); home != nullptr && is_worth_a_home(pass, *copy, *home)) {
        const auto made = builder.open_in_tree(*home, copy->id, false);
        pass.note(*home, copy->path(), made ? remove_tombstone(*home, copy->id) : fail(made.error()));
      }
      if (lacks_membership(pass, *scan, *copy)) {
        const auto joined = builder.open_in_tree(*scan, copy->id, true);
        pass.note(*scan, copy->path(), joined ? Result<void>() : fail(joined.error()));
      }
    }
  }
}

void repair_home_paths(RepairPass& pass) {
  DirectoryBuilder builder(pass);
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (const auto& home : scan->directories) {
      if (!is_settled_home(*home) || !is_movable(pass, *home)) continue;
      if (const auto place = place_of_home(pass, builder, *scan, *home))
        pass.note(*scan, home->path(), builder.move(*scan, *home, *place));
    }
  }
}

void repair_copy_paths(RepairPass& pass) {
  DirectoryBuilder builder(pass);
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (const auto& copy : scan->directories) {
      if (!copy->record || copy->has_role(wire::kRoleHome) || !is_movable(pass, *copy)) continue;
      if (const auto place = place_of_copy(pass, *scan, *copy))
        pass.note(*scan, copy->path(), builder.move(*scan, *copy, *place));
    }
  }
}

void repair_copies(RepairPass& pass) {
  DirectoryBuilder builder(pass);
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (auto each = scan->directories.rbegin(); each != scan->directories.rend(); ++each) {  // before its parent
      const auto& directory = *each;
      const BrickScan* home = missing_home(pass, *directory);
      if (home != nullptr || has_outlived_its_home(pass, *directory)) {
        if (home != nullptr && is_worth_a_home(pass, *directory, *home)) continue;  // which could not be made
        const auto removed = remove_empty_directory(*scan, *directory);
        if (removed || removed.error().code != ENOTEMPTY) pass.note(*scan, directory->path(), removed);
      } else if (is_settled_home(*directory) && !pass.is_in_flight(directory->id)) {
        widen_home(pass, *scan, *directory);
        for (const auto& [other_ordinal, other] : pass.bricks())
          if (other != scan) repair_copy(pass, builder, *other, *directory);
      }
    }
  }
}

}  // namespace voldfs::check
