#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

#include "brick/store/disk/attributes/xattr.h"
#include "tools/check/repair_pass.h"

// Repairs of ids that several objects share, because somebody has copied one on the bricks with all its attributes.
// One object keeps the id. The others count as put there by hand.
namespace voldfs::check {
namespace {

using Links = std::span<const ScannedEntry* const>;
using Birth = std::pair<int64_t, uint32_t>;  // seconds and nanoseconds

// When the inode was made. It is the same for all where the file system does not know.
Result<Birth> birth_of(const BrickScan& scan, const ScannedDirectory& dir, const std::string& name) {
  const auto fd = open_scanned(scan, dir);
  if (!fd) return fail(fd.error());
  struct statx stat {};
  if (::statx(fd->get(), name.c_str(), AT_SYMLINK_NOFOLLOW, STATX_BTIME, &stat) != 0) return fail_errno();
  return Birth{stat.stx_btime.tv_sec, stat.stx_btime.tv_nsec};
}

Result<void> give_id(const BrickScan& scan, const ScannedEntry& file, const Id& id) {
  const auto dir = open_scanned(scan, *file.dir);
  return dir ? store::set_id_at(dir->get(), file.name.c_str(), id) : fail(dir.error());
}

// A file that its own name leads to keeps the id. Of several, or of none, the oldest does.
Result<void> separate_on_one_brick(const RepairPass& pass, const BrickScan& scan, Links links) {
  std::map<uint64_t, Id> ids;  // by inode
  std::tuple<bool, Birth, uint64_t> keeper{true, {INT64_MAX, 0}, 0};
  for (const ScannedEntry* link : links) {
    const auto birth = birth_of(scan, *link->dir, link->name);
    if (!birth) return fail(birth.error());
    // A brick that is not named may have its stub.
    const bool is_hidden = pass.has_all_bricks() && !pass.names().lead_to(*link);
    keeper = std::min(keeper, {is_hidden, *birth, link->inode});
    ids.try_emplace(link->inode, Id::random_adopted());
  }
  for (const ScannedEntry* link : links)
    if (link->inode != std::get<uint64_t>(keeper))
      if (auto given = give_id(scan, *link, ids[link->inode]); !given) return given;
  return {};
}

// Bricks on one file system can share an inode, which has only one id.
bool share_an_inode(const std::vector<const BrickScan*>& holders, const Id& id) {
  std::set<std::pair<dev_t, uint64_t>> inodes;
  return !std::ranges::all_of(holders, [&](const BrickScan* scan) {
    struct stat root {};
    return ::fstat(scan->root.get(), &root) == 0 && inodes.emplace(root.st_dev, scan->object(id)->inode).second;
  });
}

bool is_led_to(const RepairPass& pass, const BrickScan& scan, const Id& id) {
  const auto is_name = [&pass](const ScannedEntry* entry) {
    return pass.names().find(*entry->dir, entry->name) == entry;
  };
  const auto leads_here = [&](const ScannedEntry* stub) {
    return stub->stub->brick == scan.identity.brick && is_name(stub);
  };
  return std::ranges::any_of(scan.links(id), is_name) || std::ranges::any_of(pass.stubs_of(id), leads_here);
}

// The file that a name leads to keeps the id. Of several, the oldest does.
Result<void> separate_across_bricks(const RepairPass& pass, const std::vector<const BrickScan*>& holders,
                                    const Id& id) {
  std::tuple<bool, Birth, uint16_t> keeper{true, {INT64_MAX, 0}, 0};
  for (const BrickScan* scan : holders) {
    const auto birth = birth_of(*scan, *scan->object(id)->dir, scan->object(id)->name);
    if (!birth) return fail(birth.error());
    keeper = std::min(keeper, {!is_led_to(pass, *scan, id), *birth, scan->identity.ordinal});
  }
  for (const BrickScan* scan : holders)
    if (scan->identity.ordinal != std::get<uint16_t>(keeper))
      if (auto given = give_id(*scan, *scan->object(id), Id::random_adopted()); !given) return given;
  return {};
}

// Whether another brick has the directory, or its stub, under the same path.
bool is_path_confirmed(const RepairPass& pass, const BrickScan& scan, const ScannedDirectory& directory) {
  const std::string path = directory.path();
  const auto has_copy_there = [&](const auto& brick) {
    const ScannedDirectory* copy = brick.second->directory(directory.id);
    return brick.second != &scan && copy != nullptr && copy->entry != nullptr && copy->path() == path;
  };
  const auto lies_there = [&](const ScannedEntry* stub) {
    return stub->directory != &directory && stub->path() == path;
  };
  return std::ranges::any_of(pass.bricks(), has_copy_there) ||
         std::ranges::any_of(pass.stubs_of(directory.id), lies_there);
}

// Its stubs go too, because they are copies that would give other directories' files further names.
Result<void> disown(const BrickScan& scan, const ScannedDirectory& directory) {
  if (!directory.path_in_dot.empty() && directory.entries.empty()) return remove_empty_directory(scan, directory);
  const auto fd = open_scanned(scan, directory);
  if (!fd) return fail(fd.error());
  for (const auto& entry : directory.entries) {
    if (!entry->stub || entry->is_named_copy() || entry->size != 0) continue;
    const auto remove = [&] { return system_result(::unlinkat(fd->get(), entry->name.c_str(), 0)); };
    if (auto removed = keeping_mtime(fd->get(), remove); !removed) return removed;
  }
  for (const char* attribute : {store::kXattrName, store::kXattrDir, store::kXattrId})
    if (auto removed = store::remove_xattr(fd->get(), attribute); !removed && removed.error().code != ENODATA)
      return removed;
  return {};
}

// The root keeps the id; or else a directory in the tree, first one whose path the other bricks have, then the oldest.
Result<void> separate_directories(const RepairPass& pass, const BrickScan& scan,
                                  const std::vector<const ScannedDirectory*>& directories) {
  std::map<std::tuple<bool, bool, bool, Birth, uint64_t>, const ScannedDirectory*> ranked;
  for (const ScannedDirectory* directory : directories) {
    const auto birth = birth_of(scan, *directory, ".");
    if (!birth) return fail(birth.error());
    ranked[{directory != &scan.root_directory(), !directory->path_in_dot.empty(),
            !is_path_confirmed(pass, scan, *directory), *birth, directory->inode}] = directory;
  }
  ranked.erase(ranked.begin());
  for (const auto& [rank, directory] : ranked)
    if (auto done = disown(scan, *directory); !done) return done;
  return {};
}

}  // namespace

void repair_file_ids(RepairPass& pass) {
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (Links rest = scan->objects; !rest.empty();) {
      const Links same = scan->links(*rest.front()->id);
      rest = rest.subspan(same.size());
      const auto is_first = [&same](const ScannedEntry* link) { return link->inode == same.front()->inode; };
      if (!std::ranges::all_of(same, is_first))
        pass.note(*scan, same.front()->path(), separate_on_one_brick(pass, *scan, same));
    }
  }
}

void repair_copied_files(RepairPass& pass) {
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (const ScannedEntry* file : scan->objects) {
      const Id& id = *file->id;
      if (scan->object(id) != file || pass.is_in_flight(id)) continue;
      std::vector<const BrickScan*> holders;
      for (const auto& [other_ordinal, other] : pass.bricks())
        if (other->object(id) != nullptr) holders.push_back(other);
      if (holders.size() < 2 || holders.front() != scan || share_an_inode(holders, id)) continue;
      // A stub on a brick that is not named may lead to any of them.
      const auto has_name = [&](const BrickScan* holder) { return is_led_to(pass, *holder, id); };
      if (pass.has_all_bricks() || std::ranges::any_of(holders, has_name))
        pass.note(*scan, file->path(), separate_across_bricks(pass, holders, id));
    }
  }
}

void repair_directory_ids(RepairPass& pass) {
  for (const auto& [ordinal, scan] : pass.bricks())
    for (const auto& [id, directories] : scan->directories_by_id)
      if (directories.size() > 1 && !pass.is_in_flight(id))
        pass.note(*scan, directories.front()->path(), separate_directories(pass, *scan, directories));
}

}  // namespace voldfs::check
