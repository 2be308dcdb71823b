#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "brick/wire/statx.h"
#include "dht/components.h"
#include "dht/restore/restore_job.h"

namespace voldfs::dht {
namespace {

constexpr size_t kHoleBytes = 4096;  // the smallest hole that is made

// Makes the data of an open file that of a file in the older snapshot. It writes only what differs, because bricks keep
// what is overwritten. It releases the open.
class DataWriter {
 public:
  DataWriter(const RestoreJob& job, const SnapshotObject& source, Entry live, OpenFilePtr file)
      : job_(job), source_(source), live_(std::move(live)), file_(std::move(file)) {}
  ~DataWriter() { job_.volume.release(file_, kAsRoot); }
  DataWriter(const DataWriter&) = delete;
  DataWriter& operator=(const DataWriter&) = delete;

  Result<void> write() {
    const uint64_t size = source_.attr.size;
    const auto ranges = job_.pair.changed_ranges(source_, live_.node->id(), live_.node->location().brick,
                                                 std::min(size, live_.attr.size), /*is_live=*/true);
    if (!ranges) return fail(ranges.error());
    // It grows last, since an append makes the brick keep nothing.
    if (live_.attr.size > size)
      if (auto cut = set_size(); !cut) return cut;
    const auto written = for_each_piece(
        *ranges, [this](uint64_t offset) { return next_data(offset); },
        [this](wire::Range piece) { return write_piece(piece); });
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

  // A snapshot does not tell where each hole began. So in a file that had any, blocks of zeros are taken for holes.
  Action action_for(uint64_t offset, std::span<const std::byte> wanted, const std::byte* live) const {
    static constexpr std::array<std::byte, kHoleBytes> kZeros{};
    const bool differs = std::memcmp(wanted.data(), live, wanted.size()) != 0;
    const bool is_sparse = source_.attr.blocks * S_BLKSIZE < source_.attr.size;
    if (is_sparse && std::memcmp(wanted.data(), kZeros.data(), wanted.size()) == 0)
      return differs || live_.attr.blocks > source_.attr.blocks ? Action::kPunch : Action::kNone;
    return differs || offset >= live_.attr.size ? Action::kWrite : Action::kNone;
  }

  Result<void> write_piece(wire::Range piece) {
    const auto data = read_piece(job_.pair.older, source_, piece);
    if (!data) return fail(data.error());
    const std::span<const std::byte> wanted = *data;
    std::vector<std::byte> live(piece.size);
    if (piece.offset < live_.attr.size)
      if (const auto read = job_.volume.read(file_, piece.offset, live, kAsRoot); !read) return fail(read.error());
    for (size_t begin = 0, end = 0; begin < piece.size; begin = end) {
      Action action = Action::kNone;
      while (end < piece.size) {
        const size_t size = std::min(piece.size - end, kHoleBytes - (piece.offset + end) % kHoleBytes);
        const Action next = action_for(piece.offset + end, wanted.subspan(end, size), &live[end]);
        if (end > begin && next != action) break;
        action = next, end += size;
      }
      if (action == Action::kNone) continue;
      const auto run = wanted.subspan(begin, end - begin);
      const auto done = action == Action::kWrite ? put(piece.offset + begin, run) : punch(piece.offset + begin, run);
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
    // The last block is freed only as a whole.
    if (end >= std::min(source_.attr.size, live_.attr.size)) end = (end + kHoleBytes - 1) / kHoleBytes * kHoleBytes;
    const auto punched =
        job_.volume.fallocate(file_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, end - offset, kAsRoot);
    if (punched) return {};
    return punched.error().code == EOPNOTSUPP ? put(offset, zeros) : fail(punched.error());
  }

  const RestoreJob& job_;
  const SnapshotObject& source_;
  const Entry live_;  // as it was before
  const OpenFilePtr file_;
  bool has_changed_ = false;
};

Result<void> write_xattrs(const RestoreJob& job, const SnapshotObject& object, const NodePtr& node) {
  const auto wanted = job.pair.older.xattrs(object, kAsRoot);
  if (!wanted) return fail(wanted.error());
  const auto names = job.volume.listxattr(node, kAsRoot);
  if (!names) return fail(names.error());
  for (const std::string_view name : wire::split_texts(*names))
    if (!wanted->contains(name))
      if (auto removed = job.volume.removexattr(node, name, kAsRoot); !removed) return removed;
  for (const auto& [name, value] : *wanted)
    if (auto set = job.volume.setxattr(node, name, value, 0, kAsRoot); !set) return set;
  return {};
}

// In this order, because a new owner clears capabilities and set-id bits, and an ACL changes the mode.
Result<void> write_attributes(const RestoreJob& job, const SnapshotObject& object, const Entry& live) {
  const auto set = [&](uint32_t valid) {
    return job.volume.setattr(live.node, nullptr, object.attr, valid, kAsRoot).map([](const Entry&) {});
  };
  if (live.attr.uid != object.attr.uid || live.attr.gid != object.attr.gid)
    if (auto owned = set(wire::kSetOwners); !owned) return owned;
  if (auto written = write_xattrs(job, object, live.node); !written) return written;
  return set(wire::kSetAtime | wire::kSetMtime | (object.type == wire::ObjectType::kSymlink ? 0 : wire::kSetMode));
}

// Opens the removed file itself. ENOENT: no brick keeps it, or it is still in use.
Result<Created> revive_file(const RestoreJob& job, const SnapshotObject& file) {
  Components& parts = job.volume.components();
  // A rebalance may have moved it before its removal.
  std::vector<SubvolumeId> bricks{file.brick};
  if (const auto changed = job.pair.changed.find(file.id()); changed != job.pair.changed.end())
    std::ranges::remove_copy(changed->second, std::back_inserter(bricks), file.brick);
  const wire::SnapshotControlBody body{
      .step = wire::SnapshotStep::kRevive, .snapshot = job.pair.older.snapshot().number, .file = file.id()};
  for (const SubvolumeId brick : bricks) {
    auto reply = parts.rpc.call(brick, wire::Request(wire::Op::kSnapshotControl, body), kAsRoot);
    if (!reply && reply.error().code == ENOENT) continue;
    if (!reply) return fail(reply.error());
    const auto revived = reply->body<wire::EntryBody>();
    if (!revived) return fail(revived.error());
    const auto entry = parts.cache.entry_from(*revived, nullptr, {}, brick);
    if (!entry) return fail(entry.error());
    return Created{*entry, parts.opens.add(entry->node, *reply, *revived, O_RDWR, kAsRoot)};
  }
  return fail(ENOENT);
}

Result<Entry> bring_back_file(const RestoreJob& job, const SnapshotObject& file, const NodePtr& dir,
                              const std::string& name) {
  auto made = revive_file(job, file);
  const bool is_revived = made.has_value();
  if (!made && made.error().code == ENOENT) made = job.volume.tmpfile(dir, S_IFREG | 0600, O_RDWR, kAsRoot);
  if (!made) return fail(made.error());
  DataWriter writer(job, file, made->entry, made->file);
  // A copy gets its name last, so that half a copy takes no room after an interruption.
  if (!is_revived)
    if (auto written = writer.write(); !written) return fail(written.error());
  auto linked = job.volume.link(made->entry.node, dir, name, kAsRoot);
  if (!linked || !is_revived) return linked;
  ++job.report.files_revived;
  if (auto written = writer.write(); !written) return fail(written.error());
  return linked;
}

Result<Entry> make_like(const RestoreJob& job, const SnapshotObject& object, const NodePtr& dir,
                        const std::string& name) {
  switch (object.type) {
    case wire::ObjectType::kFile: return bring_back_file(job, object, dir, name);
    case wire::ObjectType::kDirectory: return job.volume.mkdir(dir, name, 0700, kAsRoot);
    case wire::ObjectType::kSymlink:
      return job.pair.older.readlink(object, kAsRoot).and_then([&](const std::string& target) {
        return job.volume.symlink(dir, name, target, kAsRoot);
      });
    default: return job.volume.mknod(dir, name, object.attr.mode & S_IFMT, object.attr.rdev, kAsRoot);
  }
}

}  // namespace

Result<NodePtr> bring_back(const RestoreJob& job, const SnapshotObject& object, const NodePtr& dir,
                           const std::string& name) {
  const auto made = make_like(job, object, dir, name);
  if (!made) return fail(made.error());
  if (!object.is_directory())
    if (auto written = write_attributes(job, object, *made); !written) return fail(written.error());
  return made->node;
}

Result<void> write_over(const RestoreJob& job, const SnapshotObject& object, const Entry& live) {
  if (object.type == wire::ObjectType::kFile) {
    const auto file = job.volume.open(live.node, O_RDWR, kAsRoot);
    if (!file) return fail(file.error());
    if (auto written = DataWriter(job, object, live, *file).write(); !written) return written;
  }
  return write_attributes(job, object, live);
}

}  // namespace voldfs::dht
