#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <type_traits>
#include <vector>

#include "brick/base/encoding.h"
#include "brick/base/result.h"
#include "brick/replica/tree/update_sink.h"
#include "brick/replica/view/position.h"

// The format of the records that a primary streams to its secondaries (docs/reference/replica-stream.md). A record
// consists of a RecordHeader, the encoded items, a body and ctimes, without padding. Items (tree/item.h) name the parts
// of the tree that the record affects. Each record has its own position in the stream, which consists of the primary's
// term (election number) and a consecutive index. The structures with a static_assert are sent as they are in memory,
// so their layout must not change.
namespace voldfs::replica {

enum class RecordKind : uint32_t {
  // The first record of a new primary's term. It has no body.
  kTerm = 1,
  // Changes the items. The body is an encoded update (tree/update_codec.h). Only this kind may carry ctimes.
  kUpdate = 2,
  // Announces items that are about to change, so that the secondary adds them to its dirty-region log (the durable list
  // of what may differ after a crash) and prefetches them. Alternatively, the body is a FileRange that is about to be
  // copied, and the secondary returns its digest.
  kCover = 3,
  // Makes an inode or the whole file system durable. The body is a SyncRecord.
  kSync = 4,
  // Makes the tree durable up to this position, so that the logs can be trimmed. The body is a CheckpointRecord.
  kCheckpoint = 5,
};

// The sizes are in bytes.
struct RecordHeader {
  Position position;
  RecordKind kind;
  uint32_t items_size;
  uint32_t body_size;
  uint32_t ctimes_size;
};
static_assert(sizeof(RecordHeader) == 32);

struct SyncRecord {
  InodeKey inode;
  SyncScope scope;
  uint8_t reserved[7];
};
static_assert(sizeof(SyncRecord) == 24);

struct CheckpointRecord {
  InodeKey next_key;  // The key that the primary will assign to the next new inode.
  // Every replica has completed a checkpoint at this position or later, so older change logs can be deleted. A zero
  // position releases nothing.
  Position released;
};
static_assert(sizeof(CheckpointRecord) == 32);

// A parsed record. The spans point into the bytes that were parsed, and `whole` includes the header.
struct RecordView {
  RecordHeader header;
  std::span<const std::byte> items, body, ctimes, whole;
};

// Parses the first record of `bytes`, and advances `bytes` past it. Fails with EPROTO if the record is truncated, too
// large, of an unknown kind, or has ctimes without being an update.
Result<RecordView> take_record(std::span<const std::byte>& bytes);

// Decodes RecordView::ctimes. Fails with EPROTO if an entry is truncated or malformed.
Result<std::vector<InodeCtime>> decode_ctimes(std::span<const std::byte> bytes);

// Returns a copy of `records` without their ctimes, for a replica that lacks kLinkCtimes. Fails like take_record().
Result<std::vector<std::byte>> strip_ctimes(std::span<const std::byte> records);

// Returns the bytes of a structure that has no padding. The span points into `value`.
template <class Struct>
std::span<const std::byte> struct_bytes(const Struct& value) {
  static_assert(std::has_unique_object_representations_v<Struct>);
  return std::as_bytes(std::span(&value, 1));
}

// Copies a structure from the front of `bytes`, and advances `bytes` past it. Fails with EPROTO if `bytes` is too
// short.
template <class Struct>
Result<Struct> take_struct(std::span<const std::byte>& bytes) {
  Struct value{};
  if (!encoding::take(bytes, value)) return fail(EPROTO);
  return value;
}

// Copies a structure from `bytes`. Fails with EPROTO unless `bytes` has exactly the size of the structure.
template <class Struct>
Result<Struct> whole_struct(std::span<const std::byte> bytes) {
  return bytes.size() == sizeof(Struct) ? take_struct<Struct>(bytes) : fail(EPROTO);
}

}  // namespace voldfs::replica
