#include "brick/store/disk/state/brick_directory.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/config/volume_options.h"
#include "brick/base/disk/brick_processes.h"
#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/former_use.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_limits.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/handles/handle_key.h"

namespace voldfs::store {
namespace {

constexpr size_t kKeyMin = 16;
constexpr int64_t kLockWaitMs = 2'000;  // who served the brick was killed, and its last threads are still ending

}  // namespace

Explained<std::shared_ptr<BrickDirectory>> BrickDirectory::open(const StoreOptions& options) {
  const RootScope scope;
  std::shared_ptr<BrickDirectory> self(new BrickDirectory(options));
  auto root = open_underneath_protection(options.path);
  if (!root) return explain(self->complaint("cannot be opened", root.error()));
  self->root_ = std::move(*root);
  self->dot_.reset(openat(self->root(), ".voldfs", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  const auto is_brick = self->dot_ ? exists_at(self->dot(), "brick.json", 0) : fail_errno();
  if (!is_brick && is_disk_error(is_brick.error())) return explain(self->complaint("cannot be read", is_brick.error()));
  if (is_brick != true) return explain(self->complaint("is not initialized. Initialize it with `voldctl brick init`."));
  if (auto done = self->take_lock(); !done) return explain(done.error());
  if (auto done = self->load_identity(); !done) return explain(done.error());
  if (auto done = self->load_secrets(); !done) return explain(done.error());
  if (auto done = self->load_map(); !done) return explain(done.error());
  if (const auto* entry = self->map_.brick(self->identity_.brick);
      entry != nullptr && entry->generation > self->identity_.generation) {
    return explain(self->complaint(
        "was removed or replaced with `force`, and its files are no longer part of the volume. Copy the files that you "
        "need into a mount of the volume, and then empty the brick."));
  }
  if (auto noted = self->lock_out_older_programs(self->map_); !noted)
    return explain(self->complaint("cannot write brick.json", noted.error()));
  self->heed_options();
  if (options.heeds_write_protect) self->protection_.emplace(options.path, self->root());
  self->apply_write_protection(self->map_);
  return self;
}

std::string BrickDirectory::complaint(const std::string& sentence) const {
  return "The brick " + path() + " " + sentence;
}

std::string BrickDirectory::complaint(const std::string& failure, Error error) const {
  return complaint(failure + ": " + std::generic_category().message(error.code) + ".");
}

Result<void> BrickDirectory::set_identity(const Identity& identity) {
  const RootScope scope;
  const auto written = write_identity(dot(), identity);
  if (written) identity_ = identity;
  return written;
}

Explained<void> BrickDirectory::take_lock() {
  lock_.reset(openat(dot_.get(), "lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!lock_ && errno == EROFS)
    return explain(complaint("is on a read-only file system. Remount it read-write (mount -o remount,rw)."));
  if (!lock_) return explain(complaint("cannot be locked", Error::from_errno()));
  const int64_t until = boottime_ms() + kLockWaitMs;
  while (flock(lock_.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return explain(complaint("cannot be locked", Error::from_errno()));
    if (boottime_ms() >= until) {
      const auto holder = process_of_brick(options_.path);
      return explain(complaint("is already running" + (holder ? " as process " + std::to_string(*holder) : "") +
                               ". Stop that process first, or specify another --path."));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  const std::string pid = std::to_string(getpid());
  if (ftruncate(lock_.get(), 0) != 0 || pwrite(lock_.get(), pid.data(), pid.size(), 0) < 0) {
    spdlog::warn("lock_pid_unwritten path={} error={}", options_.path, errno);  // it is for people alone
  }
  return {};
}

Explained<void> BrickDirectory::load_identity() {
  auto found = read_identity(dot_.get(), options_.path);
  if (!found) return explain(found.error());
  if (!*found) return explain(complaint("is not initialized."));
  identity_ = **found;
  if (is_replica() && !is_on(root(), identity_.file_system)) {
    return explain(
        complaint("is a copy of a replica, so its record of primary elections may be out of date. Empty it, and "
                  "initialize it again."));
  }
  auto root_id = get_id(root_.get());
  if (!root_id || *root_id != kRootId) {
    return explain(complaint(
        "has lost its extended attributes, perhaps because it was copied without them. Restore it with `rsync -aHAX` "
        "or `tar --xattrs --xattrs-include='*'`, as root."));
  }
  if (!read_xattr(root_.get(), kXattrBrick)) {  // made by a program that did not write it yet; a full disk may be why
    const std::string mark = brick_mark(identity_.volume, identity_.brick);
    static_cast<void>(set_xattr(root_.get(), kXattrBrick, std::as_bytes(std::span(mark))));
  }
  return {};
}

Explained<void> BrickDirectory::load_secrets() {
  if (identity_.replica.is_none() && is_copy_beside_original(root(), dot())) {
    if (auto renewed = renew_handle_key(dot()); !renewed)
      return explain(complaint("is a copy, and cannot write a new .voldfs/key", renewed.error()));
  }
  auto key_text = read_small_file(dot_.get(), "key");
  if (!key_text || key_text->size() < kKeyMin)
    return explain(complaint("has no usable .voldfs/key. Restore that file from a backup."));
  handle_key_.assign(key_text->begin(), key_text->end());
  auto text = read_small_file(dot_.get(), "secret");
  if (!text) return explain(complaint("has no .voldfs/secret. Copy that file from another brick of the volume."));
  auto parsed = parse_secret_text(*text, "The secret " + options_.path + "/.voldfs/secret");
  if (!parsed) return explain(parsed.error());
  secret_ = std::move(*parsed);
  return {};
}

Explained<void> BrickDirectory::load_map() {
  Explained<MapDocument> own = explain("");
  if (auto text = read_small_file(dot_.get(), "map.json")) own = MapDocument::parse(*text);
  if (own) map_ = *own;
  if (options_.map_file.empty()) {
    return own ? Explained<void>()
               : explain(complaint("has no usable .voldfs/map.json. Start the brick with --map=FILE."));
  }
  auto text = read_text_file(options_.map_file, kSmallJson.size_max);
  if (!text) {
    if (own) return {};  // the brick's own copy serves
    return explain("The volume map " + text.error());
  }
  auto given = MapDocument::parse(*text);
  if (!given) return explain(options_.map_file + ": " + given.error());
  if (given->volume != identity_.volume) {
    return explain(complaint("belongs to the volume " + identity_.volume.uuid() + ", not to " + given->name + " (" +
                             given->volume.uuid() + "). Correct --path or --map."));
  }
  if (!given->brick(identity_.brick)) {
    return explain(complaint("is not in the volume map " + options_.map_file + ". Correct --path or --map."));
  }
  const MapOrder order = own ? own->order_of(*given) : MapOrder::kNewer;
  if (order == MapOrder::kOlder || order == MapOrder::kSibling)
    spdlog::info("map_file_older path={}", options_.map_file);
  if (order != MapOrder::kNewer) return {};
  if (own && !own->is_growth_kept_by(*given)) {
    spdlog::error("map_refused path={} reason=\"it lacks bricks, layouts or keys of the volume\"", options_.map_file);
    return {};
  }
  if (auto written = write_small_file(dot_.get(), "map.json", given->text, 0600); !written) {
    if (!is_full(written.error())) return explain(complaint("cannot save the volume map", written.error()));
    spdlog::warn("map_unwritten path={} reason=\"the disk is full\"", options_.path);
  }
  map_ = *given;
  return {};
}

std::string BrickDirectory::map() const {
  const MutexLock lock(map_mutex_);
  return map_.text;
}

bool BrickDirectory::is_volume_started() const {
  const MutexLock lock(map_mutex_);
  return map_.is_started;
}

uint64_t BrickDirectory::map_version() const {
  const MutexLock lock(map_mutex_);
  return map_.version;
}

std::map<std::string, std::string> BrickDirectory::map_options() const {
  const MutexLock lock(map_mutex_);
  return map_.options;
}

MapDocument BrickDirectory::map_document() const {
  const MutexLock lock(map_mutex_);
  return map_;
}

uint16_t BrickDirectory::ordinal_of(const Id& brick) const {
  const MutexLock lock(map_mutex_);
  const MapDocument::Brick* found = map_.brick(brick);
  return found != nullptr ? found->ordinal : 0;
}

MapDocument::Moves BrickDirectory::moves() const {
  const MutexLock lock(map_mutex_);
  return map_.moves;
}

std::vector<ReplicaEntry> BrickDirectory::replicas() const {
  const MutexLock lock(map_mutex_);
  const MapDocument::Brick* const own = map_.brick(identity_.brick);
  return own != nullptr ? own->replicas : std::vector<ReplicaEntry>();
}

// An older voldbrick would serve what movers hold, ignore quotas, snapshots and keys, and let mounts write to a mirror.
Result<void> BrickDirectory::lock_out_older_programs(const MapDocument& next) {
  Identity raised = identity_;
  raised.has_moves |= next.moves.are_on;
  raised.has_quotas |= next.quotas->enabled;
  raised.has_nested_quotas |= next.quotas->nests;
  raised.has_snapshots |= kHasSnapshotsOption.in(next.options);
  raised.may_be_mirror |= kMirrorOption.in(next.options);
  raised.has_keys |= next.keys.was_ever_used();
  const auto features = [](Identity& of) {
    return std::tie(of.has_moves, of.has_quotas, of.has_nested_quotas, of.has_snapshots, of.may_be_mirror, of.has_keys);
  };
  if (features(raised) == features(identity_)) return {};
  const auto written = write_identity(dot_.get(), raised);
  if (written) features(identity_) = features(raised);
  return written;
}

void BrickDirectory::heed_options() {
  has_moves_ = map_.moves.are_on;
  has_snapshots_ = identity_.has_snapshots;
  is_only_brick_ = std::ranges::count(map_.bricks, false, &MapDocument::Brick::is_gone) == 1;
  is_leaving_ = map_.moves.leaving.has(identity_.ordinal);
  min_free_percent_ = kMinFreeOption.stored(map_.options).value_or(options_.min_free_percent);
  clones_copies_ = kReflinkCopiesOption.in(map_.options);
}

void BrickDirectory::apply_write_protection(const MapDocument& map) {
  if (protection_) protection_->set(wants_write_protection(identity_.volume, map.options));
}

Result<void> BrickDirectory::put_map(std::string_view document) {
  auto found = MapDocument::parse(document);
  if (!found) return fail(EINVAL);
  const MutexLock putting(put_mutex_);
  switch (map_.order_of(*found)) {
    case MapOrder::kOtherVolume: return fail(EINVAL);
    case MapOrder::kOlder:
    case MapOrder::kSibling: return fail(ESTALE);
    case MapOrder::kSame: return {};
    case MapOrder::kNewer: break;
  }
  if (!map_.is_growth_kept_by(*found)) return fail(ESTALE);
  if (const auto* own = found->brick(identity_.brick); own != nullptr && !own->replicas.empty() && !is_replica())
    return fail(EOPNOTSUPP);
  const RootScope scope;
  if (auto noted = lock_out_older_programs(*found); !noted) return noted;
  if (auto written = write_small_file(dot_.get(), "map.json", document, 0600); !written) return written;
  apply_write_protection(*found);  // before the status shows the map's version, for which `volume set` waits
  const MutexLock lock(map_mutex_);
  map_ = std::move(*found);
  heed_options();
  ++maps_taken_;
  return {};
}

}  // namespace voldfs::store
