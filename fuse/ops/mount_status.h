#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

namespace voldfs::fuse {

struct Mount;

// Counts the kernel's requests, by the number of the operation (enum fuse_opcode). What the kernel answers itself, from
// its caches or by passthrough, is not in it. Any thread; relaxed.
class RequestCounts {
 public:
  static constexpr uint32_t kOperations = 64;
  void add(uint32_t operation) { counts_[operation % kOperations].fetch_add(1, std::memory_order_relaxed); }
  uint64_t get(uint32_t operation) const { return counts_[operation % kOperations].load(std::memory_order_relaxed); }

 private:
  std::array<std::atomic<uint64_t>, kOperations> counts_{};
};

// Returns the name of a request by its enum fuse_opcode, such as "read".
const char* request_name(uint32_t operation);

// The attribute of the mount's root directory by which an administrator reads status_document().
inline constexpr char kStatusXattr[] = "trusted.voldfs.status";

// JSON: its options, requests by name, how many files and directories the kernel has, passthrough, round trips to each
// brick.
std::string status_document(const Mount& mount);

// The options of what is mounted on the directory, as they were given; none: the mount does not tell.
std::optional<std::string> options_of(const std::string& directory);

}  // namespace voldfs::fuse
