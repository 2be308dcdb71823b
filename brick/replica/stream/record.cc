#include "brick/replica/stream/record.h"

#include "brick/replica/stream/limits.h"

namespace voldfs::replica {

Result<RecordView> take_record(std::span<const std::byte>& bytes) {
  std::span<const std::byte> rest = bytes;
  const auto header = take_struct<RecordHeader>(rest);
  if (!header) return fail(header.error());
  const size_t size = sizeof(RecordHeader) + size_t{header->items_size} + header->body_size + header->ctimes_size;
  const bool is_known = header->kind >= RecordKind::kTerm && header->kind <= RecordKind::kCheckpoint;
  const bool has_stray_ctimes = header->ctimes_size != 0 && header->kind != RecordKind::kUpdate;
  if (!is_known || has_stray_ctimes || size > bytes.size() || size > kChunkBytes) return fail(EPROTO);
  const RecordView record{*header, rest.first(header->items_size), rest.subspan(header->items_size, header->body_size),
                          bytes.first(size).last(header->ctimes_size), bytes.first(size)};
  bytes = bytes.subspan(size);
  return record;
}

Result<std::vector<InodeCtime>> decode_ctimes(std::span<const std::byte> bytes) {
  std::vector<InodeCtime> ctimes;
  while (!bytes.empty()) {
    const auto inode = take_struct<InodeCtime>(bytes);
    if (!inode || inode->key.is_none() || !inode->ctime.is_valid()) return fail(EPROTO);
    ctimes.push_back(*inode);
  }
  return ctimes;
}

Result<std::vector<std::byte>> strip_ctimes(std::span<const std::byte> records) {
  std::vector<std::byte> stripped;
  stripped.reserve(records.size());
  while (!records.empty()) {
    auto record = take_record(records);
    if (!record) return fail(record.error());
    record->header.ctimes_size = 0;
    for (const auto part : {struct_bytes(record->header), record->items, record->body})
      stripped.insert(stripped.end(), part.begin(), part.end());
  }
  return stripped;
}

}  // namespace voldfs::replica
