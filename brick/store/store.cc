#include "brick/store/tables/store.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <atomic>
#include <charconv>
#include <chrono>
#include <cinttypes>
#include <cstdio>
#include <cstring>
#include <mutex>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/former_use.h"
#include "brick/base/brick_processes.h"
#include "brick/base/input_file.h"
#include "brick/base/json_limits.h"
#include "brick/base/secret_text.h"
#include "brick/store/disk/boot.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/tables/directories.h"
#include "brick/store/file_system_probe.h"
#include "brick/store/disk/handle.h"
#include "brick/store/disk/map_document.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/naming_txns.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/entry/readdir.h"
#include "brick/store/disk/small_file.h"
#include "brick/store/store_init.h"
#include "brick/store/entry/txn_log.h"
#include "brick/store/tables/settled_txns.h"
#include "brick/store/tables/volume_lock.h"
#include "brick/store/disk/xattr.h"

namespace voldfs::store {
namespace {

constexpr size_t kKeyMin = 16;
constexpr Id kAllSynced{};  // in `state`, instead of the boot since when data may not be on the disk
constexpr uint32_t kMinFreePercentMax = 50;
constexpr unsigned kAgesAnHour = 256;         // calls of age()
constexpr int64_t kLostMargin_s = 24 * 3600;  // besides, for clocks differ: as long as tombstones tell what was removed
constexpr int64_t kLockWaitMs = 2'000;        // who served the brick was killed, and its last threads are still ending

// Three quarters of them are for open files, an eighth for directories, the rest for connections.
uint64_t descriptors_max() {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);  // cannot fail
  return limit.rlim_cur;
}

}  // namespace

struct Store::Impl {
  StoreOptions options;
  Identity identity;
  unique_fd root, dot, lock, tmp, open_dir, parked, backups, txn;
  std::mutex outside;
  std::vector<uint8_t> secret;
  unsigned position_shift = 0;
  Id boot, file_system_id;
  uint64_t verifier = 0;
  std::atomic<bool> unclean = false;
  std::atomic<bool> owes_scrub = false;  // though it is not unclean; `state` has it still
  bool serving = false;                  // `state` says so
  int64_t served_until_s = 0;            // before this start, as `state` was touched last; 0: never
  unsigned ages = 0;                     // calls of age()

  std::atomic<bool> in_grace = false;

  std::atomic<uint32_t> min_free_percent{1};
  std::atomic<bool> has_moves = false, is_leaving = false;

  // A new map is on the disk before anybody hears of it, which may take seconds: put_map() alone waits for that.
  std::mutex put_mutex;  // taken before map_mutex
  mutable std::mutex map_mutex;
  MapDocument map;      // read with either mutex held, changed with both
  void heed_options();  // of the map, as it is now
  Result<void> lock_out_older_programs(const MapDocument& next);

  std::unique_ptr<Handles> handles;
  std::unique_ptr<Directories> directories;
  std::unique_ptr<OpenFiles> open_files;
  NameLocks name_locks;
  VolumeLock volume_lock;
  std::unique_ptr<SettledTxns> settled_txns;
  std::unique_ptr<NamingTxns> naming_txns;

  std::string complaint(const std::string& sentence) const { return "The brick " + options.path + " " + sentence; }
  Explained<void> take_lock();
  Explained<void> check_identity();
  Explained<void> load_map();
  Explained<void> load_secrets(std::vector<uint8_t>& key);
  void read_state();
  Explained<void> open_folders();
  Explained<void> start_serving();
  std::string state_of(const char* word, const Id& since) const;
  Result<void> write_state(const std::string& text);
  Explained<void> check_index(bool moved);
};

Explained<std::unique_ptr<Store>> Store::open(const StoreOptions& options) {
  RootScope scope;
  auto impl = std::make_unique<Impl>();
  impl->options = options;
  impl->root.reset(::open(options.path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!impl->root) return explain(impl->complaint(std::string("cannot be opened: ") + std::strerror(errno) + "."));
  impl->dot.reset(openat(impl->root.get(), ".voldfs", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!impl->dot || faccessat(impl->dot.get(), "brick.json", F_OK, 0) != 0) {
    if (!options.init) {
      return explain(impl->complaint("is not a brick: make it one with `voldctl brick init`."));
    }
    if (auto made = init(options); !made) return explain(made.error());
    impl->dot.reset(openat(impl->root.get(), ".voldfs", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!impl->dot) return explain(impl->complaint(std::string("has no .voldfs: ") + std::strerror(errno) + "."));
  }
  std::vector<uint8_t> key;
  if (auto done = impl->take_lock(); !done) return explain(done.error());
  if (auto done = impl->check_identity(); !done) return explain(done.error());
  if (auto done = probe_for_existing_brick(impl->dot.get(), options.path); !done) return explain(done.error());
  if (auto done = impl->load_secrets(key); !done) return explain(done.error());
  if (auto done = impl->load_map(); !done) return explain(done.error());
  if (const auto* entry = impl->map.brick(impl->identity.brick);
      entry != nullptr && entry->generation > impl->identity.generation) {
    return explain(impl->complaint(
        "was given up with `force`, and the volume has gone on without its files. Copy what you need from it into a "
        "mount, then empty it."));
  }
  if (auto noted = impl->lock_out_older_programs(impl->map); !noted)
    return explain(
        impl->complaint("cannot write brick.json: " + std::generic_category().message(noted.error().code) + "."));
  impl->heed_options();
  impl->handles = std::make_unique<Handles>(impl->root.get(), key);
  impl->file_system_id = mounted_file_system_id(impl->root.get());
  impl->read_state();
  if (auto done = impl->open_folders(); !done) return explain(done.error());
  if (auto done = impl->start_serving(); !done) return explain(done.error());
  return std::unique_ptr<Store>(new Store(std::move(impl)));
}

Explained<void> Store::Impl::take_lock() {
  lock.reset(openat(dot.get(), "lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!lock && errno == EROFS)
    return explain(complaint("is on a read-only file system: mount it writable (mount -o remount,rw)."));
  if (!lock) return explain(complaint(std::string("cannot be locked: ") + std::strerror(errno) + "."));
  const int64_t until = boottime_ms() + kLockWaitMs;
  while (flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return explain(complaint(std::string("cannot be locked: ") + std::strerror(errno) + "."));
    if (boottime_ms() >= until) {
      const auto holder = process_of_brick(options.path);
      return explain(complaint("is served already" + (holder ? ", by process " + std::to_string(*holder) : "") +
                               ": stop that one first, or give this one another --path."));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  const std::string pid = std::to_string(getpid());
  if (ftruncate(lock.get(), 0) != 0 || pwrite(lock.get(), pid.data(), pid.size(), 0) < 0) {
    spdlog::warn("lock_pid_unwritten path={} error={}", options.path, errno);  // it is for people alone
  }
  return {};
}

Explained<void> Store::Impl::check_identity() {
  auto found = read_identity(dot.get(), options.path);
  if (!found) return explain(found.error());
  if (!*found) return explain(complaint("is not a brick."));
  identity = **found;
  auto root_id = get_id(root.get());
  if (!root_id || *root_id != kRootId) {
    return explain(
        complaint("has lost its extended attributes (it was copied without them?): restore it with "
                  "`rsync -aHAX` or `tar --xattrs --xattrs-include='*'`, as root."));
  }
  if (!read_xattr(root.get(), kXattrBrick)) {  // made by a program that did not write it yet; a full disk may be why
    const std::string mark = brick_mark(identity.volume, identity.brick);
    static_cast<void>(set_xattr(root.get(), kXattrBrick, std::as_bytes(std::span(mark))));
  }
  return {};
}

Explained<void> Store::Impl::load_secrets(std::vector<uint8_t>& key) {
  auto key_text = read_small_file(dot.get(), "key");
  if (!key_text || key_text->size() < kKeyMin) return explain(complaint("has no usable .voldfs/key: restore it."));
  key.assign(key_text->begin(), key_text->end());
  auto text = read_small_file(dot.get(), "secret");
  if (!text) return explain(complaint("has no .voldfs/secret: copy it from another brick of the volume."));
  auto parsed = parse_secret_text(*text, "The secret " + options.path + "/.voldfs/secret");
  if (!parsed) return explain(parsed.error());
  secret = std::move(*parsed);
  return {};
}

Explained<void> Store::Impl::load_map() {
  Explained<MapDocument> own = explain("");
  if (auto text = read_small_file(dot.get(), "map.json")) own = MapDocument::parse(*text);
  if (own) map = *own;
  if (options.map_file.empty()) {
    return own ? Explained<void>() : explain(complaint("has no usable .voldfs/map.json: start it with --map=FILE."));
  }
  auto text = read_text_file(options.map_file, kSmallJson.size_max);
  if (!text) {
    if (own) return {};  // the brick's own copy serves
    return explain("The volume map " + text.error());
  }
  auto given = MapDocument::parse(*text);
  if (!given) return explain(options.map_file + ": " + given.error());
  if (given->volume != identity.volume) {
    return explain(complaint("belongs to the volume " + identity.volume.uuid() + ", not to " + given->name + " (" +
                             given->volume.uuid() + "): give the right --path or --map."));
  }
  if (!given->brick(identity.brick)) {
    return explain(complaint("is not in the volume map " + options.map_file + ": give the right --path or --map."));
  }
  const MapOrder order = own ? compare_maps(own->age(), given->age()) : MapOrder::kNewer;
  if (order == MapOrder::kOlder || order == MapOrder::kSibling)
    spdlog::info("map_file_older path={}", options.map_file);
  if (order != MapOrder::kNewer) return {};
  if (own && !own->is_growth_kept_by(*given)) {
    spdlog::error("map_refused path={} reason=\"it lacks bricks or layouts of the volume\"", options.map_file);
    return {};
  }
  if (auto written = write_small_file(dot.get(), "map.json", given->text, 0600); !written) {
    if (!is_full(written.error()))
      return explain(complaint(std::string("cannot keep the map: ") + std::strerror(written.error().code) + "."));
    spdlog::warn("map_unwritten path={} reason=\"the disk is full\"", options.path);
  }
  map = *given;
  return {};
}

void Store::Impl::read_state() {
  boot = boot_of(root.get(), options.boot);
  verifier = IdHash{}(boot) | 1;  // 0 means "not told"
  const auto text = read_small_file(dot.get(), "state");
  struct stat stat;
  if (fstatat(dot.get(), "state", &stat, AT_SYMLINK_NOFOLLOW) == 0) served_until_s = stat.st_mtime;
  char word[8] = "", since[37] = "";
  uint64_t known = 0;
  if (text) std::sscanf(text->c_str(), "%7s %36s %16" SCNx64, word, since, &known);
  const bool is_this_boot = since == boot.uuid();
  // Stays as it is until a scrub has been here, however often the brick starts meanwhile.
  unclean = std::strcmp(word, "unclean") == 0 && !is_this_boot;
  if (known != 0 && (is_this_boot || since == kAllSynced.uuid())) verifier = known;
}

std::string Store::Impl::state_of(const char* word, const Id& since) const {
  char digits[17];
  std::snprintf(digits, sizeof digits, "%016" PRIx64, verifier);
  return std::string(word) + ' ' + since.uuid() + ' ' + digits;
}

Explained<void> Store::Impl::open_folders() {
  struct Folder {
    const char* name;
    unique_fd& fd;
  };
  const Folder folders[] = {{"tmp", tmp}, {"open", open_dir}, {"parked", parked}, {"backup", backups}, {"txn", txn}};
  for (const Folder& folder : folders) {
    if (mkdirat(dot.get(), folder.name, 0700) != 0 && errno != EEXIST) {
      return explain(complaint(std::string("lacks .voldfs/") + folder.name + ": " + std::strerror(errno) + "."));
    }
    folder.fd.reset(openat(dot.get(), folder.name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!folder.fd) return explain(complaint(std::string("lacks .voldfs/") + folder.name + "."));
  }
  if (auto emptied = empty_folder(tmp.get(), parked.get()); !emptied) {
    return explain(complaint(std::string("cannot empty .voldfs/tmp: ") + std::strerror(emptied.error().code) + "."));
  }
  if (auto swept = sweep_unprepared(txn.get()); !swept) {
    return explain(complaint(std::string("cannot read .voldfs/txn: ") + std::strerror(swept.error().code) + "."));
  }
  auto settled = SettledTxns::open(dot.get());
  if (!settled)
    return explain(complaint(std::string("cannot note what it settles: ") + std::strerror(settled.error().code) + "."));
  settled_txns = std::move(*settled);
  auto shift = find_position_shift(dot.get());
  if (!shift) return explain(complaint("is on a file system whose directory positions do not fit into 53 bits."));
  position_shift = *shift;

  const std::string here = file_system_of(root.get());
  const bool moved = !is_on(root.get(), identity.file_system);
  if (moved && !options.init) {
    return explain(complaint("is a copy: it was made on another file system (" + identity.file_system + ", not " +
                             here + "). If the original is gone for good: voldctl brick init --path=" + options.path +
                             " --map=" + options.path + "/.voldfs/map.json."));
  }
  Directories::Options directory_options;
  directory_options.volume = identity.volume;
  directory_options.ordinal = identity.ordinal;
  directory_options.open_max = std::min<uint64_t>(directory_options.open_max, descriptors_max() / 8);
  directories = std::make_unique<Directories>(root.get(), dot.get(), *handles, directory_options);
  if (unclean) directories->count_changed_since(served_until_s);
  if (auto done = check_index(moved); !done) return done;
  auto loaded = directories->load_root();
  if (!loaded) return explain(complaint("has a damaged record of its root directory: restore it."));
  if (here != identity.file_system) {
    identity.file_system = here;
    const auto written = write_identity(dot.get(), identity);
    if (!written && moved)
      return explain(complaint(std::string("cannot write brick.json: ") + std::strerror(written.error().code) + "."));
    if (!written) spdlog::warn("identity_unwritten path={} error={}", options.path, written.error().code);
  }
  return {};
}

// The root's own entry leads elsewhere: the brick was restored or copied, and no handle is right any more. Or entries
// of directories that are there may have been lost.
Explained<void> Store::Impl::check_index(bool moved) {
  const std::string entry = "index/" + kRootId.hex().substr(0, 2) + '/' + kRootId.hex();
  char have[256];
  const ssize_t size = readlinkat(dot.get(), entry.c_str(), have, sizeof have);
  auto now = handles->index_text(root.get());
  if (!now) return explain(complaint("cannot make file handles any more."));
  const bool fits = size >= 0 && std::string_view(have, static_cast<size_t>(size)) == *now;
  const bool complete = !unclean || syncs_all_names(root.get());
  if (fits && !moved && complete) return {};
  spdlog::warn("index_rebuild path={}", options.path);
  if (auto built = directories->rebuild_index(); !built) {
    return explain(complaint(std::string("cannot rebuild its index: ") + std::strerror(built.error().code) + "."));
  }
  return {};
}

// On a full disk over what is there: the file has its block, and so few bytes are written as a whole.
Result<void> Store::Impl::write_state(const std::string& text) {
  auto written = write_small_file(dot.get(), "state", text, 0600);
  if (written || !is_full(written.error())) return written;
  unique_fd state(openat(dot.get(), "state", O_WRONLY | O_CLOEXEC | O_NOFOLLOW));
  if (!state) return written;
  if (pwrite(state.get(), text.data(), text.size(), 0) != static_cast<ssize_t>(text.size())) return fail_errno();
  if (ftruncate(state.get(), static_cast<off_t>(text.size())) != 0 || fsync(state.get()) != 0) return fail_errno();
  return {};
}

Explained<void> Store::Impl::start_serving() {
  auto named = NamingTxns::open(dot.get(), boot);
  if (!named)
    return explain(
        complaint(std::string("cannot note whose names it has: ") + std::strerror(named.error().code) + "."));
  naming_txns = std::move(*named);
  if (!unclean) {
    if (auto written = write_state(state_of("unclean", boot)); !written) {
      return explain(complaint(std::string("cannot be written: ") + std::strerror(written.error().code) + "."));
    }
  }
  serving = true;
  // Who had files open has a session; without one there is nobody to wait for.
  unique_fd sessions(openat(dot.get(), "sessions", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  in_grace = has_files(sessions.get()) || has_files(open_dir.get());
  if (in_grace) volume_lock.keep_for_former_holder();
  open_files = std::make_unique<OpenFiles>(open_dir.get(), in_grace || unclean,
                                           options.opens_max != 0 ? options.opens_max : descriptors_max() / 4 * 3);
  if (auto loaded = open_files->load(); !loaded) {
    return explain(complaint(std::string("cannot read .voldfs/open: ") + std::strerror(loaded.error().code) + "."));
  }
  return {};
}

Store::Store(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Store::~Store() {
  if (!impl_->serving || impl_->unclean || impl_->owes_scrub) return;
  RootScope scope;
  auto written = sync_names(impl_->root.get());
  if (written) written = impl_->write_state(impl_->state_of("clean", impl_->boot));
  // The data may take longer than whoever stops the brick waits.
  if (written && syncfs(impl_->root.get()) != 0) written = fail_errno();
  if (written) written = impl_->write_state(impl_->state_of("clean", kAllSynced));
  if (!written) spdlog::warn("state_unwritten path={} error={}", impl_->options.path, written.error().code);
}

const Identity& Store::identity() const { return impl_->identity; }
const std::vector<uint8_t>& Store::secret() const { return impl_->secret; }
int Store::root() const { return impl_->root.get(); }
int Store::dot() const { return impl_->dot.get(); }
int Store::tmp() const { return impl_->tmp.get(); }
int Store::open_dir() const { return impl_->open_dir.get(); }
int Store::parked() const { return impl_->parked.get(); }
int Store::backups() const { return impl_->backups.get(); }
int Store::txn() const { return impl_->txn.get(); }
unsigned Store::position_shift() const { return impl_->position_shift; }
uint32_t Store::min_free_percent() const { return impl_->min_free_percent; }
Id Store::file_system_id() const { return impl_->file_system_id; }
bool Store::unclean() const { return impl_->unclean; }
const Id& Store::boot() const { return impl_->boot; }
uint64_t Store::verifier() const { return impl_->verifier; }

bool Store::may_have_lost(int64_t made_s) const {
  return impl_->unclean && made_s >= impl_->served_until_s - kLostMargin_s;
}

void Store::age() {
  if (impl_->unclean || impl_->owes_scrub) return;
  directories().tombstones().sweep();
  if (++impl_->ages % kAgesAnHour != 0) return;
  RootScope scope;
  if (utimensat(impl_->dot.get(), "state", nullptr, AT_SYMLINK_NOFOLLOW) != 0)
    spdlog::warn("state_untouched path={} error={}", impl_->options.path, errno);
}

void Store::abandon() { impl_->serving = false; }

void Store::set_clean(bool is_whole) {
  RootScope scope;
  // It serves: what was lost before this boot has been found, what may be lost from here on is another matter.
  auto written = is_whole ? impl_->write_state(impl_->state_of("unclean", impl_->boot)) : Result<void>();
  if (!written) return spdlog::warn("state_unwritten path={} error={}", impl_->options.path, written.error().code);
  impl_->owes_scrub = !is_whole;
  impl_->unclean = false;
  impl_->directories->count_changed_since(std::nullopt);
  if (is_whole) impl_->open_files->spare({});
  remove_unclaimed();
}
void Store::set_unclean() {
  if (!impl_->unclean.exchange(true)) impl_->open_files->begin_grace();
}
void Store::scrub_unfinished(std::vector<Id> unnamed) {
  impl_->open_files->spare(std::move(unnamed));
  if (!impl_->in_grace) impl_->open_files->end_grace(false);
}
std::mutex& Store::outside() { return impl_->outside; }
Directories& Store::directories() { return *impl_->directories; }
Handles& Store::handles() { return *impl_->handles; }
NameLocks& Store::name_locks() { return impl_->name_locks; }
OpenFiles& Store::open_files() { return *impl_->open_files; }
VolumeLock& Store::volume_lock() { return impl_->volume_lock; }
SettledTxns& Store::settled_txns() { return *impl_->settled_txns; }
NamingTxns& Store::naming_txns() { return *impl_->naming_txns; }

bool Store::in_grace() const { return impl_->in_grace; }

void Store::end_grace() { impl_->in_grace = false; }

void Store::remove_unclaimed() {
  // While a scrub is owed, a name of a brick that is away may still lead to what was removed here before.
  if (!impl_->in_grace && !impl_->unclean) impl_->open_files->end_grace(!impl_->owes_scrub);
}

Result<void> Store::check_room(uint64_t bytes) {
  if (impl_->is_leaving) return fail(ENOSPC);
  struct statvfs disk;
  if (fstatvfs(impl_->root.get(), &disk) != 0) return fail_errno();
  if (bytes != 0 && bytes / disk.f_frsize >= disk.f_bavail) return fail(ENOSPC);
  disk.f_bavail -= bytes / disk.f_frsize;
  return is_above_min_free(disk, impl_->min_free_percent) ? Result<void>() : fail(ENOSPC);
}

std::string Store::map() const {
  std::lock_guard lock(impl_->map_mutex);
  return impl_->map.text;
}

uint64_t Store::map_version() const {
  std::lock_guard lock(impl_->map_mutex);
  return impl_->map.version;
}

std::map<std::string, std::string> Store::map_options() const {
  std::lock_guard lock(impl_->map_mutex);
  return impl_->map.options;
}

MapDocument Store::map_document() const {
  std::lock_guard lock(impl_->map_mutex);
  return impl_->map;
}

MapDocument::Moves Store::moves() const {
  std::lock_guard lock(impl_->map_mutex);
  return impl_->map.moves;
}

bool Store::has_moves() const { return impl_->has_moves.load(); }

// An older voldbrick would serve what movers hold.
Result<void> Store::Impl::lock_out_older_programs(const MapDocument& next) {
  if (!next.moves.are_on || identity.has_moves) return {};
  Identity raised = identity;
  raised.has_moves = true;
  const auto written = write_identity(dot.get(), raised);
  if (written) identity.has_moves = true;
  return written;
}

void Store::Impl::heed_options() {
  has_moves = map.moves.are_on;
  is_leaving = map.moves.leaving.has(identity.ordinal);
  uint32_t percent = options.min_free_percent;
  if (const auto set = map.options.find("brick.min-free"); set != map.options.end()) {
    const std::string& text = set->second;
    uint32_t wanted = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), wanted);
    if (error == std::errc() && end == text.data() + text.size() && wanted <= kMinFreePercentMax) percent = wanted;
  }
  min_free_percent = percent;
}

Result<void> Store::put_map(std::string_view document) {
  auto found = MapDocument::parse(document);
  if (!found) return fail(EINVAL);
  std::lock_guard putting(impl_->put_mutex);
  switch (compare_maps(impl_->map.age(), found->age())) {
    case MapOrder::kOtherVolume: return fail(EINVAL);
    case MapOrder::kOlder:
    case MapOrder::kSibling: return fail(ESTALE);
    case MapOrder::kSame: return {};
    case MapOrder::kNewer: break;
  }
  if (!impl_->map.is_growth_kept_by(*found)) return fail(ESTALE);
  RootScope scope;
  if (auto noted = impl_->lock_out_older_programs(*found); !noted) return noted;
  if (auto written = write_small_file(impl_->dot.get(), "map.json", document, 0600); !written) return written;
  std::lock_guard lock(impl_->map_mutex);
  impl_->map = std::move(*found);
  impl_->heed_options();
  return {};
}

}  // namespace voldfs::store
