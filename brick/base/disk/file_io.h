#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "brick/base/result.h"

// Blocking calls on local files. Any thread.
namespace voldfs {

// Fills `buffer`, unless the file ends first. Returns the number of bytes.
Result<size_t> pread_fully(int fd, std::span<std::byte> buffer, uint64_t offset);
Result<void> pwrite_fully(int fd, std::span<const std::byte> bytes, uint64_t offset);
Result<void> sync_data(int fd);
// The size of the file system.
Result<uint64_t> disk_bytes(int fd);

}  // namespace voldfs
