#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "brick/store/disk/id_folder.h"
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
  const BrickScan* home = pass.brick(copy.record->home);
  return home != nullptr && home->directory(copy.id) == nullptr ? home : nullptr;
}

// Whether the directory lives on. An empty backup or skeleton may have missed its removal.
bool is_worth_a_home(const RepairPass& pass, const ScannedDirectory& copy, const BrickScan& home) {
  const bool has_names = std::ranges::any_of(copy.entries, [](const auto& entry) {
    return entry->directory == nullptr || entry->is_stub() || entry->directory->has_role(wire::kRoleHome);
  });
  return has_names ||
         (!is_buried(home, copy.id) && (copy.has_role(wire::kRoleMember) || !pass.stubs_of(copy.id).empty()));
}

// rmdir(2) refuses one that has something in it.
Result<void> remove_empty_copy(const BrickScan& scan, const ScannedDirectory& copy) {
  if (copy.entry == nullptr) return system_result(::unlinkat(scan.dot.get(), copy.path_in_dot.c_str(), AT_REMOVEDIR));
  const auto parent = open_scanned(scan, *copy.entry->dir);
  if (!parent) return fail(parent.error());
  return keeping_mtime(
      parent->get(), [&] { return system_result(::unlinkat(parent->get(), copy.entry->name.c_str(), AT_REMOVEDIR)); });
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

bool lacks_membership(const ScannedDirectory& copy) {
  return copy.record && !copy.has_role(wire::kRoleMember | wire::kRoleHome) &&
         std::ranges::any_of(copy.entries, [](const auto& entry) { return !entry->directory && !entry->is_stub(); });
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
      if (lacks_membership(*copy)) {
        const auto joined = builder.open_in_tree(*scan, copy->id, true);
        pass.note(*scan, copy->path(), joined ? Result<void>() : fail(joined.error()));
      }
    }
  }
}

void repair_copies(RepairPass& pass) {
  DirectoryBuilder builder(pass);
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (auto each = scan->directories.rbegin(); each != scan->directories.rend(); ++each) {  // before its parent
      const auto& directory = *each;
      if (const BrickScan* home = missing_home(pass, *directory)) {
        if (is_worth_a_home(pass, *directory, *home)) continue;  // which could not be made
        const auto removed = remove_empty_copy(*scan, *directory);
        if (removed || removed.error().code != ENOTEMPTY) pass.note(*scan, directory->path(), removed);
      } else if (directory->has_role(wire::kRoleHome) && !directory->has_role(wire::kRoleFound) &&
                 !pass.is_in_flight(directory->id)) {
        widen_home(pass, *scan, *directory);
        for (const auto& [other_ordinal, other] : pass.bricks())
          if (other != scan) repair_copy(pass, builder, *other, *directory);
      }
    }
  }
}

}  // namespace voldfs::check
