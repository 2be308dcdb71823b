#pragma once

#include <fcntl.h>

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "brick/base/disk/file_io.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

// A replica's own files, which consist of checksummed blocks that are overwritten in place. Any thread.
namespace voldfs::replica {

Result<void> sync_names(int folder);  // which may be O_PATH
Result<unique_fd> open_log_file(int folder, const char* name, int flags = O_RDWR | O_CREAT);
uint64_t checksum_of(std::span<const std::byte> bytes, uint64_t seed = 0);

// A block with a payload of any size. `seed` tells it from an older block at the same offset.
struct BlockAddress {
  static constexpr size_t kHeaderBytes = 12;

  uint64_t offset = 0;
  size_t size = 0;  // with the header
  uint64_t seed = 0;
};
Result<void> write_block(int fd, const BlockAddress& address, std::span<const std::byte> payload);
// EBADMSG: the block is damaged, or is another one.
Result<std::vector<std::byte>> read_block(int fd, const BlockAddress& address);

// A block that is a struct. Its member `checksum` covers what checked() returns, and is 0 meanwhile.
template <class Block>
Result<void> write_block(int fd, uint64_t number, Block block) {
  block.checksum = 0;
  block.checksum = checksum_of(std::as_bytes(std::span(&block.checked(), 1)));
  return pwrite_fully(fd, std::as_bytes(std::span(&block, 1)), number * sizeof block);
}
// Those of the first `count` blocks that are whole. EBADMSG: none is, or the file is too short.
template <class Block>
Result<std::vector<Block>> read_blocks(int fd, size_t count) {
  std::vector<Block> blocks(count);
  const auto size = pread_fully(fd, std::as_writable_bytes(std::span(blocks)), 0);
  if (!size) return fail(size.error());
  std::erase_if(blocks, [](Block block) {
    const uint64_t stored = std::exchange(block.checksum, 0);
    return stored != checksum_of(std::as_bytes(std::span(&block.checked(), 1)));
  });
  if (blocks.empty() || *size != count * sizeof(Block)) return fail(EBADMSG);
  return blocks;
}

}  // namespace voldfs::replica
