#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/tree.h"

// The functions with which a heal and a comparison of replicas read a replica's tree (its copy of the files) while
// clients may be changing it. They address inodes by key, an id that is the same on all replicas. They treat an inode
// that has just been removed as absent, and they change no atime, except that of a symbolic link.
namespace voldfs::replica {

// An open inode that had at least one name when it was opened, with its attributes at that time.
struct LinkedInode {
  unique_fd fd;
  InodeState state;
};
// Opens an inode for reading, without read-ahead. Fails with ESTALE if the inode does not exist or has no name.
Result<LinkedInode> open_linked(const Tree& tree, const InodeKey& key);

// The properties of an inode that never change. They are enough to create an empty copy of it.
struct InodeIdentity {
  InodeKey key;       // The key is unset if the inode has none.
  uint32_t type = 0;  // The S_IFMT bits of the mode, or 0 if there is no inode.
  uint64_t rdev = 0;
  std::string target{};  // The target of a symbolic link.

  bool operator==(const InodeIdentity&) const = default;
};
// Tells identify_entry() whether to leave an inode without a key as it is, or to assign a key to it. Only the primary
// assigns keys.
enum class MissingKey : uint8_t { kLeave, kGive };
// Returns the identity of the inode that `name` in `dir` leads to. Its `type` is 0 if there is no such entry.
Result<InodeIdentity> identify_entry(Tree& tree, int dir, const char* name, MissingKey missing);
InodeIdentity identity_of(const InodeKey& key, const InodeState& state);

// One of `count` parts of a directory. A large directory is processed in parts to bound the memory that is needed. A
// name belongs to the part with the number hash_entry_name(name) % count. The default value is the whole directory.
struct ListingPart {
  uint64_t number = 0, count = 1;
};
uint64_t hash_entry_name(std::string_view name);
// Calls `visit` for each name in a part of the directory `dir`, whose key is `key`, and stops at the first error. It
// leaves out the names that belong to this replica alone (see Tree::is_local()). `visit` may remove the name that it is
// given.
Result<void> each_tree_name(int dir, const InodeKey& key, ListingPart part,
                            const std::function<Result<void>(const char*)>& visit);

// Reads the whole directory, so that an error shows before any of its names is used.
Result<void> check_listing(int dir);

}  // namespace voldfs::replica
