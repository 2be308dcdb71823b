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

// Helpers for the private files of a replica, such as its journal, its change log and its view file. These files
// consist of blocks that are overwritten in place, so that writing them needs no new space on a full disk. Each block
// has a checksum, which lets a reader detect a block that a crash has torn or that the disk has damaged.
//
// There are two formats: a block with a payload of variable size (BlockAddress), and a block that is a fixed struct.
// Writing a block does not sync it. Any thread may call these functions.
namespace voldfs::replica {

// Syncs the entries of the directory `folder`, whose descriptor may have O_PATH.
Result<void> sync_names(int folder);
// Opens a file without following a symbolic link. With O_CREAT, a new file gets the mode 0600, and copy on write is
// disabled for it, so that btrfs overwrites it in place.
Result<unique_fd> open_log_file(int folder, const char* name, int flags = O_RDWR | O_CREAT);
uint64_t checksum_of(std::span<const std::byte> bytes, uint64_t seed = 0);

// The location of a block with a payload of variable size. The block contains a 64-bit checksum, the 32-bit size of the
// payload, the payload, and zero padding.
struct BlockAddress {
  static constexpr size_t kHeaderBytes = 12;

  uint64_t offset = 0;  // In bytes from the start of the file.
  size_t size = 0;      // In bytes, including the header.
  uint64_t seed = 0;    // Seeds the checksum, so that an older block at the same offset is rejected.
};
// Writes the whole block. Fails with EOVERFLOW if the payload does not fit.
Result<void> write_block(int fd, const BlockAddress& address, std::span<const std::byte> payload);
// Returns the payload. Fails with EBADMSG if the block is damaged, or was written with another seed.
Result<std::vector<std::byte>> read_block(int fd, const BlockAddress& address);

// Writes a struct as the block with the index `number`. `Block` must have a member `checksum`, and a method checked()
// that returns a reference to the part that the checksum covers. `checksum` is 0 while the checksum is computed.
template <class Block>
Result<void> write_block(int fd, uint64_t number, Block block) {
  block.checksum = 0;
  block.checksum = checksum_of(std::as_bytes(std::span(&block.checked(), 1)));
  return pwrite_fully(fd, std::as_bytes(std::span(&block, 1)), number * sizeof block);
}
// Reads the first `count` blocks, and returns those whose checksum is correct. Fails with EBADMSG if there is no such
// block, or if the file is too short.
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
