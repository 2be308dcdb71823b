#include "dht/mirror/object_copy.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "dht/restore/attribute_writer.h"

namespace voldfs::dht {
namespace {

// How much of a file with a base is compared before it is known how much of it has changed.
constexpr uint64_t kFirstPortionBytes = 256 << 10;

bool has_same_attributes(const SnapshotObject& object, const wire::Attr& live) {
  const wire::Attr& wanted = object.attr;
  return live.mode == wanted.mode && live.uid == wanted.uid && live.gid == wanted.gid &&
         have_same_mtime(live, wanted) && (object.is_directory() || live.nlink == wanted.nlink);
}

}  // namespace

Result<void> check_object(const SnapshotObject& object) {
  const bool is_valid = wire::check_name(object.name) && !object.id().is_none() && object.attr.size <= INT64_MAX &&
                        object.type != wire::ObjectType::kNone &&
                        IFTODT(object.attr.mode) == static_cast<unsigned>(object.type);
  return is_valid ? Result<void>() : fail(kSourceFailed);
}

Result<Entry> create_empty(const Transfer& transfer, const SnapshotObject& object, const NodePtr& dir,
                           const std::string& name) {
  Volume& volume = transfer.options.volume;
  if (object.is_directory()) return volume.mkdir(dir, name, 0700, kAsRoot);
  if (object.type != wire::ObjectType::kSymlink)
    return volume.mknod(dir, name, (object.attr.mode & S_IFMT) | 0600, object.attr.rdev, kAsRoot);
  return from_source(transfer.options.goal.readlink(object, kAsRoot)).and_then([&](const std::string& target) {
    return volume.symlink(dir, name, target, kAsRoot);
  });
}

Result<void> copy_attributes(const Transfer& transfer, const SnapshotObject& object, const Entry& live, bool is_stale) {
  Volume& volume = transfer.options.volume;
  const auto xattrs = from_source(transfer.options.goal.xattrs(object, kAsRoot));
  if (!xattrs) return fail(xattrs.error());
  const WantedXattrs wanted{*xattrs, /*is_from_other_host=*/true};
  if (!transfer.options.is_verification) return write_attributes(volume, object, wanted, live, is_stale);
  return has_xattrs(volume, wanted, live.node).and_then([&](bool has_them) {
    return has_them && has_same_attributes(object, live.attr) ? Result<void>() : fail(kWouldChange);
  });
}

uint64_t ObjectCopy::bytes_left() const {
  const SnapshotObject& source = subject_.source;
  if (source.type != wire::ObjectType::kFile) return 0;
  const uint64_t known = std::max(subject_.start.offset, subject_.base ? subject_.base->attr.size : 0);
  const uint64_t bytes = data_ ? data_->bytes_left() : source.attr.size - std::min(known, source.attr.size);
  return std::min(bytes / S_BLKSIZE, source.attr.blocks) * S_BLKSIZE;
}

uint64_t ObjectCopy::next_bytes() const {
  const uint64_t size = subject_.source.attr.size;
  const uint64_t bytes = data_ ? data_->bytes_left() : subject_.base ? std::min(size, kFirstPortionBytes) : size;
  return std::min(bytes, transfer_.options.step_bytes);
}

Result<void> ObjectCopy::run(CopyTasks& /*added*/) {
  const uint64_t bytes = next_bytes();
  auto done = live_ ? Result<void>() : begin();
  if (done && data_) done = copy_data(bytes);
  if (created_) transfer_.options.volume.release(std::exchange(created_, nullptr), kAsRoot);
  if (!done || is_done() || !live_ || (data_ && !data_->is_done())) return done;
  set_done();
  return copy_attributes(transfer_, subject_.source, *live_, data_ && data_->has_changed());
}

Result<bool> ObjectCopy::is_usable(const Entry& live) const {
  const SnapshotObject& source = subject_.source;
  if (live.lost || live.node->type() != source.type || live.attr.rdev != source.attr.rdev) return false;
  if (subject_.links != nullptr && live.attr.nlink > 1 && !subject_.base && !transfer_.options.is_verification) {
    // Another name may need the inode as it is. In a walk with a base, that name is not in the table of links.
    if (source.attr.nlink <= 1 || subject_.links->own_base != nullptr) return false;
  }
  if (source.type != wire::ObjectType::kSymlink) return true;
  const auto wanted = from_source(transfer_.options.goal.readlink(source, kAsRoot));
  const auto has = wanted ? transfer_.options.volume.readlink(live.node, kAsRoot) : wanted;
  return has.map([&](const std::string& target) { return target == *wanted; });
}

Result<MaybeEntry> ObjectCopy::find_usable() {
  Volume& volume = transfer_.options.volume;
  auto found = subject_.may_exist ? find_live(volume, subject_.dir, subject_.source.name) : MaybeEntry();
  if (!found) return found;
  const MaybeEntry& live = *found;
  const auto usable = live ? is_usable(*live) : false;
  if (!usable) return fail(usable.error());
  if (*usable) return found;
  auto removed = transfer_.may_change();
  if (removed && live) removed = remove_live(volume, transfer_.options.goal, subject_.dir, subject_.source.name);
  return removed.map([] { return MaybeEntry(); });
}

Result<Entry> ObjectCopy::create() {
  const SnapshotObject& source = subject_.source;
  // After a crash, a new file would pass for the base's, and get only the changed blocks. Only a walk notices that, and
  // only for a file with several names.
  if (subject_.base && (subject_.links == nullptr || source.attr.nlink <= 1)) return fail(kNotAsBase);
  subject_.base.reset();
  subject_.start.offset = 0;
  if (source.type != wire::ObjectType::kFile) return create_empty(transfer_, source, subject_.dir, source.name);
  return transfer_.options.volume.create(subject_.dir, source.name, S_IFREG | 0600, O_RDWR, kAsRoot)
      .map([&](const Created& made) {
        created_ = made.file;
        return made.entry;
      });
}

Result<void> ObjectCopy::begin() {
  const SnapshotObject& source = subject_.source;
  const auto found = check_object(source).and_then([this] { return find_usable(); });
  if (!found) return fail(found.error());
  const MaybeEntry& usable = *found;
  if (subject_.links != nullptr && source.attr.nlink > 1 && !transfer_.options.is_verification) {
    const auto placed = subject_.links->table.place(source, subject_.dir, path(), usable, [this] { return create(); });
    if (!placed) return fail(placed.error());
    if (!placed->is_first) {
      set_done();
      return {};
    }
    live_ = placed->live;
  } else {
    const auto live = usable ? *usable : create();
    if (!live) return fail(live.error());
    live_ = *live;
  }
  if (source.type != wire::ObjectType::kFile) return {};
  return ranges_to_compare().map([&](const std::vector<wire::Range>& ranges) {
    data_.emplace(transfer_, source, live_.value(), ranges, subject_.start.offset);
  });
}

Result<std::vector<wire::Range>> ObjectCopy::ranges_to_compare() const {
  const SnapshotObject& source = subject_.source;
  const std::vector<wire::Range> all{{0, source.attr.size}};
  if (!subject_.base || !live_) return all;
  if (subject_.links != nullptr && source.attr.nlink > 1) {
    // Before a crash, the walk may have linked this name to a new file.
    const SnapshotReader& own = *subject_.links->own_base;
    const auto before = own.directory(subject_.dir->id(), kAsRoot).and_then([&](const SnapshotObject& dir) {
      return own.lookup(dir, source.name, kAsRoot);
    });
    if (!before || before->id() != live_->node->id()) return all;
  }
  const SnapshotPair& changes = *transfer_.options.changes;
  if (!changes.changed.contains(source.id())) return std::vector<wire::Range>();
  return from_source(changes.changed_ranges(*subject_.base, source.id(), source.brick, source.attr.size));
}

Result<void> ObjectCopy::copy_data(uint64_t bytes) {
  if (!data_ || !live_) return {};
  Volume& volume = transfer_.options.volume;
  const uint32_t flags = (transfer_.options.is_verification ? O_RDONLY : O_RDWR) | O_NOATIME;
  const auto file = created_ ? std::exchange(created_, nullptr) : volume.open(live_->node, flags, kAsRoot);
  if (!file) return fail(file.error());
  const auto done = data_->advance(*file, bytes);
  volume.release(*file, kAsRoot);
  return done;
}

}  // namespace voldfs::dht
