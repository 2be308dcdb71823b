#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

namespace voldfs::fuse {

// Sends notifications to the kernel through /dev/fuse. An error means that the kernel may still cache what was to go.
// Any thread.
class Notifier {
 public:
  explicit Notifier(unique_fd device) : device_(std::move(device)) {}

  // Invalidates the attributes, and the pages from `start` on (-1: none; `size` 0: to the end). False: the kernel has
  // no such inode, or the mount has ended.
  Result<bool> invalidate_inode(uint64_t node, int64_t start, int64_t size) const;

  enum class Entry {
    kDrop,    // unhashes the dentry, and unmounts what is mounted on or below it
    kExpire,  // only ends its validity; needs FUSE_HAS_EXPIRE_ONLY
  };
  // Waits for the directory's lock. Succeeds also if the kernel does not have the name.
  Result<void> invalidate_entry(uint64_t directory, const std::string& name, Entry how) const;

  // Writes into the kernel's pages of a file, which extends the size that it knows.
  Result<void> store(uint64_t node, uint64_t offset, std::span<const std::byte> data) const;

  // Asks the kernel to forget those of the nodes that nobody uses. EINVAL: it is older than 6.18.
  Result<void> prune(std::span<const uint64_t> nodes) const;

 private:
  template <class Body>
  Result<void> send(int32_t code, const Body& body, std::span<const std::byte> data = {}) const;

  const unique_fd device_;
};

}  // namespace voldfs::fuse
