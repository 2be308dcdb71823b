#pragma once

#include <array>
#include <cstdint>

#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Keeps the most recently used inodes of a tree open. A descriptor stays valid until its inode is dropped or opened
// again for writing, or kAppliedInodesOpenMax others have been used. One thread.
class DescriptorCache {
 public:
  explicit DescriptorCache(const Tree& tree) : tree_(tree) {}

  Result<int> get(const InodeKey& key);
  // Of a regular file, even a protected one.
  Result<int> get_writable(const InodeKey& key);
  int peek(const InodeKey& key);  // -1: it is not open
  int put(const InodeKey& key, unique_fd fd, bool is_writable);
  void drop(const InodeKey& key);

 private:
  struct Entry {
    InodeKey key;
    unique_fd fd;
    bool is_writable = false;
    uint64_t last_use = 0;
  };

  Entry* find(const InodeKey& key);

  const Tree& tree_;
  std::array<Entry, kAppliedInodesOpenMax> entries_;
  uint64_t uses_ = 0;
};

}  // namespace voldfs::replica
