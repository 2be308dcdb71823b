#pragma once

#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// For messages: each inode's path from the brick's root, or "inode N" if none is found. It may search the tree.
std::vector<std::string> paths_of(const Tree& tree, std::span<const InodeKey> keys);
std::string path_of(const Tree& tree, const InodeKey& key);
// The same without a search. Empty: the kernel does not know it.
std::string known_path_of(const Tree& tree, int fd);
// For messages: `dir`, followed by `name` unless that is empty.
std::string path_below(const std::string& dir, const std::string& name);

// The name that the directory `dir` has in `parent`.
Result<std::string> name_in_parent(const Tree& tree, int parent, int dir);

}  // namespace voldfs::replica
