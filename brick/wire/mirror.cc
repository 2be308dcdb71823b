#include "brick/wire/mirror.h"

#include <xxhash.h>

#include <array>
#include <cstring>

namespace voldfs::wire {

uint64_t hash_block(std::span<const std::byte> block, uint64_t seed) {
  static constexpr std::array<std::byte, kHashBlockBytes> kZeros{};
  if (std::memcmp(block.data(), kZeros.data(), block.size()) == 0) return kHashOfZeros;
  return std::max<uint64_t>(XXH3_64bits_withSeed(block.data(), block.size(), seed), kHashOfZeros + 1);
}

}  // namespace voldfs::wire
