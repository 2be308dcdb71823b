#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>

#include "brick/base/result.h"
#include "brick/replica/tree/item.h"

// Types for replicating copy_file_range(2) without sending the data (docs/design/replication.md, "Copies within a
// set").
//
// Every replica already has the source file, so the primary's update only names the source range, and each replica
// copies from its own disk. A damaged source would make the copies differ unnoticed. To prevent that, all replicas
// first read the range and compare digests, and each update also carries the digest of the bytes that it copies.
namespace voldfs::replica {

// A range of bytes in a file. The struct is sent over the network as it is.
struct FileRange {
  InodeKey file;
  uint64_t offset = 0, size = 0;

  bool is_valid() const { return !file.is_none() && offset <= INT64_MAX && size <= INT64_MAX - offset; }
  Item item() const { return {Item::Kind::kData, file, {}, offset, offset + size}; }
};
static_assert(sizeof(FileRange) == 32);

// The source of a kCopy update, which is sent in place of the data.
struct CopySource {
  FileRange range;
  uint64_t digest = 0;  // The digest_of_piece() of the primary's bytes in the range.
};
static_assert(sizeof(CopySource) == 40);

// What an update copies between files. The stream needs it for its limits, and to know who may receive the update.
struct CopyWork {
  size_t bytes = 0;  // The size of a write that is as much work, or 0 if the update copies nothing.
  bool is_clone = false;
};

// The result of comparing a source range on the primary and on the secondaries that replies wait for. Unless the result
// is kShared, the primary sends the data.
enum class SourceState : uint8_t {
  kShared,        // Each replica can copy from its own disk.
  kUnknown,       // The replicas could not be compared.
  kOtherSuspect,  // A secondary cannot read the range, or its bytes differ from those of the others.
  kOwnSuspect,    // A secondary has different bytes, and none has the same bytes as the primary.
};

// Returns the digest of a piece of at most kUpdateDataMax bytes. `before` is the digest of the preceding pieces.
uint64_t digest_of_piece(std::span<const std::byte> piece, uint64_t before = 0);

// Fills the buffer with the file's bytes from `offset` on. Returns the number of bytes, which is smaller than the
// buffer only at the end of the file.
using RangeReader = std::function<Result<size_t>(std::span<std::byte>, uint64_t offset)>;
// Reads the range in pieces of kUpdateDataMax bytes, and returns their chained digest or the first error of `read`.
Result<uint64_t> digest_of_range(const FileRange& range, const RangeReader& read);

}  // namespace voldfs::replica
