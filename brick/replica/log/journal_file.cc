#include "brick/replica/log/journal_file.h"

#include <fcntl.h>

#include <algorithm>

#include "brick/base/encoding.h"
#include "brick/replica/log/limits.h"
#include "brick/replica/log/varint.h"
#include "brick/replica/util/checksummed_file.h"

namespace voldfs::replica {
namespace {

constexpr const char* kJournalName = "journal";
constexpr uint64_t kJournalFormat = 1;
constexpr size_t kJournalCopyBytes = 8192;

constexpr size_t kJournalTrailerBytes = 32;  // Older releases treat this end of each copy as padding.

BlockAddress journal_copy(uint64_t copy) {
  return {copy * kJournalCopyBytes, kJournalCopyBytes - kJournalTrailerBytes, copy};
}

BlockAddress journal_trailer(uint64_t copy) {
  return {(copy + 1) * kJournalCopyBytes - kJournalTrailerBytes, kJournalTrailerBytes, copy};
}

Result<void> write_copy(int fd, uint64_t copy, const VarintWriter& payload, const std::optional<Timestamp>& watched) {
  std::vector<std::byte> trailer;
  if (watched) encoding::put(trailer, *watched);
  return write_block(fd, journal_trailer(copy), trailer).and_then([&] {
    return write_block(fd, journal_copy(copy), payload.bytes());
  });
}

std::optional<Timestamp> read_trailer(int fd, uint64_t copy) {
  const auto payload = read_block(fd, journal_trailer(copy)).value_or(std::vector<std::byte>());
  std::span<const std::byte> rest = payload;
  Timestamp watched;
  return encoding::take(rest, watched) ? std::optional(watched) : std::nullopt;
}

void write_header(const JournalHeader& header, VarintWriter& writer) {
  writer.number(static_cast<uint64_t>(header.condition)).number(header.is_closed ? 1 : 0);
  writer.number(header.has_failed_sync ? 1 : 0);
  writer.blob(std::as_bytes(std::span(header.boot.bytes))).key(header.first_new);
  writer.history(header.history).bookmark(header.bookmark).number(header.dirty_slots);
  const ChangeLog::Layout& log = header.changes;
  writer.number(log.segment_blocks).number(log.segments_max).number(log.first_segment).number(log.slots.size());
  for (const uint64_t slot : log.slots) writer.number(slot);
  writer.number(log.first_block).number(log.end_block).position(log.last_tag).number(log.records);
}

ChangeLog::Layout read_layout(VarintReader& reader) {
  ChangeLog::Layout log{reader.number(kSegmentBlocksMax), reader.number(kSegmentsMax), reader.number()};
  for (uint64_t left = reader.number(kSegmentsMax); left > 0; --left) {
    log.slots.push_back(reader.number(kSegmentsMax - 1));
  }
  log.first_block = reader.number();
  log.end_block = reader.number(INT64_MAX);
  log.last_tag = reader.position();
  log.records = reader.number();
  if (log.segment_blocks == 0 || log.first_block > log.end_block ||
      log.first_block / log.segment_blocks < log.first_segment ||
      (log.end_block + log.segment_blocks - 1) / log.segment_blocks != log.first_segment + log.slots.size()) {
    reader.reject();
  }
  return log;
}

JournalHeader read_header(VarintReader& reader) {
  JournalHeader header;
  header.condition = static_cast<Condition>(reader.number(static_cast<uint64_t>(Condition::kExact)));
  header.is_closed = reader.number(1) == 1;
  header.has_failed_sync = reader.number(1) == 1;
  if (const auto boot = reader.blob(); boot.size() == sizeof(Id)) header.boot = Id::from_bytes(boot.data());
  else reader.reject();
  header.first_new = reader.key();
  header.history = reader.history();
  header.bookmark = reader.bookmark();
  header.dirty_slots = reader.number(kDirtyRecordsMax);
  if (header.dirty_slots == 0) reader.reject();
  header.changes = read_layout(reader);
  return header;
}

}  // namespace

TreeState JournalHeader::state_in(const Id& host_boot) const {
  const Condition after_crash = boot == host_boot ? Condition::kInexact : Condition::kLostCache;
  return {is_closed ? condition : std::min(condition, after_crash), history.newest()};
}

Result<void> JournalFile::create(int folder, const JournalHeader& header) {
  auto file = open_log_file(folder, kJournalName);
  if (!file) return fail(file.error());
  // This allocates both copies, and erases the copies of an earlier journal.
  if (auto erased = pwrite_fully(file->get(), std::vector<std::byte>(2 * kJournalCopyBytes), 0); !erased) return erased;
  return JournalFile(std::move(*file)).store(header).and_then([&] { return sync_names(folder); });
}

Result<std::unique_ptr<JournalFile>> JournalFile::open(int folder, int access) {
  unique_fd fd(::openat(folder, kJournalName, access | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return fail_errno();
  // A killed process may have left a copy that it has not synced.
  if (access == O_RDWR && ::fdatasync(fd.get()) != 0) return fail_errno();
  std::unique_ptr<JournalFile> file(new JournalFile(std::move(fd)));
  Error error(EBADMSG);
  for (uint64_t copy = 0; copy < 2; ++copy) {
    const auto payload = read_block(file->file_.get(), journal_copy(copy));
    if (!payload) {
      if (payload.error().code != EBADMSG) error = payload.error();
      continue;
    }
    VarintReader reader(*payload);
    if (reader.number() != kJournalFormat) return fail(EPROTONOSUPPORT);
    const uint64_t sequence = reader.number();
    JournalHeader header = read_header(reader);
    if (!reader.is_complete() || sequence <= file->sequence_) continue;
    header.watched_from = read_trailer(file->file_.get(), copy);
    file->header_ = std::move(header);
    file->sequence_ = sequence;
    file->synced_copy_ = copy;
  }
  if (file->sequence_ == 0) return fail(error);
  return file;
}

Result<void> JournalFile::store(JournalHeader header) {
  VarintWriter writer;
  write_header(header, writer.number(kJournalFormat).number(++sequence_));
  const uint64_t copy = 1 - synced_copy_;
  if (auto written = write_copy(file_.get(), copy, writer, header.watched_from); !written) return written;
  if (auto synced = sync_data(file_.get()); !synced) return synced;
  synced_copy_ = copy;
  header_ = std::move(header);
  // The old header must not come back if the new one is damaged, because it relies on records that are now retired.
  return write_copy(file_.get(), 1 - copy, writer, header_.watched_from);
}

}  // namespace voldfs::replica
