#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>

#include "brick/base/unique_fd.h"
#include "fuse/coherence/kernel.h"

namespace voldfs::fuse {

// The real kernel: sends notifications through /dev/fuse. Any thread.
class Notifier final : public Kernel {
 public:
  explicit Notifier(unique_fd device) : device_(std::move(device)) {}

  Result<bool> invalidate_inode(uint64_t node, int64_t start, int64_t size) const override;
  Result<void> invalidate_entry(uint64_t directory, const std::string& name, Entry how) const override;
  Result<void> store(uint64_t node, uint64_t offset, std::span<const std::byte> data) const override;
  Result<void> prune(std::span<const uint64_t> nodes) const override;

 private:
  template <class Body>
  Result<void> send(int32_t code, const Body& body, std::span<const std::byte> data = {}) const;

  const unique_fd device_;
};

}  // namespace voldfs::fuse
