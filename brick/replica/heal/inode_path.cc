#include "brick/replica/heal/inode_path.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <map>
#include <set>
#include <utility>

#include "brick/base/disk/listing.h"
#include "brick/base/text/user_text.h"
#include "brick/replica/heal/limits.h"

namespace voldfs::replica {
namespace {

// A btrfs snapshot inside the brick repeats the brick's inode numbers, but has a device number of its own.
using InodeAddress = std::pair<dev_t, ino_t>;

// Returns zeros if there is no such inode.
InodeAddress inode_address_at(int dir, const std::string& path) {
  struct stat status {};
  if (::fstatat(dir, path.c_str(), &status, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) != 0) return {};
  return {status.st_dev, status.st_ino};
}

ino_t inode_number_at(int dir, const std::string& path) { return inode_address_at(dir, path).second; }

}  // namespace

std::string known_path_of(const Tree& tree, int fd) {
  const std::string path = tree.cached_path(fd).value_or("/");
  return inode_address_at(tree.root(), "." + path) == inode_address_at(fd, "") ? escape_invalid_utf8(path) : "";
}

std::vector<std::string> paths_of(const Tree& tree, std::span<const InodeKey> keys) {
  std::vector<std::string> paths(keys.size());
  std::multimap<InodeAddress, std::string*> wanted;
  std::set<ino_t> wanted_numbers;
  for (size_t i = 0; i < keys.size(); ++i) {
    const auto fd = tree.open_inode(keys[i], O_PATH);
    if (!fd) {
      paths[i] = "the inode with the key " + std::to_string(keys[i].term) + "." + std::to_string(keys[i].serial);
      continue;
    }
    paths[i] = known_path_of(tree, fd->get());
    if (!paths[i].empty()) continue;
    const InodeAddress address = inode_address_at(fd->get(), "");
    paths[i] = "inode " + std::to_string(address.second);
    wanted.emplace(address, &paths[i]);
    wanted_numbers.insert(address.second);
  }
  uint64_t budget = kPathSearchEntriesMax;
  // A directory that cannot be read only leaves inodes without a path.
  walk_tree(tree.root(), ".", [&](const WalkedEntry& entry) {
    if (wanted_numbers.contains(entry.inode)) {
      const InodeAddress address = inode_address_at(entry.dir, entry.name);
      while (const auto found = wanted.extract(address)) *found.mapped() = entry.path;
    }
    return wanted.empty() || --budget == 0 ? Walk::kStop : Walk::kGoOn;
  });
  for (std::string& path : paths) path = escape_invalid_utf8(path);
  return paths;
}

std::string path_of(const Tree& tree, const InodeKey& key) { return paths_of(tree, {&key, 1}).front(); }

std::string path_below(const std::string& dir, const std::string& name) {
  return name.empty() ? dir : dir + (dir.ends_with('/') ? "" : "/") + escape_invalid_utf8(name);
}

Result<std::string> name_in_parent(const Tree& tree, int parent, int dir) {
  const ino_t number = inode_number_at(dir, "");
  if (number == 0) return fail_errno();
  std::string name = tree.cached_path(dir).value_or("");
  name.erase(0, name.rfind('/') + 1);
  if (inode_number_at(parent, name) == number) return name;
  name.clear();
  const auto listed = each_entry(parent, ".", [&](const dirent& entry) {
    if (entry.d_ino == number) name = entry.d_name;
    return name.empty();
  });
  if (name.empty()) return listed ? fail(ENOENT) : fail(listed.error());
  return name;
}

}  // namespace voldfs::replica
