#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

namespace voldfs::replica {

// Fills `buffer`, unless the file ends first. Returns the number of bytes.
Result<size_t> pread_fully(int fd, std::span<std::byte> buffer, uint64_t offset);
Result<void> pwrite_fully(int fd, std::span<const std::byte> bytes, uint64_t offset);
Result<void> sync_data(int fd);
// The size of the file system.
Result<uint64_t> disk_bytes(int fd);
// Opens a file for reading and writing, and makes it if it is absent.
Result<unique_fd> open_log_file(int folder, const char* name);

// A checksummed block in a file. `seed` tells it from an older block at the same offset.
struct BlockAddress {
  static constexpr size_t kHeaderBytes = 12;

  uint64_t offset = 0;
  size_t size = 0;  // with the header
  uint64_t seed = 0;
};
Result<void> write_block(int fd, const BlockAddress& address, std::span<const std::byte> payload);
// EBADMSG: the block is damaged, or is another one.
Result<std::vector<std::byte>> read_block(int fd, const BlockAddress& address);

}  // namespace voldfs::replica
