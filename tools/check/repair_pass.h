#pragma once

#include <sys/stat.h>

#include <array>
#include <memory>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "tools/check/names.h"
#include "tools/check/placement.h"
#include "tools/check/roster.h"
#include "tools/check/scan.h"

namespace voldfs::check {

// What the steps of a repair share: one scan of the named bricks, indexed. It is out of date once a step has changed
// something. Borrows what it is made of. One thread.
class RepairPass {
 public:
  // Steps that fail are added to `failures`.
  RepairPass(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map, Findings& failures);

  const dht::VolumeMap& map() const { return map_; }
  const Names& names() const { return names_; }
  const Placement& placement() const { return names_.placement(); }
  const BricksByOrdinal& bricks() const { return bricks_; }  // without the retired ones
  const BrickScan* brick(uint16_t ordinal) const;            // null: it is not named
  const BrickScan* brick(const Id& id) const;
  bool has_all_bricks() const { return are_all_named(bricks_, map_); }
  // The directory's present home. Null: it is not named, or the named bricks do not tell which it is.
  const BrickScan* home_of(const wire::DirRecord& dir) const;
  // The brick that a name hashes to. 0: the layout is not known.
  uint16_t hashed(const wire::DirRecord& dir, const std::string& name) const { return placement().hashed(dir, name); }
  const std::vector<const ScannedEntry*>& stubs_of(const Id& object) const;  // without shadows
  // Whether the object takes part in an operation that was cut. The bricks finish that when they serve.
  bool is_in_flight(const Id& object) const { return in_flight_.contains(object); }

  // Notes the outcome of one change.
  void note(const BrickScan& scan, const std::string& path, const Result<void>& done);
  bool has_changed() const { return has_changed_; }

 private:
  const dht::VolumeMap& map_;
  const Names names_;
  Findings& failures_;
  const BricksByOrdinal bricks_;
  std::unordered_map<Id, std::vector<const ScannedEntry*>> stubs_;  // by the object that they lead to
  std::unordered_set<Id> in_flight_;
  bool has_changed_ = false;
};

// Opens a scanned directory by its handle, wherever it has been moved since.
Result<unique_fd> open_scanned(const BrickScan& scan, const ScannedDirectory& directory);

// Runs a change of the directory's names and puts its mtime back.
template <class Change>
Result<void> keeping_mtime(int dir, const Change& change) {
  struct stat before {};
  if (::fstat(dir, &before) != 0) return fail_errno();
  if (Result<void> done = change(); !done) return done;
  const std::array<timespec, 2> times{timespec{0, UTIME_OMIT}, before.st_mtim};
  return ::futimens(dir, times.data()) == 0 ? Result<void>() : fail_errno();
}

// 0 or -1 of a system call, as a Result.
inline Result<void> system_result(int returned) { return returned == 0 ? Result<void>() : fail_errno(); }

// Whether this is the directory's home, and not a part that the brick has found.
inline bool is_settled_home(const ScannedDirectory& directory) {
  return directory.has_role(wire::kRoleHome) && !directory.has_role(wire::kRoleFound);
}

// Removes a directory that has nothing in it. ENOTEMPTY.
Result<void> remove_empty_directory(const BrickScan& scan, const ScannedDirectory& directory);

// The steps, in the order in which they run. Each gets a pass of its own.
void repair_directory_ids(RepairPass& pass);  // repair_ids.cc: directories of one brick that share an id
void repair_file_ids(RepairPass& pass);       // repair_ids.cc: files of one brick that share an id
void repair_records(RepairPass& pass);        // repair_records.cc: directories without id or record; roles
void repair_copied_files(RepairPass& pass);   // repair_ids.cc: files of several bricks that share an id
void repair_shadows(RepairPass& pass);        // repair_names.cc: stubs that flips have left
void repair_dot_files(RepairPass& pass);      // repair_brick.cc: key, secret, map and the folders of .voldfs
void repair_own_files(RepairPass& pass);      // repair_brick.cc: the same, and ids, damaged stubs and marks
void repair_homes(RepairPass& pass);          // repair_directories.cc: homes that are gone
void repair_stubs(RepairPass& pass);          // repair_names.cc: stubs whose object is gone, or lacks the name
void repair_home_paths(RepairPass& pass);     // repair_directories.cc: homes that were moved by hand
void repair_orphans(RepairPass& pass);        // repair_names.cc: objects whose stub is gone
void repair_copy_paths(RepairPass& pass);     // repair_directories.cc: copies that lie under another path than home
void repair_copies(RepairPass& pass);         // repair_directories.cc: sets, backups, copies that are left over

}  // namespace voldfs::check
