#pragma once

#include <array>
#include <cstdint>

#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/tree.h"

namespace voldfs::replica {

// Keeps the most recently used inodes of a Tree open, so that a secondary does not have to open an inode by its key
// (its id on all replicas) for every update. UpdateApplier owns the cache. The class is not thread-safe.
//
// The cache owns the descriptors that it returns. A descriptor stays valid until its inode is dropped, replaced or
// reopened for writing, or until kAppliedInodesOpenMax other inodes have been used.
class DescriptorCache {
 public:
  explicit DescriptorCache(const Tree& tree) : tree_(tree) {}

  // Returns a descriptor of the inode, and opens the inode for reading if necessary. Fails like Tree::open_inode(), in
  // particular with ESTALE if there is no such inode.
  Result<int> get(const InodeKey& key);
  // Returns a writable descriptor of a regular file, even if the file is immutable or append-only.
  Result<int> get_writable(const InodeKey& key);
  // Returns the cached descriptor, or -1 if the inode is not open.
  int peek(const InodeKey& key);
  // Takes ownership of `fd` and returns it. It replaces the entry with the same key, or else the least recently used
  // one.
  int put(const InodeKey& key, unique_fd fd, bool is_writable);
  void drop(const InodeKey& key);

 private:
  struct Entry {
    InodeKey key;
    unique_fd fd;
    bool is_writable = false;
    uint64_t last_use = 0;  // The value of uses_ at the last access.
  };

  Entry* find(const InodeKey& key);

  const Tree& tree_;
  std::array<Entry, kAppliedInodesOpenMax> entries_;
  uint64_t uses_ = 0;
};

}  // namespace voldfs::replica
