#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "tools/check/repair_pass.h"

namespace voldfs::check {

// Makes directories on stopped bricks from what other bricks have of them, as disk-format.md describes them. The index
// and the counters of subdirectories are left to the end of the repair. Lives as long as one pass. One thread.
class DirectoryBuilder {
 public:
  explicit DirectoryBuilder(const RepairPass& pass) : pass_(pass) {}

  // What the named bricks know of a directory.
  struct Source {
    const BrickScan* scan = nullptr;
    const ScannedDirectory* copy = nullptr;  // home, or else the newest copy
    wire::DirRecord record{};                // with all members in the set, and the parent of `name`
    std::string name;                        // empty: no brick knows it
  };
  std::optional<Source> source_of(const Id& id) const;

  // Opens the brick's copy of the directory; makes it first, with all above it, unless it is there. `for_names`: the
  // brick is to be a member, and not only the way to something below. ENOENT: no brick has the directory. EREMOTE: the
  // set would have to grow at a home that is not named.
  Result<unique_fd> open_in_tree(const BrickScan& scan, const Id& id, bool for_names);
  // Brings the brick's copy up to date; makes it first unless it is there. A backup that is nothing else lies in
  // .voldfs/backup.
  Result<void> update_copy(const BrickScan& scan, const Source& source);
  // Moves a directory that lies in the tree to the source's parent and name.
  Result<void> move(const BrickScan& scan, const ScannedDirectory& directory, const Source& source);
  // Gives a copy the source's record and attributes, and this role.
  static Result<void> refresh(int copy, const Source& source, uint8_t role);

 private:
  struct Location {
    std::string handle;       // as in the index
    std::string backup_path;  // from .voldfs. Empty: it is in the tree, or parked
  };
  // Where the brick's copy is now. The scan does not know what this pass has made or moved.
  std::optional<Location> locate(const BrickScan& scan, const Id& id) const;
  Result<void> note_location(const BrickScan& scan, const Id& id, int copy, std::string backup_path);
  Result<void> make_backup(const BrickScan& scan, const Source& source);
  Result<unique_fd> build(const BrickScan& scan, const Source& source, uint8_t role);
  Result<void> place(const BrickScan& scan, const Source& source, const std::string& from);
  Result<void> join_set(const BrickScan& scan, int copy, const Source& source);

  const RepairPass& pass_;
  std::map<std::pair<uint16_t, Id>, Location> placed_;  // by brick and id
  unsigned depth_ = 0;                                  // of open_in_tree()
};

// Where a backup that is nothing else keeps the directory of this name, from .voldfs.
std::string backup_path_of(const Id& parent, const std::string& name);
Result<wire::DirRecord> read_record(int directory, const Id& id);
Result<void> write_record(int directory, const wire::DirRecord& record);

}  // namespace voldfs::check
