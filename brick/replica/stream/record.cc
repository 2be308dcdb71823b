#include "brick/replica/stream/record.h"

#include "brick/replica/stream/limits.h"

namespace voldfs::replica {

Result<RecordView> take_record(std::span<const std::byte>& bytes) {
  std::span<const std::byte> rest = bytes;
  const auto header = take_struct<RecordHeader>(rest);
  if (!header) return fail(header.error());
  const size_t size = sizeof(RecordHeader) + size_t{header->items_size} + header->body_size;
  const bool is_known = header->kind >= RecordKind::kTerm && header->kind <= RecordKind::kCheckpoint;
  if (!is_known || header->reserved != 0 || size > bytes.size() || size > kChunkBytes) return fail(EPROTO);
  const RecordView record{*header, rest.first(header->items_size), rest.subspan(header->items_size, header->body_size),
                          bytes.first(size)};
  bytes = bytes.subspan(size);
  return record;
}

}  // namespace voldfs::replica
