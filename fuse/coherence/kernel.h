#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "brick/base/clock.h"
#include "brick/base/result.h"
#include "dht/node/node.h"

namespace voldfs::fuse {

// The clock by which the kernel counts validities. It stands still while the host is suspended.
inline int64_t kernel_ms() { return monotonic_us() / 1'000; }

// All that the mount can do to the kernel's caches. Notifier is the real kernel; tests have fakes. An error means that
// the kernel may still cache what was to go. Any thread.
class Kernel {
 public:
  virtual ~Kernel() = default;

  // Invalidates the attributes, and the pages from `start` on (-1: none; `size` 0: to the end). False: the kernel has
  // no such inode, or the mount has ended.
  virtual Result<bool> invalidate_inode(uint64_t node, int64_t start, int64_t size) const = 0;

  enum class Entry {
    kDrop,    // unhashes the dentry, and unmounts what is mounted on or below it
    kExpire,  // only ends its validity; needs FUSE_HAS_EXPIRE_ONLY
  };
  // Waits for the directory's lock. Succeeds also if the kernel does not have the name.
  virtual Result<void> invalidate_entry(uint64_t directory, const std::string& name, Entry how) const = 0;

  // Writes into the kernel's pages of a file, which extends the size that it knows.
  virtual Result<void> store(uint64_t node, uint64_t offset, std::span<const std::byte> data) const = 0;

  // Asks the kernel to forget those of the nodes that nobody uses. EINVAL: it is older than 6.18.
  virtual Result<void> prune(std::span<const uint64_t> nodes) const = 0;
};

// The kernel knows a node by its inode number, so that a file handle outlasts the node, and the mount's root as 1.
inline uint64_t node_number(const dht::Node* root, const dht::Node& node) {
  return &node == root ? 1 : dht::inode_number(node.id());
}

// The kernel of one mount, addressed by nodes. The Kernel outlives all copies.
struct KernelLink {
  const Kernel& kernel;
  const dht::Node* root;

  uint64_t number_of(const dht::Node& node) const { return node_number(root, node); }
  // As Kernel::invalidate_inode(); logs an error.
  Result<bool> invalidate(const dht::Node& node, int64_t start, int64_t size = 0) const;
};

}  // namespace voldfs::fuse
