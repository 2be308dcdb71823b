#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "dht/components.h"
#include "dht/names/brick_sync.h"
#include "dht/restore/attribute_writer.h"
#include "dht/restore/restore_job.h"

namespace voldfs::dht {
namespace {

// The size of the smallest hole that a restore punches.
constexpr size_t kHoleBytes = 4096;
// A restore checks the free space of the brick before it writes more than this amount to one file.
constexpr uint64_t kSmallCopyBytes = uint64_t{256} << 10;
// How many times create_copy() tries to place a file. Each try picks a brick at random.
constexpr int kCopyPlacesMax = 256;

// Overwrites an open file with the data of a file in the older snapshot. It writes only the blocks that differ, because
// the brick has to save all overwritten data for the newest snapshot.
class DataWriter {
 public:
  DataWriter(const RestoreJob& job, const SnapshotObject& source, Entry live, OpenFilePtr file)
      : job_(job), source_(source), live_(std::move(live)), file_(std::move(file)) {}

  bool has_changed() const { return has_changed_; }

  Result<void> write() {
    const uint64_t size = source_.attr.size;
    const auto ranges = job_.pair.changed_ranges(source_, live_.node->id(), live_.node->location().brick,
                                                 std::min(size, live_.attr.size), /*is_live=*/true);
    if (!ranges) return fail(ranges.error());
    // Shrink the file first, but extend it last, because the brick saves nothing for an append.
    if (live_.attr.size > size)
      if (auto cut = set_size(); !cut) return cut;
    if (auto freed = free_if_copied_on_write(*ranges); !freed) return freed;
    const auto written = for_each_chunk(
        *ranges, [this](uint64_t offset) { return next_data(offset); },
        [this](wire::Range chunk) { return write_chunk(chunk); });
    if (!written) return written;
    if (live_.attr.size < size)
      if (auto grown = set_size(); !grown) return grown;
    return has_changed_ ? job_.volume.fsync(file_, true, kAsRoot) : Result<void>();
  }

 private:
  enum class Action : uint8_t { kNone, kWrite, kPunch };

  Result<void> set_size() {
    has_changed_ = true;
    return job_.volume.setattr(live_.node, file_, source_.attr, wire::kSetSize, kAsRoot).map([](const Entry&) {});
  }

  // btrfs writes new data beside the old, and frees an extent only when no part of it is in use. On a disk that is
  // nearly full, this function therefore first punches out all ranges that will be overwritten. It recognizes btrfs as
  // the only file system that reports no inode count.
  Result<void> free_if_copied_on_write(std::vector<wire::Range> ranges) {
    const uint64_t common = std::min(source_.attr.size, live_.attr.size);
    std::erase_if(ranges, [&](const wire::Range& range) { return range.offset >= common; });
    uint64_t bytes = 0;
    for (wire::Range& range : ranges) bytes += range.size = std::min(range.size, common - range.offset);
    if (job_.match.counterparts.contains(source_.id())) {
      const auto rewritten = job_.files.rewritten.find(source_.id());
      bytes = rewritten == job_.files.rewritten.end() ? 0 : rewritten->second;
    }
    if (bytes <= kSmallCopyBytes) return {};
    const SubvolumeId brick = live_.node->location().brick;
    const auto disk = job_.statfs_of(brick);
    if (!disk) return fail(disk.error());
    if (disk->files != 0 || disk->blocks_available > disk->reserve_blocks + 3 * bytes / disk->block_size) return {};
    has_changed_ = true;
    for (const wire::Range& range : ranges) {
      const auto punched =
          job_.volume.fallocate(file_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, range.offset, range.size, kAsRoot);
      if (!punched) return fail(punched.error());
    }
    return sync_bricks(job_.volume.components().rpc, {brick}, kAsRoot);
  }

  Result<uint64_t> next_live_data(uint64_t offset) const {
    if (offset >= live_.attr.size) return UINT64_MAX;
    const auto data = job_.volume.lseek(file_, offset, SEEK_DATA, kAsRoot);
    return !data && data.error().code == ENXIO ? UINT64_MAX : data;
  }

  Result<uint64_t> next_data(uint64_t offset) const {
    const auto wanted = next_data_of(job_.pair.older, source_, offset);
    if (!wanted || *wanted == offset) return wanted;
    return next_live_data(offset).map([&](uint64_t live) { return std::min(*wanted, live); });
  }

  // A snapshot does not record where each hole started. If the file was sparse, every block of zeros becomes a hole.
  Action action_for(uint64_t offset, std::span<const std::byte> wanted, const std::byte* live) const {
    static constexpr std::array<std::byte, kHoleBytes> kZeros{};
    const bool differs = std::memcmp(wanted.data(), live, wanted.size()) != 0;
    const bool is_sparse = source_.attr.blocks * S_BLKSIZE < source_.attr.size;
    if (is_sparse && std::memcmp(wanted.data(), kZeros.data(), wanted.size()) == 0)
      return differs || live_.attr.blocks > source_.attr.blocks ? Action::kPunch : Action::kNone;
    return differs || offset >= live_.attr.size ? Action::kWrite : Action::kNone;
  }

  Result<void> write_chunk(wire::Range chunk) {
    const auto data = read_chunk(job_.pair.older, source_, chunk);
    if (!data) return fail(data.error());
    const std::span<const std::byte> wanted = *data;
    std::vector<std::byte> live(chunk.size);
    if (chunk.offset < live_.attr.size)
      if (const auto read = job_.volume.read(file_, chunk.offset, live, kAsRoot); !read) return fail(read.error());
    for (size_t begin = 0, end = 0; begin < chunk.size; begin = end) {
      Action action = Action::kNone;
      while (end < chunk.size) {
        const size_t size = std::min(chunk.size - end, kHoleBytes - (chunk.offset + end) % kHoleBytes);
        const Action next = action_for(chunk.offset + end, wanted.subspan(end, size), &live[end]);
        if (end > begin && next != action) break;
        action = next, end += size;
      }
      if (action == Action::kNone) continue;
      const auto run = wanted.subspan(begin, end - begin);
      const auto done = action == Action::kWrite ? put(chunk.offset + begin, run) : punch(chunk.offset + begin, run);
      if (!done) return done;
    }
    return job_.steps.advance(0);
  }

  Result<void> put(uint64_t offset, std::span<const std::byte> data) {
    has_changed_ = true;
    while (!data.empty()) {
      const auto written = job_.volume.write(file_, offset, data, 0, kAsRoot);
      if (!written || written->size == 0) return fail(written ? Error(EIO) : written.error());
      job_.report.copied_bytes += written->size;
      offset += written->size;
      data = data.subspan(written->size);
    }
    return {};
  }

  Result<void> punch(uint64_t offset, std::span<const std::byte> zeros) {
    uint64_t end = offset + zeros.size();
    const auto data = next_live_data(offset);
    if (!data) return fail(data.error());
    if (*data >= end) return {};
    has_changed_ = true;
    // The last block of the file is freed only if the hole covers all of it.
    if (end >= std::min(source_.attr.size, live_.attr.size)) end = (end + kHoleBytes - 1) / kHoleBytes * kHoleBytes;
    const auto punched =
        job_.volume.fallocate(file_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, end - offset, kAsRoot);
    if (punched) return {};
    return punched.error().code == EOPNOTSUPP ? put(offset, zeros) : fail(punched.error());
  }

  const RestoreJob& job_;
  const SnapshotObject& source_;
  // The live file with the attributes that it had before the first write.
  const Entry live_;
  const OpenFilePtr file_;
  bool has_changed_ = false;
};

Result<void> restore_attributes(const RestoreJob& job, const SnapshotObject& object, const Entry& live, bool is_stale) {
  return job.pair.older.xattrs(object, kAsRoot).and_then([&](const SnapshotXattrs& xattrs) {
    return write_attributes(job.volume, object, {xattrs}, live, is_stale);
  });
}

// Opens the retained inode of a deleted file, which has no name yet. Fails with ENOENT if no brick retains the inode,
// or if the file is still in use.
Result<Created> undelete_file(const RestoreJob& job, const SnapshotObject& file) {
  Components& parts = job.volume.components();
  const wire::SnapshotControlBody body{
      .step = wire::SnapshotStep::kRevive, .snapshot = job.pair.older.snapshot().number, .file = file.id()};
  for (const SubvolumeId brick : bricks_for_undelete(job, file.id())) {
    auto reply = job.send_step(brick, body);
    if (!reply && reply.error().code == ENOENT) continue;
    if (!reply) return fail(reply.error());
    const auto undeleted = reply->body<wire::EntryBody>();
    if (!undeleted) return fail(undeleted.error());
    const auto entry = parts.cache.entry_from(*undeleted, nullptr, {}, brick);
    if (!entry) return fail(entry.error());
    return Created{*entry, parts.opens.add(entry->node, *reply, *undeleted, O_RDWR, kAsRoot)};
  }
  return fail(ENOENT);
}

Result<void> trim_records(const RestoreJob& job, const SnapshotObject& file, SubvolumeId brick) {
  const auto request = job.files.trimmed.find(file.id());
  if (request == job.files.trimmed.end()) return {};
  std::vector<std::byte> data;
  wire::append_bytes(data, wire::bytes_of(request->second));
  wire::append_bytes(data, std::as_bytes(std::span(file.name)));
  const auto reply = job.send_step(
      brick, {.step = wire::SnapshotStep::kTrim, .snapshot = job.pair.newer.snapshot().number, .file = file.id()},
      data);
  // Ignore EINVAL. After a failover, the primary may run release 0.4.0, which does not know this step.
  return reply || reply.error().code == EINVAL ? Result<void>() : fail(reply.error());
}

Result<bool> has_space_for(const RestoreJob& job, SubvolumeId brick, uint64_t bytes) {
  if (bytes <= kSmallCopyBytes) return true;
  const auto disk = job.statfs_of(brick);
  if (!disk) return fail(disk.error());
  return disk->blocks_available > disk->reserve_blocks + bytes / disk->block_size;
}

// Opens a new file without a name, on a brick that has the space for a copy of `file`.
Result<Created> create_copy(const RestoreJob& job, const SnapshotObject& file, const NodePtr& dir) {
  const uint64_t bytes = std::min(file.attr.blocks * S_BLKSIZE, file.attr.size);
  for (int places = 0; places < kCopyPlacesMax; ++places) {
    auto made = job.volume.tmpfile(dir, S_IFREG | 0600, O_RDWR, kAsRoot);
    if (!made) return made;
    const auto fits = has_space_for(job, made->entry.node->location().brick, bytes);
    if (fits == true) return made;
    job.volume.release(made->file, kAsRoot);
    if (!fits) return fail(fits.error());
  }
  return fail(ENOSPC);
}

// The file gets its name last. If the restore is interrupted before that, a copy disappears, and an undeleted file
// becomes a retained inode again.
Result<Entry> recreate_file(const RestoreJob& job, const SnapshotObject& file, const NodePtr& dir,
                            const std::string& name) {
  auto made = undelete_file(job, file);
  const bool is_undeleted = made.has_value();
  if (!made && made.error().code == ENOENT) made = create_copy(job, file, dir);
  if (!made) return fail(made.error());
  const NodePtr& node = made->entry.node;
  auto linked = overwrite_object(job, file, made->entry, made->file).and_then([&] {
    return job.volume.link(node, dir, name, kAsRoot);
  });
  job.volume.release(made->file, kAsRoot);
  if (!linked || !is_undeleted) return linked;
  ++job.report.files_revived;
  return trim_records(job, file, node->location().brick).and_then([&] { return linked; });
}

Result<Entry> create_like(const RestoreJob& job, const SnapshotObject& object, const NodePtr& dir,
                          const std::string& name) {
  switch (object.type) {
    case wire::ObjectType::kFile: return recreate_file(job, object, dir, name);
    case wire::ObjectType::kDirectory: return job.volume.mkdir(dir, name, 0700, kAsRoot);
    case wire::ObjectType::kSymlink:
      return job.pair.older.readlink(object, kAsRoot).and_then([&](const std::string& target) {
        return job.volume.symlink(dir, name, target, kAsRoot);
      });
    default: return job.volume.mknod(dir, name, object.attr.mode & S_IFMT, object.attr.rdev, kAsRoot);
  }
}

}  // namespace

Result<NodePtr> recreate_object(const RestoreJob& job, const SnapshotObject& object, const NodePtr& dir,
                                const std::string& name) {
  const auto made = create_like(job, object, dir, name);
  if (!made) return fail(made.error());
  if (!object.is_directory() && object.type != wire::ObjectType::kFile)
    if (auto written = overwrite_object(job, object, *made, nullptr); !written) return fail(written.error());
  return made->node;
}

Result<void> overwrite_object(const RestoreJob& job, const SnapshotObject& object, const Entry& live,
                              const OpenFilePtr& file) {
  if (!file) return restore_attributes(job, object, live, /*is_stale=*/true);
  DataWriter writer(job, object, live, file);
  return writer.write().and_then([&] { return restore_attributes(job, object, live, writer.has_changed()); });
}

}  // namespace voldfs::dht
