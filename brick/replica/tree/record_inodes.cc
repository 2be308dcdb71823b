#include "brick/replica/tree/record_inodes.h"

#include <fcntl.h>

#include <algorithm>

#include "brick/base/disk/extents.h"
#include "brick/base/disk/shared_blocks.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/replica/tree/shared_space.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

Item data_item(const InodeKey& file, uint64_t begin, uint64_t end) { return {Item::Kind::kData, file, {}, begin, end}; }

// Replicates the side effects of a failed call, and returns `error`. Such a call may already have changed the mtime,
// the size, the set-id bits and the capabilities.
tl::unexpected<Error> record_failure(RecordedChange& change, const KeyedInode& inode, Error error) {
  const bool has_capability = store::may_have_capability(inode.fd);
  const auto recorded = change.record({.op = TreeUpdate::Op::kFailedCall, .argument = has_capability}, {inode});
  return recorded ? change.failed(error) : fail(error);
}

// Sends written data as updates of at most kUpdateDataMax bytes. The post-image of each one has the size that the file
// would have had if the write had ended there.
Result<void> record_pieces(RecordedChange& change, const KeyedInode& file, std::span<const std::byte> data,
                           uint64_t offset, uint64_t size_before) {
  auto stat = read_stat(file.fd);
  if (!stat) return change.diverged(stat.error());
  if (stat->links == 0) return {};
  const auto ctime = change.ctime_of(file);
  if (!ctime) return fail(ctime.error());
  while (!data.empty()) {
    const auto piece = data.first(std::min(data.size(), kUpdateDataMax));
    stat->size = std::max(size_before, offset + piece.size());
    change.append({.op = TreeUpdate::Op::kWrite, .offset = offset, .inodes = {{file.key, *stat}}, .data = piece},
                  {&*ctime, 1});
    offset += piece.size();
    data = data.subspan(piece.size());
  }
  return {};
}

// Replicates the state of a range whose zeroing was interrupted by a full disk at an unknown point. The kernel zeroes
// the partial blocks at both ends in place, and turns the other blocks into holes or unwritten extents, which SEEK_HOLE
// finds.
Result<void> record_partial_zeroing(RecordedChange& change, const KeyedInode& file, off_t begin, off_t end) {
  const auto reader = open_entry(file.fd, "");
  if (!reader) return fail(reader.error());
  struct stat stat {};
  if (::fstat(file.fd, &stat) != 0) return fail_errno();
  end = std::min(end, stat.st_size);
  if (begin >= end) return {};
  const off_t edge_size = std::min<off_t>(stat.st_blksize, end - begin);
  std::vector<std::byte> edge(edge_size);
  for (const off_t at : {begin, end - edge_size}) {
    if (::pread(reader->get(), edge.data(), edge.size(), at) != edge_size) return fail(EIO);
    if (auto recorded = record_pieces(change, file, edge, at, stat.st_size); !recorded) return recorded;
  }
  for (off_t at = begin; at < end;) {
    const off_t hole = ::lseek(reader->get(), at, SEEK_HOLE);
    if (hole < 0) return fail_errno();
    if (hole >= end) break;
    const off_t data = ::lseek(reader->get(), hole, SEEK_DATA);
    if (data < 0 && errno != ENXIO) return fail_errno();
    at = data < 0 ? end : std::clamp(data, hole + 1, end);
    TreeUpdate punch{.op = TreeUpdate::Op::kAllocate,
                     .argument = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                     .offset = static_cast<uint64_t>(hole),
                     .size = static_cast<uint64_t>(at - hole)};
    if (auto recorded = change.record(std::move(punch), {file}); !recorded) return recorded;
  }
  return {};
}

// Returns the hole at `begin`, or as much data as fits into one update. The data is read into the page cache here,
// before the change starts, because all replies wait for a change in progress.
Result<Extent> fetch_extent(int fd, uint64_t begin, uint64_t end) {
  const auto data = next_data(fd, begin);
  if (!data) return fail(data.error());
  if (*data != begin) return Extent{Extent::Kind::kHole, begin, std::min(end, *data)};
  // SEEK_HOLE might go through all extents of the file.
  end = std::min(end, begin + kUpdateDataMax);
  uint64_t limit = (begin / kPrefetchedPageBytes + 1) * kPrefetchedPageBytes;
  while (limit < end && next_data(fd, limit) == limit) limit += kPrefetchedPageBytes;
  std::vector<std::byte> bytes(std::min(end, limit) - begin);
  return pread_fully(fd, bytes, begin).map([&](size_t) {
    return Extent{Extent::Kind::kData, begin, begin + bytes.size()};
  });
}

// Sends the extent to the secondaries, and returns the offset at which to continue. The file may have changed since the
// extent was found.
Result<uint64_t> resend_extent(Recorder& recorder, const KeyedInode& file, const Extent& found) {
  const bool is_data = found.kind == Extent::Kind::kData;
  const uint64_t begin = found.begin;
  uint64_t end = found.end;
  RecordedChange change(recorder, {data_item(file.key, begin, end)}, {file});
  if (const auto begun = change.begin(file.key, is_data ? end - begin : 0); !begun) return fail(begun.error());
  const auto stat = read_stat(file.fd);
  if (!stat) return fail(stat.error());
  // Check again under the lock. Another thread may have reconciled the range and then made the file immutable.
  if (stat->links == 0 || begin >= stat->size || !recorder.deferred->first_within(file.key, begin, end)) return end;
  end = std::min(end, stat->size);
  if (is_data) {
    std::vector<std::byte> data(end - begin);
    if (const auto size = pread_fully(file.fd, data, begin); size != data.size())
      return fail(size ? Error(EIO) : size.error());
    return record_pieces(change, file, data, begin, stat->size).map([&] { return end; });
  }
  const auto extent = ExtentReader(file.fd).at(begin, end);
  if (!extent) return fail(extent.error());
  if (extent->kind == Extent::Kind::kData) return begin;  // A client has just written here.
  const uint32_t mode = extent->kind == Extent::Kind::kHole ? FALLOC_FL_PUNCH_HOLE : FALLOC_FL_ZERO_RANGE;
  const TreeUpdate update{.op = TreeUpdate::Op::kAllocate,
                          .argument = mode | FALLOC_FL_KEEP_SIZE,
                          .offset = begin,
                          .size = extent->end - begin};
  return change.record(update, {file}).map([&] { return extent->end; });
}

}  // namespace

Result<void> record_reconciliation(Recorder& recorder, const KeyedInode& inode, uint64_t begin, uint64_t end) {
  if (begin >= end) return {};
  begin -= begin % kReconciledBlockBytes;
  end = std::max(end, ((end - 1) | (kReconciledBlockBytes - 1)) + 1);
  auto range = recorder.deferred->first_within(inode.key, begin, end);
  if (!range) return {};
  const store::RootScope root;
  const auto reader = open_entry(inode.fd, "");
  if (!reader) return fail(reader.error());
  const KeyedInode file{reader->get(), inode.key};
  if (auto verified = recorder.verify_before_use(file, UnverifiedLevel::kUnconfirmed); !verified) return verified;
  while (range) {
    const uint64_t next = range->first;
    const auto sent = fetch_extent(file.fd, next, range->second).and_then([&](const Extent& extent) {
      return resend_extent(recorder, file, extent);
    });
    if (!sent) return recorder.report_read(sent.error(), data_item(file.key, next, next + kReconciledBlockBytes));
    range = *sent < end ? recorder.deferred->first_within(file.key, *sent, end) : std::nullopt;
  }
  // An fsync may have returned since the power loss, and then the bytes that the client reads must survive another one.
  // They are already durable on this disk, so only the secondaries have to sync.
  return recorder.sink.sync(file.key, SyncScope::kData, [] { return Result<void>(); }).map([&] {
    recorder.deferred->mark_done(file.key, begin, end);
  });
}

Result<void> record_attributes(Recorder& recorder, int fd, TreeUpdate update, const std::function<int()>& call) {
  const auto key = recorder.ensure_key(fd);
  if (!key) return fail(key.error());
  RecordedChange change(recorder, {{Item::Kind::kAttributes, *key}}, {KeyedInode{fd, *key}});
  if (auto begun = change.begin(*key); !begun) return begun;
  if (call() == 0) return change.record(std::move(update), {{fd, *key}});
  const Error error = update.name.empty() ? Error::from_errno() : Error::from_xattr_errno();
  return update.op == TreeUpdate::Op::kSetOwner ? record_failure(change, {fd, *key}, error) : change.failed(error);
}

Result<void> record_truncate(Recorder& recorder, int fd, off_t size, const std::function<int()>& call) {
  if (size < 0) return fail(EINVAL);
  const auto key = recorder.ensure_key(fd);
  if (!key) return fail(key.error());
  // The range that is cut off must be announced before the file is locked. If the file grows in between, the second
  // attempt announces everything up to the end.
  const auto seen = read_stat(fd);
  if (!seen) return recorder.report(seen.error(), {});
  for (uint64_t end = std::max<uint64_t>(size, seen->size);; end = Item::kToEnd) {
    RecordedChange change(recorder, {data_item(*key, size, end)}, {KeyedInode{fd, *key}});
    if (auto begun = change.begin(*key); !begun) return begun;
    const auto before = read_stat(fd);
    if (!before) return change.failed(before.error());
    if (before->size > end) continue;
    if (call() != 0) return record_failure(change, {fd, *key}, Error::from_errno());
    return change.record({.op = TreeUpdate::Op::kTruncate}, {{fd, *key}});
  }
}

Result<size_t> record_write(Recorder& recorder, int fd, std::span<const std::byte> data, off_t offset, bool appends) {
  if (offset < 0) return fail(EINVAL);
  if (data.empty()) return 0;
  data = data.first(std::min(data.size(), kRecordedWriteMax));
  const auto key = recorder.ensure_key(fd);
  if (!key) return fail(key.error());
  // The range must be announced before the file is locked. So an append starts again if the end of the file turns out
  // to be elsewhere.
  for (uint64_t at = offset;;) {
    RecordedChange change(recorder, {data_item(*key, at, at + data.size())}, {KeyedInode{fd, *key}});
    if (const auto begun = change.begin(*key, data.size()); !begun) return fail(begun.error());
    const auto before = read_stat(fd);
    if (!before) return change.failed(before.error());
    if (appends && std::exchange(at, before->size) != before->size) continue;
    const ssize_t size = ::pwrite(fd, data.data(), data.size(), static_cast<off_t>(at));
    if (size < 0) return record_failure(change, {fd, *key}, Error::from_errno());
    const auto written = data.first(static_cast<size_t>(size));
    recorder.tree.note_written(*key, written.size());
    return record_pieces(change, {fd, *key}, written, at, before->size).map([&] { return written.size(); });
  }
}

// The source is locked too, so the bytes read here are the ones that the secondaries have when they apply this update.
Result<size_t> record_copy(Recorder& recorder, const KeyedInode& from, uint64_t from_offset, int to, uint64_t to_offset,
                           std::span<std::byte> buffer) {
  const auto key = recorder.ensure_key(to);
  if (!key) return fail(key.error());
  const KeyedInode target{to, *key};
  RecordedChange change(recorder, {data_item(*key, to_offset, to_offset + buffer.size())}, {target});
  if (const auto begun = change.begin(*key, buffer.size(), from.key); !begun) return fail(begun.error());
  // Damage cannot be handled inside a change, so an error of the source is left for the caller's read to find.
  const auto source = read_stat(from.fd);
  if (!source || source->links == 0 || !recorder.sink.takes_copies() ||
      pread_fully(from.fd, buffer, from_offset) != buffer.size())
    return 0;
  const ssize_t size = ::pwrite(to, buffer.data(), buffer.size(), static_cast<off_t>(to_offset));
  if (size < 0) return record_failure(change, target, Error::from_errno());
  const auto written = buffer.first(static_cast<size_t>(size));
  recorder.tree.note_written(*key, written.size());
  const TreeUpdate update{.op = TreeUpdate::Op::kCopy,
                          .offset = to_offset,
                          .size = written.size(),
                          .source = {{from.key, from_offset, written.size()}, digest_of_piece(written)}};
  return change.record(update, {target}).map([&] { return written.size(); });
}

// A clone can fail at an unknown point. It only appends, so that a truncation can undo it.
Result<size_t> record_clone(Recorder& recorder, const InodeKey& source, const store::CloneRange& range) {
  const auto key = recorder.ensure_key(range.to);
  if (!key) return fail(key.error());
  const KeyedInode target{range.to, *key};
  RecordedChange change(recorder, {data_item(*key, range.to_offset, range.to_offset + range.size)}, {target});
  if (const auto begun = change.begin(*key, kCloneChargeBytes, source); !begun) return fail(begun.error());
  const auto from = read_stat(range.from), before = read_stat(range.to);
  if (!from || !before) return change.failed(from ? before.error() : from.error());
  if (from->links == 0 || before->size > range.to_offset || !recorder.sink.takes_clones()) return fail(EOPNOTSUPP);
  const ssize_t size = store::Disk::plain().clone_range(range);
  if (size == 0) return 0;
  if (size < 0) {
    const Error error = Error::from_errno();
    const auto after = read_stat(range.to);
    if (!after) return change.diverged(after.error());
    if (after->size != before->size && ::ftruncate(range.to, static_cast<off_t>(before->size)) != 0)
      return change.diverged(Error::from_errno());
    return record_failure(change, target, error);
  }
  const auto bytes = static_cast<uint64_t>(size), reserved = std::min(range.reserved_bytes, bytes);
  recorder.tree.shared_space().note_clone(range.to, reserved);
  const TreeUpdate update{.op = TreeUpdate::Op::kClone,
                          .argument = static_cast<uint32_t>(reserved),
                          .offset = range.to_offset,
                          .size = bytes,
                          .source = {{source, range.from_offset, bytes}}};
  return change.record(update, {target}).map([&] { return bytes; });
}

Result<void> record_allocate(Recorder& recorder, int fd, int mode, off_t offset, off_t size) {
  constexpr int kZeroing = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE;
  if (mode & ~(kZeroing | FALLOC_FL_KEEP_SIZE)) return fail(EOPNOTSUPP);
  if (offset < 0 || size <= 0) return fail(EINVAL);
  if (size > INT64_MAX - offset) return fail(EFBIG);
  const auto key = recorder.ensure_key(fd);
  if (!key) return fail(key.error());
  const KeyedInode file{fd, *key};
  RecordedChange change(recorder, {data_item(*key, offset, offset + size)}, {file});
  if (auto begun = change.begin(*key); !begun) return begun;
  if (fallocate_unshared(fd, mode, offset, size) == 0) {
    return change.record({.op = TreeUpdate::Op::kAllocate,
                          .argument = static_cast<uint32_t>(mode),
                          .offset = static_cast<uint64_t>(offset),
                          .size = static_cast<uint64_t>(size)},
                         {file});
  }
  const auto failure = record_failure(change, file, Error::from_errno());
  if (!(mode & kZeroing) || !store::is_full(failure.value())) return failure;
  const auto recorded = record_partial_zeroing(change, file, offset, offset + size);
  return recorded ? failure : change.diverged(recorded.error());
}

}  // namespace voldfs::replica
