#include "mgmt/raft/log_format.h"

#include <xxhash.h>

#include <cstring>

namespace voldfs::mgmt {

raft_buffer encode_command(std::string_view command) {
  const uint64_t size = command.size();
  const size_t padded = (sizeof size + command.size() + 7) / 8 * 8;
  raft_buffer buffer{raft_calloc(1, padded), padded};
  if (!buffer.base) return buffer;
  std::memcpy(buffer.base, &size, sizeof size);
  command.copy(static_cast<char*>(buffer.base) + sizeof size, command.size());  // which may be empty, and nowhere
  return buffer;
}

std::string_view decode_command(const raft_buffer& buffer) {
  uint64_t size = 0;
  if (buffer.len < sizeof size) return {};
  std::memcpy(&size, buffer.base, sizeof size);
  if (size > buffer.len - sizeof size) return {};
  return {static_cast<const char*>(buffer.base) + sizeof size, size};
}

std::string with_sum(std::string snapshot) {
  const uint64_t sum = XXH3_64bits(snapshot.data(), snapshot.size());
  snapshot.append(reinterpret_cast<const char*>(&sum), sizeof sum);
  return snapshot;
}

std::optional<std::string_view> without_sum(std::string_view bytes) {
  uint64_t sum = 0;
  if (bytes.size() < sizeof sum) return std::nullopt;
  std::memcpy(&sum, bytes.data() + bytes.size() - sizeof sum, sizeof sum);
  bytes.remove_suffix(sizeof sum);
  return sum == XXH3_64bits(bytes.data(), bytes.size()) ? std::optional(bytes) : std::nullopt;
}

}  // namespace voldfs::mgmt
