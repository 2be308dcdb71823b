#include "brick/store/past/chunks.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include <bitset>
#include <sstream>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/store/disk/attributes/clone_origin.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/space/write_room.h"
#include "brick/store/past/copy_on_write.h"
#include "brick/wire/status.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {
namespace {

// A writer counts as sequential if it writes at least this much at once, directly after this many saved chunks.
constexpr uint64_t kSequentialWriteMin = kChunkBytes / 2, kSequentialChunks = 8;

using ChunkSet = std::bitset<kSpanChunks>;

// The chunks of one span that are copied together. The name of the copy in `tmp` encodes all fields except `limit`.
struct SpanCopy {
  Id id{};
  uint64_t layer = 0, span = 0;
  ChunkSet chunks{}, lost{};
  uint64_t checksum = 0;
  uint64_t limit = 0;  // The snapshot needs no byte from this offset on.

  uint64_t number(size_t chunk) const { return span * kSpanChunks + chunk; }
  uint64_t offset(size_t chunk) const { return number(chunk) * kChunkBytes; }
  size_t size(size_t chunk) const { return std::min(kChunkBytes, limit - offset(chunk)); }
  std::string name() const {
    return fmt::format("{}-{}-{}-{}-{}-{}", id.hex(), layer, span, chunks.to_ullong(), lost.to_ullong(), checksum);
  }
};

std::optional<SpanCopy> parse_copy(const std::string& name) {
  std::string words = name, id;
  std::ranges::replace(words, '-', ' ');
  SpanCopy copy;
  uint64_t chunks = 0, lost = 0;
  std::istringstream(words) >> id >> copy.layer >> copy.span >> chunks >> lost >> copy.checksum;
  copy.id = Id::parse(id).value_or(Id{}), copy.chunks = chunks, copy.lost = lost;
  return copy.name() == name ? std::optional(copy) : std::nullopt;
}

// Zeros at the end of a chunk are neither stored nor hashed.
std::span<const std::byte> without_last_zeros(std::span<const std::byte> data) {
  static constexpr std::array<std::byte, 512> kZeros{};
  while (data.size() >= kZeros.size() && std::memcmp(data.last(kZeros.size()).data(), &kZeros, kZeros.size()) == 0)
    data = data.first(data.size() - kZeros.size());
  while (!data.empty() && data.back() == std::byte{0}) data = data.first(data.size() - 1);
  return data;
}

uint64_t add_to_checksum(uint64_t checksum, std::span<const std::byte> data) {
  return XXH3_64bits_withSeed(data.data(), data.size(), checksum);
}

Result<uint64_t> limit_of(const Past& past, const SaveStatus& status) {
  if (status.kind != SaveStatus::Kind::kStateSaved) return 0;
  return read_truncation_offset(past.dot, status.paths).map([&](uint64_t truncated_at) {
    return std::min(truncated_at, status.size);
  });
}

// Removes from `copy` the chunks that the layer does not need or already has.
Result<void> drop_unneeded(const Past& past, const SaveStatus& status, SpanCopy& copy) {
  for (size_t chunk = 0; chunk < kSpanChunks; ++chunk) {
    if (!copy.chunks[chunk]) continue;
    const auto is_unneeded =
        copy.offset(chunk) >= copy.limit ? true : exists_at(past.dot, status.paths.chunk(copy.number(chunk)).c_str());
    if (!is_unneeded) return fail(is_unneeded.error());
    copy.chunks[chunk] = !*is_unneeded;
  }
  return {};
}

bool follows_saved_chunks(const Past& past, const SaveStatus& status, uint64_t number) {
  for (uint64_t back = 1; back <= kSequentialChunks; ++back)
    if (back > number || exists_at(past.dot, status.paths.chunk(number - back).c_str()) != true) return false;
  return true;
}

// Saves the file's state, and returns the chunks that must be copied in the span where the range starts. With
// `saves_ahead`, it adds the rest of the span for a sequential writer.
Result<SpanCopy> plan_copy(Past& past, const ChangedRange& range, bool saves_ahead) {
  CopyOnWrite cow(past, {range.id});
  const auto status = cow.save_state(RecordKey::file(range.id), range.fd);
  if (!status) return fail(status.error());
  if (range.begin >= std::min(range.end, status->size)) return SpanCopy{};
  const auto limit = limit_of(past, *status);
  if (!limit) return fail(limit.error());
  SpanCopy copy{.id = range.id, .layer = status->layer->number, .span = range.begin / kSpanBytes, .limit = *limit};
  size_t first = range.begin / kChunkBytes % kSpanChunks;
  for (size_t chunk = first; chunk < kSpanChunks && copy.offset(chunk) < range.end; ++chunk) copy.chunks.set(chunk);
  if (auto dropped = drop_unneeded(past, *status, copy); !dropped) return fail(dropped.error());
  if (!saves_ahead || copy.chunks.none() || range.deallocates || range.end - range.begin < kSequentialWriteMin)
    return copy;
  while (!copy.chunks[first]) ++first;
  if (!follows_saved_chunks(past, *status, copy.number(first)) || !KeepingScope::check_space(kSpanBytes)) return copy;
  copy.chunks |= ~ChunkSet() << first;
  return drop_unneeded(past, *status, copy).map([&] { return copy; });
}

// Links the file `path` in `tmp` into the layer under the names of its chunks, and removes it from `tmp`. Returns false
// if the copy is outdated and must be made again, as when a newer snapshot has been taken in the meantime. `cow` holds
// the lock of the file's id.
Result<bool> publish(Past& past, const CopyOnWrite& cow, const std::string& path, SpanCopy copy) {
  const auto status = cow.save_status(RecordKey::file(copy.id));
  if (!status) return fail(status.error());
  // kUnsaved can also mean that a restore has removed the state record in the meantime.
  const bool is_current = !status->is_in_snapshot() || (status->kind != SaveStatus::Kind::kUnsaved &&
                                                        copy.layer >= cow.set().active().front()->number);
  const auto limit = is_current ? limit_of(past, *status) : 0;
  if (!limit) return fail(limit.error());
  copy.limit = *limit;
  struct stat file {};
  auto done = result_of(::fstatat(past.dot, path.c_str(), &file, 0));
  if (done) done = drop_unneeded(past, *status, copy);
  if (done && copy.chunks.any()) status->layer->add({file.st_blocks * S_BLKSIZE, 1});
  for (size_t chunk = 0; done && chunk < kSpanChunks; ++chunk) {
    if (!copy.chunks[chunk]) continue;
    const std::string name = status->paths.chunk(copy.number(chunk));
    if (copy.lost[chunk]) done = past.records.put(*status->layer, name, std::as_bytes(std::span("lost", 4)));
    else if ((copy.chunks >> chunk) != 1) done = past.records.link(path, *status->layer, name);
    else return past.records.rename(path, *status->layer, name).map([] { return true; });
  }
  if (done) done = result_of(disk().unlinkat(past.dot, path.c_str(), 0));
  return done.map([&] { return is_current; });
}

// In a replica set, copy_file_range() lets each replica copy from its own disk. A brick without replicas reads and
// writes instead, because the system call might share the blocks.
Result<void> copy_bytes(int from, uint64_t offset, uint64_t end, int to, std::span<std::byte> buffer) {
  while (offset < end) {
    if (disk().is_replicated()) {
      auto in = static_cast<off_t>(offset), out = static_cast<off_t>(offset % kSpanBytes);
      const ssize_t size = disk().copy_file_range(from, &in, to, &out, end - offset);
      if (size <= 0) return size < 0 ? fail_errno() : fail(EIO);
      offset += static_cast<uint64_t>(size);
    } else {
      const auto part = buffer.first(std::min<uint64_t>(buffer.size(), end - offset));
      if (auto read = read_padded(from, part, offset); !read) return read;
      if (auto written = disk().write_all(to, part, offset % kSpanBytes); !written) return written;
      offset += part.size();
    }
  }
  return {};
}

using Extents = std::vector<std::pair<uint64_t, uint64_t>>;

// Reads the chunks, and sets `copy.checksum` and `copy.lost`. Returns the extents that have to be copied, which are
// then in the page cache.
Result<Extents> scan_source(const Past& past, int source, SpanCopy& copy, std::span<std::byte> buffer) {
  constexpr uint64_t kGapMin = 4096;
  Extents extents;
  for (size_t chunk = 0; chunk < kSpanChunks; ++chunk) {
    if (!copy.chunks[chunk]) continue;
    const uint64_t offset = copy.offset(chunk);
    const auto read = read_padded(source, buffer.first(copy.size(chunk)), offset);
    if (!read && (!is_damage(read.error(), past.dot) || is_fenced(source))) return fail(read.error());
    if (!read) spdlog::warn("snapshot_piece_lost file={} offset={}", copy.id.hex(), offset);
    copy.lost[chunk] = !read;
    const auto data = without_last_zeros(buffer.first(read ? copy.size(chunk) : 0));
    copy.checksum = add_to_checksum(copy.checksum, data);
    if (data.empty()) continue;
    if (extents.empty() || offset - extents.back().second >= kGapMin) extents.emplace_back(offset, 0);
    extents.back().second = offset + data.size();
  }
  return extents;
}

// Copies the chunks, and returns the result of publish(). One sync is enough, because the checksum in the file's name
// lets crash recovery finish the copy.
Result<bool> make_copy(Past& past, int source, SpanCopy copy) {
  Bytes buffer(std::min(kChunkBytes, copy.limit));
  if (auto space = KeepingScope::check_space(copy.chunks.count() * buffer.size()); !space) return fail(space.error());
  const RootScope root;
  const auto extents = scan_source(past, source, copy, buffer);
  if (!extents) return fail(extents.error());
  const std::string path = tmp_path(copy.name());
  const unique_fd file(disk().openat(past.dot, path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return fail_errno();
  Result<void> done = past.records.before_fsync();
  for (const auto& [begin, end] : *extents)
    if (done) done = copy_bytes(source, begin, end, file.get(), buffer);
  if (done) done = result_of(disk().fsync(file.get()));
  const auto is_published = done.and_then([&] { return publish(past, CopyOnWrite(past, {copy.id}), path, copy); });
  if (!is_published) remove_leftover(past.dot, path.c_str());  // If the removal fails, the next start removes the file.
  return is_published;
}

// Returns the ranges of consecutive chunks. The last one is not cut at `copy.limit`, because a clone must be aligned.
Extents extents_of(const SpanCopy& copy) {
  Extents extents;
  for (size_t chunk = 0; chunk < kSpanChunks; ++chunk) {
    if (!copy.chunks[chunk]) continue;
    if (extents.empty() || extents.back().second != copy.offset(chunk)) extents.emplace_back(copy.offset(chunk), 0);
    extents.back().second = copy.offset(chunk + 1);
  }
  return extents;
}

// Returns how many bytes of [begin, end) lie outside of the changed range, and so will stay shared with the live file.
uint64_t untouched_bytes(const ChangedRange& range, uint64_t begin, uint64_t end) {
  return end - begin - (std::clamp(range.end, begin, end) - std::clamp(range.begin, begin, end));
}

// Clones the chunks into the empty file `to`.
Result<void> clone_chunks(int source, const ChangedRange& range, const SpanCopy& copy, int to) {
  // btrfs clones only between files that both have checksums, or both have none.
  if (int flags = 0; ::ioctl(source, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_NOCOW_FL))
    disable_copy_on_write(to, disk());
  const Extents extents = extents_of(copy);
  CloneOrigin origin{.file = {}, .begin = extents.front().first, .end = extents.back().second};
  uint64_t cloned_end = 0;
  for (const auto& [begin, end] : extents) {
    const uint64_t untouched = untouched_bytes(range, begin, std::min(end, copy.limit));
    const ssize_t size = disk().clone_range({source, begin, to, begin % kSpanBytes, end - begin, untouched});
    if (size < 0) return fail_errno();
    if (size > 0) cloned_end = begin + static_cast<uint64_t>(size);
    origin.untouched_bytes += untouched;
  }
  if (cloned_end > copy.limit && disk().ftruncate(to, static_cast<off_t>(copy.limit % kSpanBytes)) != 0)
    return fail_errno();
  return (disk().is_replicated() ? disk().key_at(source, "") : InodeKey()).and_then([&](const InodeKey& key) {
    origin.file = key;
    return set_xattr(to, kXattrCloneOrigin, wire::bytes_of(origin));
  });
}

// Clones the chunks, and returns the result of publish(). Returns nullopt if the caller should copy them instead, which
// also reports any error of the source.
//
// No sync is needed. A write to a shared block goes to a new block, and takes effect by a change of metadata that
// becomes durable no earlier than the chunk's name. A crash before that leaves a file in `tmp`, which the start
// removes.
std::optional<Result<bool>> make_clone(Past& past, int source, const ChangedRange& range, const SpanCopy& copy) {
  // The shared blocks count as used, so a clone requires as much free space as a copy.
  const uint64_t bytes = copy.chunks.count() * std::min(kChunkBytes, copy.limit);
  if (auto space = KeepingScope::check_space(bytes); !space) return fail(space.error());
  const RootScope root;
  const std::string path = tmp_path(Id::random().hex());
  const unique_fd file(disk().openat(past.dot, path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return fail_errno();
  std::optional<Result<bool>> is_published;
  if (clone_chunks(source, range, copy, file.get())) {
    const CopyOnWrite cow(past, {copy.id});
    is_published = publish(past, cow, path, copy);
    // Even after a failure, some of the chunks may be in the layer.
    if (auto ordered = past.records.after_unsynced_chunk(file.get()); !ordered) is_published = fail(ordered.error());
  }
  if (!is_published || !*is_published) remove_leftover(past.dot, path.c_str());
  return is_published;
}

Result<bool> save_span(Past& past, int source, const ChangedRange& range, const SpanCopy& copy, bool clones) {
  if (auto is_published = clones ? make_clone(past, source, range, copy) : std::nullopt) return *is_published;
  if (copy.chunks.count() < kSequentialChunks) ::posix_fadvise(source, 0, 0, POSIX_FADV_RANDOM);
  return make_copy(past, source, copy);
}

// Removes from `copy` the chunks that are holes. Returns the offset of the first chunk after the span that has data.
Result<uint64_t> drop_holes(int source, SpanCopy& copy) {
  for (size_t chunk = 0;; ++chunk) {
    if (chunk < kSpanChunks && !copy.chunks[chunk]) continue;
    const auto data = next_data(source, copy.offset(chunk));
    if (!data || chunk == kSpanChunks) return data.map([](uint64_t at) { return at - at % kChunkBytes; });
    copy.chunks[chunk] = *data < copy.offset(chunk) + copy.size(chunk);
  }
}

Id lock_of_span(const SpanCopy& copy) {
  const XXH128_hash_t hash = XXH3_128bits_withSeed(&copy.id, sizeof copy.id, copy.span);
  return Id::from_bytes(&hash);
}

// Returns how many bytes of the range still have to be saved. It counts without the id's lock.
Result<uint64_t> count_unsaved(const Past& past, const ChangedRange& range, const SaveStatus& status, uint64_t limit) {
  const auto source = reopen_for_reading(range.fd);
  uint64_t bytes = 0;
  auto data = source ? next_data(source->get(), range.begin - range.begin % kChunkBytes) : fail(source.error());
  while (data && *data < std::min(range.end, limit)) {
    const uint64_t chunk = *data / kChunkBytes;
    if (exists_at(past.dot, status.paths.chunk(chunk).c_str()) == false)
      bytes += std::min(kChunkBytes, limit - chunk * kChunkBytes);
    data = next_data(source->get(), (chunk + 1) * kChunkBytes);
  }
  return data.map([&](uint64_t) { return bytes; });
}

}  // namespace

// The id's lock is not held during the copy, so that writes to chunks that are already saved can continue.
Result<uint64_t> save_first_span(Past& past, const ChangedRange& range) {
  auto copy = plan_copy(past, range, /*saves_ahead=*/false);
  std::optional<IdLocks::Guard> only_copier;
  Result<unique_fd> source;
  bool clones = false;
  if (copy && copy->chunks.any()) {
    only_copier.emplace(past.spans, IdLocks::Ids{lock_of_span(*copy)});
    source = reopen_for_reading(range.fd);
    if (!source) return fail(source.error());
    clones = !range.is_mapped && disk().can_clone(source->get());
    copy = plan_copy(past, range, /*saves_ahead=*/!clones);
  }
  if (!copy) return fail(copy.error());
  Result<uint64_t> next = copy->offset(kSpanChunks);
  if (copy->chunks.any()) {
    if (range.deallocates) next = drop_holes(source->get(), *copy);
    const auto is_saved = next && copy->chunks.any() ? save_span(past, source->get(), range, *copy, clones) : true;
    // If the file was removed and retained in the meantime, the copy has been dropped.
    if (find_id(range.fd).map(is_kept_id) == true) return fail(wire::kStaleHandle);
    if (is_saved != true) return is_saved.map([&](bool) { return range.begin; });
  }
  return next.map([&](uint64_t at) { return at < copy->limit ? at : UINT64_MAX; });
}

// The unsaved chunks are counted only if the disk has no space for the whole range.
Result<void> check_space_for_deallocation(Past& past, const ChangedRange& range) {
  const auto status = CopyOnWrite(past, {range.id}).save_state(RecordKey::file(range.id), range.fd);
  const auto limit = status ? limit_of(past, *status) : fail(status.error());
  if (!limit) return fail(limit.error());
  const uint64_t end = std::min(range.end, *limit);
  if (end <= range.begin + kSpanBytes || KeepingScope::check_space(end - range.begin)) return {};
  return count_unsaved(past, range, *status, *limit).and_then(KeepingScope::check_space);
}

Result<uint64_t> plan_partial_truncation(Past& past, const ChangedRange& range) {
  constexpr uint64_t kFolderBytes = uint64_t{64} << 10;  // This allows for the directories that contain the chunks.
  const auto status = CopyOnWrite(past, {range.id}).save_state(RecordKey::file(range.id), range.fd);
  const auto limit = status ? limit_of(past, *status) : fail(status.error());
  const auto unsaved = limit ? count_unsaved(past, range, *status, *limit) : limit;
  if (!unsaved) return unsaved;
  struct stat file {};
  if (::fstat(range.fd, &file) != 0) return fail_errno();
  const uint64_t size = std::max(*limit, range.begin), allocated = file.st_blocks * S_BLKSIZE;
  if (static_cast<uint64_t>(file.st_size) <= size || allocated <= size) return fail(ENOSPC);
  // The truncation frees no inode, and the copy takes one for each span and three for its directories.
  struct statvfs space {};
  if (::fstatvfs(range.fd, &space) != 0) return fail_errno();
  if (*unsaved != 0 && space.f_files != 0 && space.f_ffree < *unsaved / kSpanBytes + 4) return fail(ENOSPC);
  const uint64_t freed = allocated - size, needed = *unsaved + kFolderBytes;
  if (freed >= needed) return size;
  return KeepingScope::check_space(needed - freed).map([&] { return size; });
}

Result<void> recover_chunks(Past& past, const std::string& name) {
  const std::optional<SpanCopy> copy = parse_copy(name);
  if (!copy) return {};
  const unique_fd file(::openat(past.dot, tmp_path(name).c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file) return fail_errno();
  Bytes buffer(kChunkBytes);
  uint64_t checksum = 0;
  for (size_t chunk = 0; chunk < kSpanChunks; ++chunk) {
    if (!copy->chunks[chunk]) continue;
    if (auto read = read_padded(file.get(), buffer, chunk * kChunkBytes); !read) return read;
    checksum = add_to_checksum(checksum, without_last_zeros(buffer));
  }
  // A wrong checksum means that the copy was never synced, so the original was not changed.
  if (checksum != copy->checksum) return {};
  if (disk().fsync(file.get()) != 0) return fail_errno();
  return publish(past, CopyOnWrite(past, {copy->id}), tmp_path(name), *copy).map([](bool) {});
}

}  // namespace voldfs::store::past
