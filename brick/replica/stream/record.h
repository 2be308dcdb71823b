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

// The records of the stream (docs/reference/replica-stream.md). Each has a position of its own.
namespace voldfs::replica {

enum class RecordKind : uint32_t {
  kTerm = 1,        // opens a term
  kUpdate = 2,      // items; body: an update; ctimes
  kCover = 3,       // items that are about to change, which get dirty records and are prefetched; or body: FileRange
  kSync = 4,        // body: SyncRecord
  kCheckpoint = 5,  // body: CheckpointRecord
};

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
  InodeKey next_key;
  Position released;  // every replica has completed a checkpoint here or later
};
static_assert(sizeof(CheckpointRecord) == 32);

struct RecordView {
  RecordHeader header;
  std::span<const std::byte> items, body, ctimes, whole;
};

// Takes the first record off `bytes`. EPROTO: it is cut, too large or of an unknown kind.
Result<RecordView> take_record(std::span<const std::byte>& bytes);
// EPROTO: one is cut or malformed.
Result<std::vector<InodeCtime>> decode_ctimes(std::span<const std::byte> bytes);
// The records as a replica without kLinkCtimes takes them. EPROTO.
Result<std::vector<std::byte>> strip_ctimes(std::span<const std::byte> records);

template <class Struct>
std::span<const std::byte> struct_bytes(const Struct& value) {
  static_assert(std::has_unique_object_representations_v<Struct>);
  return std::as_bytes(std::span(&value, 1));
}

// Takes a structure off the front of `bytes`. EPROTO: they are too few.
template <class Struct>
Result<Struct> take_struct(std::span<const std::byte>& bytes) {
  Struct value{};
  if (!encoding::take(bytes, value)) return fail(EPROTO);
  return value;
}

// EPROTO: `bytes` has another size.
template <class Struct>
Result<Struct> whole_struct(std::span<const std::byte> bytes) {
  return bytes.size() == sizeof(Struct) ? take_struct<Struct>(bytes) : fail(EPROTO);
}

}  // namespace voldfs::replica
