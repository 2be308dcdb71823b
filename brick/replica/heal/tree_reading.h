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

// How heal and verification read a tree that may be changing. No atime moves, except that of a symbolic link.
namespace voldfs::replica {

struct LinkedInode {
  unique_fd fd;
  InodeState state;
};
// Opens an inode for reading, without read-ahead. ESTALE: there is none, or it has no name any more.
Result<LinkedInode> open_linked(const Tree& tree, const InodeKey& key);

// What never changes of an inode, and is enough to make an empty copy.
struct InodeIdentity {
  InodeKey key;       // none: it has no key
  uint32_t type = 0;  // the S_IFMT bits; 0: there is no inode
  uint64_t rdev = 0;
  std::string target{};

  bool operator==(const InodeIdentity&) const = default;
};
enum class MissingKey : uint8_t { kLeave, kGive };
Result<InodeIdentity> identify_entry(Tree& tree, int dir, const char* name, MissingKey missing);
InodeIdentity identity_of(const InodeKey& key, const InodeState& state);

// The names of a large directory are split by their hashes.
struct ListingPart {
  uint64_t number = 0, count = 1;
};
uint64_t hash_entry_name(std::string_view name);
// Visits the names in that part which belong to the tree, until `visit` fails. `visit` may remove its name.
Result<void> each_tree_name(int dir, const InodeKey& key, ListingPart part,
                            const std::function<Result<void>(const char*)>& visit);

// Reads all names, to meet an error before any of them is used.
Result<void> check_listing(int dir);

}  // namespace voldfs::replica
