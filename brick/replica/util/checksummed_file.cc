#include "brick/replica/util/checksummed_file.h"

#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>

#include "brick/store/disk/space/write_room.h"

namespace voldfs::replica {

Result<void> sync_names(int folder) {
  const unique_fd names(::openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return names && ::fsync(names.get()) == 0 ? Result<void>() : fail_errno();
}

uint64_t checksum_of(std::span<const std::byte> bytes, uint64_t seed) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

Result<unique_fd> open_log_file(int folder, const char* name, int flags) {
  unique_fd file(::openat(folder, name, flags | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file) return fail_errno();
  if ((flags & O_CREAT) != 0) store::disable_copy_on_write(file.get());
  return file;
}

Result<void> write_block(int fd, const BlockAddress& address, std::span<const std::byte> payload) {
  if (payload.size() > address.size - BlockAddress::kHeaderBytes) return fail(EOVERFLOW);
  std::vector<std::byte> block(address.size);
  const uint64_t checksum = checksum_of(payload, address.seed);
  const auto size = static_cast<uint32_t>(payload.size());
  std::memcpy(block.data(), &checksum, sizeof checksum);
  std::memcpy(block.data() + sizeof checksum, &size, sizeof size);
  std::copy_n(payload.data(), size, block.data() + BlockAddress::kHeaderBytes);
  return pwrite_fully(fd, block, address.offset);
}

Result<std::vector<std::byte>> read_block(int fd, const BlockAddress& address) {
  std::vector<std::byte> block(address.size);
  if (const auto read = pread_fully(fd, block, address.offset); !read) return fail(read.error());
  uint64_t checksum = 0;
  uint32_t size = 0;
  std::memcpy(&checksum, block.data(), sizeof checksum);
  std::memcpy(&size, block.data() + sizeof checksum, sizeof size);
  if (size > address.size - BlockAddress::kHeaderBytes) return fail(EBADMSG);
  const std::byte* payload = block.data() + BlockAddress::kHeaderBytes;
  if (checksum_of({payload, size}, address.seed) != checksum) return fail(EBADMSG);
  return std::vector<std::byte>(payload, payload + size);
}

}  // namespace voldfs::replica
