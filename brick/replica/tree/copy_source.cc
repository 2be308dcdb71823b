#include "brick/replica/tree/copy_source.h"

#include <xxhash.h>

#include <algorithm>
#include <vector>

#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

uint64_t digest_of_piece(std::span<const std::byte> piece, uint64_t before) {
  return XXH3_64bits_withSeed(piece.data(), piece.size(), before);
}

Result<uint64_t> digest_of_range(const FileRange& range, const RangeReader& read) {
  std::vector<std::byte> buffer(kUpdateDataMax);
  uint64_t digest = 0;
  for (uint64_t done = 0; done < range.size; done += buffer.size()) {
    const auto piece = std::span(buffer).first(std::min<uint64_t>(buffer.size(), range.size - done));
    const auto size = read(piece, range.offset + done);
    if (!size) return fail(size.error());
    digest = digest_of_piece(piece.first(*size), digest);
  }
  return digest;
}

}  // namespace voldfs::replica
