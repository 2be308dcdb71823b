#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>

#include "brick/base/result.h"
#include "brick/replica/tree/item.h"

// The bytes that each replica copies by itself (docs/design/replication.md, "Copies within a set").
namespace voldfs::replica {

struct FileRange {
  InodeKey file;
  uint64_t offset = 0, size = 0;

  bool is_valid() const { return !file.is_none() && offset <= INT64_MAX && size <= INT64_MAX - offset; }
  Item item() const { return {Item::Kind::kData, file, {}, offset, offset + size}; }
};
static_assert(sizeof(FileRange) == 32);

// What a kCopy update has instead of data.
struct CopySource {
  FileRange range;
  uint64_t digest = 0;  // of the primary's bytes there
};
static_assert(sizeof(CopySource) == 40);

// What the replicas in sync have found in a range that is to be copied.
enum class SourceState : uint8_t {
  kShared,        // each can copy its own
  kUnknown,       // they could not be compared
  kOtherSuspect,  // a secondary cannot read it, or stands alone with its bytes
  kOwnSuspect,    // the primary stands alone with its bytes
};

// Of at most kUpdateDataMax bytes. `before`: that of the pieces before them.
uint64_t digest_of_piece(std::span<const std::byte> piece, uint64_t before = 0);

// Fills the buffer from that offset on, unless the file ends first. Returns the number of bytes.
using RangeReader = std::function<Result<size_t>(std::span<std::byte>, uint64_t offset)>;
Result<uint64_t> digest_of_range(const FileRange& range, const RangeReader& read);

}  // namespace voldfs::replica
