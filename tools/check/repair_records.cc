#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>

#include "brick/base/config/volume_options.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tools/check/check_brick.h"
#include "tools/check/directory_builder.h"
#include "tools/check/placement.h"

// Repairs of directories that lack their id or record, or whose role contradicts their record. Such a directory was
// made, copied or restored by hand. It becomes the brick's part of the directory that the other bricks have under its
// name, or else a new directory.
namespace voldfs::check {
namespace {

constexpr uint8_t kHomeRole = wire::kRoleHome | wire::kRoleMember;

bool is_sound(const ScannedDirectory& directory) {
  return !directory.id.is_none() && directory.record && !directory.has_role(wire::kRoleFound);
}

bool lies_among_backups(const ScannedDirectory& directory) { return directory.path_in_dot.starts_with("backup/"); }

bool has_fitting_role(const BrickScan& scan, const ScannedDirectory& directory) {
  const uint16_t ordinal = scan.identity.ordinal;
  const wire::DirRecord& record = *directory.record;
  if (!has_fitting_backup_role(scan, directory)) return false;
  if (lies_among_backups(directory)) return record.role == wire::kRoleBackup;
  const int role = record.role & ~wire::kRoleBackup;
  if (record.home == ordinal) return (role & ~wire::kRoleOffHash) == kHomeRole && record.set.has(ordinal);
  return record.role != 0 && (role == 0 || role == wire::kRoleMember || role == wire::kRoleSkeleton);
}

Result<void> write_identity(const BrickScan& scan, const ScannedDirectory& directory, const wire::DirRecord& record) {
  const auto fd = open_scanned(scan, directory);
  if (!fd) return fail(fd.error());
  return write_record(fd->get(), record).and_then([&] { return store::set_id(fd->get(), record.id); });
}

// Goes through each brick's directories from the top, so that a whole tree takes one pass.
class RecordRepair {
 public:
  explicit RecordRepair(RepairPass& pass) : pass_(pass), builder_(pass) {
    for (const auto& [ordinal, scan] : pass.bricks())
      for (const auto& directory : scan->directories)
        if (lies_among_backups(*directory) && is_sound(*directory)) backups_[directory->path_in_dot] = directory.get();
  }

  void repair(const BrickScan& scan, const ScannedDirectory& directory) {
    if (pass_.is_in_flight(directory.id)) return;
    if (is_sound(directory)) {
      const wire::DirRecord& own = *directory.record;
      const wire::DirRecord current = pass_.placement().current(own);
      const bool is_behind = must_be_current(directory, scan.identity.ordinal) &&
                             (current.epoch != own.epoch || wire::age_of_record(current) != wire::age_of_record(own));
      if (is_behind || !has_fitting_role(scan, directory)) give(scan, directory, current);
    } else if (lies_among_backups(directory)) {
      // A backup is made again from its home. Without CAP_SYS_ADMIN no directory shows an id, not even the root.
      if (directory.entries.empty() && scan.root_directory().id == kRootId)
        pass_.note(scan, directory.path(), remove_empty_directory(scan, directory));
    } else if (&directory == &scan.root_directory()) {
      repair_root(scan, directory);
    } else if (!directory.id.is_none() && has_sound_copy(directory.id)) {
      const auto source = builder_.source_of(directory.id);
      if (is_sound(*source->copy)) give(scan, directory, source->record);  // otherwise its adoption is under way
    } else if (const wire::DirRecord* parent = parent_of(directory)) {
      repair_by_name(scan, directory, *parent);
    }
  }

 private:
  // Null: it is not known, or the directory lies outside of the tree.
  const wire::DirRecord* parent_of(const ScannedDirectory& directory) const {
    if (directory.entry == nullptr) return nullptr;
    const ScannedDirectory* parent = directory.entry->dir;
    if (const auto given = given_.find(parent); given != given_.end()) return &given->second;
    return is_sound(*parent) ? &*parent->record : nullptr;
  }

  bool has_sound_copy(const Id& id) const {
    return std::ranges::any_of(pass_.bricks(), [&id](const auto& brick) {
      const ScannedDirectory* copy = brick.second->directory(id);
      return copy != nullptr && is_sound(*copy);
    });
  }

  // The record with the role that it means for this directory.
  wire::DirRecord with_role(const BrickScan& scan, const ScannedDirectory& directory, wire::DirRecord record) const {
    const uint16_t ordinal = scan.identity.ordinal;
    if (record.home == ordinal || record.id == kRootId) record.set.add(ordinal);
    record.role = wire::role_of_copy(record, ordinal, !lies_among_backups(directory));
    if (record.home != ordinal) return record;
    const wire::DirRecord* parent = parent_of(directory);
    const bool is_off_hash = parent != nullptr ? pass_.hashed(*parent, directory.entry->name) != ordinal
                                               : directory.has_role(wire::kRoleOffHash);
    record.role = static_cast<uint8_t>(record.role | kHomeRole | (is_off_hash ? wire::kRoleOffHash : 0));
    return record;
  }

  // The directory keeps its own attributes.
  void give(const BrickScan& scan, const ScannedDirectory& directory, const wire::DirRecord& known) {
    const wire::DirRecord record = with_role(scan, directory, known);
    const bool is_no_backup = lies_among_backups(directory) && record.role != wire::kRoleBackup;
    const auto done = is_no_backup ? remove_empty_directory(scan, directory) : write_identity(scan, directory, record);
    pass_.note(scan, directory.path(), done);
    if (done) given_[&directory] = record;
  }

  void repair_root(const BrickScan& scan, const ScannedDirectory& root) {
    if (root.record && root.id.is_none()) {
      wire::DirRecord record = *root.record;
      record.id = kRootId;
      pass_.note(scan, "/", write_identity(scan, root, record));
    } else if (const auto source = builder_.source_of(kRootId); source && !root.record) {
      give(scan, root, source->record);
    }
  }

  // Whether a copy that lies under a name has missed no rename: its home is gone, or lies there too.
  bool is_under_its_name(const ScannedDirectory& copy, const Id& parent, const std::string& name) const {
    const BrickScan* at_home = pass_.home_of(*copy.record);
    if (at_home == nullptr || copy.record->parent != parent) return false;
    const ScannedDirectory* home = at_home->directory(copy.id);
    return home == nullptr || (home->entry != nullptr && home->entry->dir->id == parent && home->entry->name == name);
  }

  // The directory that the named bricks have under the name. None: there is none.
  Id find_by_name(const wire::DirRecord& parent, const std::string& name) const {
    const uint16_t authority = pass_.hashed(parent, name);
    Id id;
    for (const auto& [ordinal, scan] : pass_.bricks()) {
      const ScannedDirectory* dir = scan->directory(parent.id);
      const ScannedEntry* entry = dir != nullptr ? dir->entry_named(name) : nullptr;
      if (entry == nullptr) continue;
      if (ordinal == authority && entry->stub && entry->stub->type == wire::ObjectType::kDirectory)
        return entry->stub->object;
      const ScannedDirectory* copy = entry->directory;
      if (copy == nullptr || !is_sound(*copy) || !is_under_its_name(*copy, parent.id, name)) continue;
      if (ordinal == authority && copy->has_role(wire::kRoleHome)) return copy->id;
      id = copy->id;
    }
    const auto backup = backups_.find(backup_path_of(parent.id, name));
    const bool has_backup = backup != backups_.end() && is_under_its_name(*backup->second, parent.id, name);
    return id.is_none() && has_backup ? backup->second->id : id;
  }

  void repair_by_name(const BrickScan& scan, const ScannedDirectory& directory, const wire::DirRecord& parent) {
    const std::string& name = directory.entry->name;
    const bool has_own_id = !directory.id.is_none() && !directory.has_role(wire::kRoleFound);
    const Id id = has_own_id ? Id{} : find_by_name(parent, name);
    if (const auto source = id.is_none() ? std::nullopt : builder_.source_of(id)) {
      if (!is_sound(*source->copy)) return;  // its adoption is under way
      const ScannedDirectory* other = scan.directory(id);
      const bool gives_way =
          other != nullptr && other->entry == nullptr && other->entries.empty() && !other->has_role(wire::kRoleHome);
      if (other == nullptr || gives_way)
        return pass_.note(scan, directory.path(), take_place(scan, directory, *source, other));
      if (directory.entries.empty()) return pass_.note(scan, directory.path(), remove_empty_directory(scan, directory));
    }
    // In a directory of epoch 0 it is adopted when a mount meets it.
    if (pass_.has_all_bricks() && (parent.epoch != 0 || has_own_id))
      make_new(scan, directory, parent, has_own_id ? directory.id : Id::random());
  }

  // The directory becomes the brick's copy of the source. `former`: an empty copy that the brick has outside of the
  // tree, or null.
  Result<void> take_place(const BrickScan& scan, const ScannedDirectory& directory,
                          const DirectoryBuilder::Source& source, const ScannedDirectory* former) {
    const bool lacks_only_id = directory.id.is_none() && directory.record && !directory.has_role(wire::kRoleFound) &&
                               directory.record->home == source.record.home;
    wire::DirRecord record = with_role(scan, directory, lacks_only_id ? *directory.record : source.record);
    record.id = source.record.id;
    const auto fd = open_scanned(scan, directory);
    if (!fd) return fail(fd.error());
    auto done = lacks_only_id ? Result<void>() : DirectoryBuilder::refresh(fd->get(), source, record.role);
    if (done && former != nullptr) done = remove_empty_directory(scan, *former);
    if (done) done = write_identity(scan, directory, record);
    if (done) given_[&directory] = record;
    return done;
  }

  // The first brick that has a part of the directory becomes its home.
  void make_new(const BrickScan& scan, const ScannedDirectory& directory, const wire::DirRecord& parent, const Id& id) {
    const std::string& name = directory.entry->name;
    const auto [made, is_first] = new_.try_emplace({parent.id, name});
    wire::DirRecord& record = made->second;
    if (is_first) {
      record.id = id;
      record.parent = parent.id;
      record.epoch = pass_.map().newest_layout().epoch();
      record.home = scan.identity.ordinal;
      record.backup = choose_backup(record, name);
      record.change = 1;
      record.home_generation = 1;
    }
    record.set.add(scan.identity.ordinal);
    give(scan, directory, record);
  }

  // 0: the volume keeps no backups, or has one brick.
  uint16_t choose_backup(const wire::DirRecord& record, const std::string& name) const {
    if (kDirCopiesOption.in(pass_.map().options) == 1) return 0;
    for (const uint16_t ordinal : pass_.map().newest_layout().rank(record.parent, name, 2))
      if (ordinal != record.home) return ordinal;
    return 0;
  }

  RepairPass& pass_;
  const DirectoryBuilder builder_;
  std::unordered_map<std::string, const ScannedDirectory*> backups_;    // of all bricks, by their path from .voldfs
  std::unordered_map<const ScannedDirectory*, wire::DirRecord> given_;  // what this pass has written
  std::map<std::pair<Id, std::string>, wire::DirRecord> new_;           // by parent and name
};

}  // namespace

void repair_records(RepairPass& pass) {
  RecordRepair records(pass);
  for (const auto& [ordinal, scan] : pass.bricks())
    for (const auto& directory : scan->directories) records.repair(*scan, *directory);
}

}  // namespace voldfs::check
