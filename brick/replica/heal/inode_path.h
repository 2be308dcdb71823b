#pragma once

#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Replicas refer to inodes by key, an id that is the same on all replicas, but people need paths. The functions in this
// header find paths for messages and quarantine entries. Invalid UTF-8 in such a path is escaped, so the path cannot be
// used to open the file.
//
// paths_of() returns the path of each inode from the brick's root. If the kernel does not know a path, the function
// searches up to kPathSearchEntriesMax directory entries, so it may be slow. For an inode that it does not find, it
// returns "inode N", or a text with the key if the inode cannot be opened. Only real paths start with a slash.
std::vector<std::string> paths_of(const Tree& tree, std::span<const InodeKey> keys);
std::string path_of(const Tree& tree, const InodeKey& key);
// Returns the path of the open inode `fd` without searching, or an empty string if the kernel does not know the path.
std::string known_path_of(const Tree& tree, int fd);
// Returns the path `dir` followed by `name`, or only `dir` if `name` is empty.
std::string path_below(const std::string& dir, const std::string& name);

// Returns the exact, unescaped name that the directory `dir` has in `parent`. Fails with ENOENT if it has none.
Result<std::string> name_in_parent(const Tree& tree, int parent, int dir);

}  // namespace voldfs::replica
