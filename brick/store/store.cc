#include "brick/store/disk/calls/small_file.h"
#include "brick/store/tables/quota_ledger.h"
#include "brick/store/tables/store.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <atomic>
#include <mutex>
#include <set>

#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/state/boot.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/state/service_record.h"
#include "brick/store/entry/readdir.h"
#include "brick/store/entry/txn_log.h"
#include "brick/store/file_system_probe.h"
#include "brick/store/store_init.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/name_snapshots.h"
#include "brick/store/tables/naming_txns.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/replaced_files.h"
#include "brick/store/tables/settled_txns.h"
#include "brick/store/tables/volume_lock.h"

namespace voldfs::store {
namespace {

constexpr unsigned kAgesAnHour = 256;         // calls of age()
constexpr int64_t kLostMargin_s = 24 * 3600;  // besides, for clocks differ: as long as tombstones tell what was removed

// Three quarters of them are for open files, an eighth for directories, the rest for connections.
uint64_t descriptors_max() {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);  // cannot fail
  return limit.rlim_cur;
}

// False: they are not there.
bool take_bytes(struct statvfs& space, uint64_t bytes) {
  if (bytes != 0 && bytes / space.f_frsize >= space.f_bavail) return false;
  space.f_bavail -= bytes / space.f_frsize;
  return true;
}

}  // namespace

struct Store::Impl {
  Impl(StoreOptions options_in, std::shared_ptr<BrickDirectory> directory_in)
      : options(std::move(options_in)), directory(std::move(directory_in)) {}

  const StoreOptions options;
  const std::shared_ptr<BrickDirectory> directory;
  const int root = directory->root(), dot = directory->dot();
  std::optional<PrimaryStore> primary;
  unique_fd tmp, open_dir, parked, backups, txn;
  std::mutex outside;
  unsigned position_shift = 0;
  Id file_system_id;
  ServiceRecord record;
  std::atomic<bool> unclean = false;
  std::atomic<bool> owes_scrub = false;  // though it is not unclean; the record has it still
  std::atomic<bool> is_settled = false;  // scrub_settled() was called, and the scrub has not ended
  bool serving = false;                  // the record says so
  bool owes_start_note = false;          // a full btrfs has refused it; age() tries again
  unsigned ages = 0;                     // calls of age()

  std::atomic<bool> in_grace = false;

  QuotaLedger quotas;
  std::unique_ptr<Handles> handles;
  std::unique_ptr<Directories> directories;
  std::unique_ptr<OpenFiles> open_files;
  NameLocks name_locks;
  VolumeLock volume_lock;
  std::unique_ptr<SettledTxns> settled_txns;
  std::unique_ptr<NamingTxns> naming_txns;
  NameSnapshots name_snapshots;
  std::set<std::string> recovered_txns;
  std::unique_ptr<ReplacedFiles> replaced_files;
  std::unique_ptr<NameBarriers> barriers;

  std::optional<Room> least_room() const { return primary ? primary->least_room() : std::nullopt; }
  bool is_needless(const Id& file, bool is_new) const;
  Explained<void> open();
  Explained<void> open_folders();
  Explained<void> start_serving();
  Explained<void> check_index(bool moved);
};

Explained<std::unique_ptr<Store>> Store::open(const StoreOptions& options, const BeforeChanges& before) {
  RootScope scope;
  const auto has = [&options](const char* name) { return exists_at(AT_FDCWD, (options.path + name).c_str(), 0); };
  if (options.init && has("/.") == true && has("/.voldfs/brick.json") == false) {
    if (auto made = init(options); !made) return explain(made.error());
  }
  auto opened = BrickDirectory::open(options);
  if (!opened) return explain(opened.error());
  const BrickDirectory& directory = **opened;
  if (directory.is_replica())
    return explain(directory.complaint(
        "is a replica, and can run only as part of its replica set. Start it with the volume map."));
  if (!directory.replicas().empty()) {
    return explain(directory.complaint(
        "has replicas in the volume map, but is not yet a replica itself. Start it once with --init --first_replica."));
  }
  if (auto done = probe_for_existing_brick(directory.dot(), options.path); !done) return explain(done.error());
  if (auto done = before ? before(*opened) : Explained<void>(); !done) return explain(done.error());
  auto impl = std::make_unique<Impl>(options, std::move(*opened));
  if (auto done = impl->open(); !done) return explain(done.error());
  return std::unique_ptr<Store>(new Store(std::move(impl)));
}

Explained<std::unique_ptr<Store>> Store::open(const StoreOptions& options, PrimaryStore primary,
                                              const BeforeChanges& before) {
  RootScope scope;
  if (auto done = before ? before(primary.directory) : Explained<void>(); !done) return explain(done.error());
  auto impl = std::make_unique<Impl>(options, primary.directory);
  impl->primary = std::move(primary);
  if (auto done = impl->open(); !done) return explain(done.error());
  return std::unique_ptr<Store>(new Store(std::move(impl)));
}

Explained<void> Store::Impl::open() {
  handles = std::make_unique<Handles>(root, directory->handle_key());
  file_system_id = mounted_file_system_id(root);
  const Id host_boot = boot_of(root, options.boot);
  record = primary ? ServiceRecord::of_primary(dot, host_boot, primary->boot, primary->owes_scrub)
                   : ServiceRecord::of_plain_brick(dot, host_boot);
  unclean = record.was_unclean();
  if (auto done = open_folders(); !done) return done;
  return start_serving();
}

Explained<void> Store::Impl::open_folders() {
  struct Folder {
    const char* name;
    unique_fd& fd;
  };
  const Folder folders[] = {{"tmp", tmp}, {"open", open_dir}, {"parked", parked}, {"backup", backups}, {"txn", txn}};
  for (const Folder& folder : folders) {
    if (exists_at(dot, folder.name) != true && disk().mkdirat(dot, folder.name, 0700) != 0) {
      return explain(directory->complaint(std::string("cannot create .voldfs/") + folder.name, Error::from_errno()));
    }
    folder.fd.reset(openat(dot, folder.name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!folder.fd) return explain(directory->complaint(std::string("cannot open .voldfs/") + folder.name + "."));
  }
  if (auto emptied = empty_folder(tmp.get(), parked.get()); !emptied) {
    return explain(directory->complaint("cannot empty .voldfs/tmp", emptied.error()));
  }
  if (auto swept = sweep_unprepared(txn.get()); !swept) {
    return explain(directory->complaint("cannot read .voldfs/txn", swept.error()));
  }
  if (unclean) {
    const auto records = names_in(txn.get());
    if (!records) return explain(directory->complaint("cannot read .voldfs/txn", records.error()));
    recovered_txns.insert(records->begin(), records->end());
  }
  auto settled = SettledTxns::open(dot);
  if (!settled)
    return explain(directory->complaint("cannot open .voldfs/settled", settled.error()));
  settled_txns = std::move(*settled);
  auto shift = find_position_shift(dot);
  if (!shift)
    return explain(directory->complaint("is on a file system whose directory offsets do not fit into 53 bits."));
  position_shift = *shift;

  Identity identity = directory->identity();
  const std::string here = file_system_of(root);
  const bool moved = !is_on(root, identity.file_system);
  if (moved && !options.init) {
    return explain(directory->complaint(
        "is a copy: it was created on another file system (" + identity.file_system + ", not " + here +
        "). If the original is permanently gone, run: voldctl brick init --path=" + options.path +
        " --map=" + options.path + "/.voldfs/map.json."));
  }
  Directories::Options directory_options;
  directory_options.volume = identity.volume;
  directory_options.ordinal = identity.ordinal;
  directory_options.quotas = &quotas;
  directory_options.open_max = std::min<uint64_t>(directory_options.open_max, descriptors_max() / 8);
  directories = std::make_unique<Directories>(root, dot, *handles, directory_options);
  if (unclean) directories->count_changed_since(record.served_until_s());
  if (auto done = check_index(moved); !done) return done;
  auto loaded = directories->load_root();
  if (!loaded)
    return explain(
        directory->complaint("has a damaged record of its root directory. Restore the brick from a backup."));
  if (here != identity.file_system && !primary) {
    identity.file_system = here;
    const auto written = directory->set_identity(identity);
    if (!written && moved)
      return explain(directory->complaint("cannot write brick.json", written.error()));
    if (!written) spdlog::warn("identity_unwritten path={} error={}", options.path, written.error().code);
  }
  return {};
}

// The root's own entry leads elsewhere: the brick was restored or copied, and no handle is right any more. Or entries
// of directories that are there may have been lost.
Explained<void> Store::Impl::check_index(bool moved) {
  const std::string entry = "index/" + kRootId.hex().substr(0, 2) + '/' + kRootId.hex();
  char have[256];
  const ssize_t size = readlinkat(dot, entry.c_str(), have, sizeof have);
  auto now = handles->index_text(root);
  if (!now) return explain(directory->complaint("can no longer create file handles."));
  const bool fits = size >= 0 && std::string_view(have, static_cast<size_t>(size)) == *now;
  const bool complete = !unclean || syncs_all_names(root);
  if (fits && !moved && complete) return {};
  spdlog::warn("index_rebuild path={}", options.path);
  if (auto built = directories->rebuild_index(); !built) {
    return explain(directory->complaint("cannot rebuild its directory index", built.error()));
  }
  return {};
}

Explained<void> Store::Impl::start_serving() {
  auto named = NamingTxns::open(dot, record.boot());
  if (!named)
    return explain(
        directory->complaint("cannot open .voldfs/named", named.error()));
  naming_txns = std::move(*named);
  if (auto noted = record.note_start(); !noted) {
    if (primary || !is_full(noted.error())) return explain(directory->complaint("cannot be written", noted.error()));
    spdlog::warn("state_unwritten path={} error={}", options.path, noted.error().code);
    owes_start_note = true;
  }
  serving = true;
  // Who had files open has a session; without one there is nobody to wait for.
  unique_fd sessions(openat(dot, "sessions", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  in_grace = has_files(sessions.get()) || has_files(open_dir.get());
  if (primary) volume_lock.restore(dot, in_grace, !unclean);
  else if (in_grace) volume_lock.keep_for_former_holder();
  open_files =
      std::make_unique<OpenFiles>(open_dir.get(), in_grace || unclean,
                                  options.opens_max != 0 ? options.opens_max : descriptors_max() / 4 * 3, &quotas);
  open_files->free_during_grace([this](const Id& file, bool is_new) { return is_needless(file, is_new); });
  replaced_files = std::make_unique<ReplacedFiles>(open_dir.get(), *open_files);
  // A clean plain brick has just synced its record.
  barriers = std::make_unique<NameBarriers>(*directory, txn.get(), !primary && !unclean && syncs_all_names(root));
  if (auto loaded = replaced_files->load().and_then([this] { return open_files->load(); }); !loaded) {
    return explain(directory->complaint("cannot read .voldfs/open", loaded.error()));
  }
  return {};
}

// Of a file without a name or an open: whether the scrub can do without it. Another brick can lead to it only if this
// one has lost a link or a rename of it.
bool Store::Impl::is_needless(const Id& file, bool is_new) const {
  if (in_grace || !is_settled || directories->is_damaged()) return false;
  if (is_new || directory->is_only_brick()) return true;
  const RootScope scope;
  return !disk().may_have_lost_name(open_dir.get(), file.hex().c_str());
}

Store::Store(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Store::~Store() {
  if (!impl_->serving || impl_->unclean || impl_->owes_scrub) return;
  RootScope scope;
  const auto written = impl_->record.note_stop();
  if (!written) spdlog::warn("state_unwritten path={} error={}", impl_->options.path, written.error().code);
}

BrickDirectory& Store::directory() const { return *impl_->directory; }
bool Store::is_replicated() const { return impl_->primary.has_value(); }
const Identity& Store::identity() const { return directory().identity(); }
const std::vector<uint8_t>& Store::secret() const { return directory().secret(); }
int Store::root() const { return impl_->root; }
int Store::dot() const { return impl_->dot; }
int Store::tmp() const { return impl_->tmp.get(); }
int Store::open_dir() const { return impl_->open_dir.get(); }
int Store::parked() const { return impl_->parked.get(); }
int Store::backups() const { return impl_->backups.get(); }
int Store::txn() const { return impl_->txn.get(); }
unsigned Store::position_shift() const { return impl_->position_shift; }
uint32_t Store::min_free_percent() const { return directory().min_free_percent(); }
bool Store::unclean() const { return impl_->unclean; }
bool Store::owes_scrub() const { return impl_->unclean || impl_->owes_scrub; }
bool Store::is_recovered(const Id& txn) const { return impl_->recovered_txns.contains(txn.hex()); }
const Id& Store::boot() const { return impl_->record.boot(); }
uint64_t Store::verifier() const { return impl_->record.verifier(); }

bool Store::may_have_lost(int64_t made_s) const {
  return impl_->unclean && made_s >= impl_->record.served_until_s() - kLostMargin_s;
}

void Store::age() {
  impl_->name_snapshots.drop_idle();
  if (impl_->owes_start_note) {
    RootScope scope;
    impl_->owes_start_note = !impl_->record.note_start();
  }
  if (impl_->unclean || impl_->owes_scrub) return;
  // A full disk may have put off a removal, for a snapshot that may have been deleted since.
  if (impl_->open_files->nameless_count() != 0) impl_->open_files->remove_unused();
  directories().sweep();
  if (++impl_->ages % kAgesAnHour != 0) return;
  RootScope scope;
  if (const auto noted = impl_->record.note_serving(); !noted)
    spdlog::warn("state_untouched path={} error={}", impl_->options.path, noted.error().code);
}

void Store::abandon() { impl_->serving = false; }

void Store::set_clean(bool is_whole) {
  RootScope scope;
  const auto written = is_whole ? impl_->record.note_scrubbed() : Result<void>();
  if (!written) return spdlog::warn("state_unwritten path={} error={}", impl_->options.path, written.error().code);
  impl_->quotas.request_recount();
  impl_->owes_scrub = !is_whole;
  impl_->is_settled = false;
  impl_->unclean = false;
  impl_->directories->count_changed_since(std::nullopt);
  if (is_whole) impl_->open_files->spare({});
  remove_unclaimed();
}
void Store::set_unclean() {
  if (!impl_->unclean.exchange(true)) impl_->open_files->begin_grace();
}
void Store::scrub_settled() {
  impl_->is_settled = true;
  remove_unclaimed();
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
NameSnapshots& Store::name_snapshots() { return impl_->name_snapshots; }
NameBarriers& Store::barriers() { return *impl_->barriers; }
ReplacedFiles& Store::replaced_files() { return *impl_->replaced_files; }
QuotaLedger& Store::quotas() { return impl_->quotas; }

bool Store::in_grace() const { return impl_->in_grace; }

void Store::end_grace() { impl_->in_grace = false; }

void Store::remove_unclaimed() {
  // While a scrub is owed, a name of a brick that is away may still lead to what was removed here before.
  if (!impl_->in_grace && !impl_->unclean) impl_->open_files->end_grace(!impl_->owes_scrub);
  else if (!impl_->in_grace && impl_->is_settled) impl_->open_files->remove_unused();
}

Result<struct statvfs> Store::space() const {
  struct statvfs space;
  if (fstatvfs(impl_->root, &space) != 0) return fail_errno();
  if (const auto room = impl_->least_room()) take_fuller(space, *room, min_free_percent());
  return space;
}

// Sets that share their file systems say the same, wherever their primaries are.
Id Store::file_system_id() const {
  const Id others = impl_->least_room().value_or(Room()).file_system;
  return others.is_none() ? impl_->file_system_id : std::min(others, impl_->file_system_id);
}

Result<void> Store::check_room(uint64_t bytes) {
  if (directory().is_leaving()) return fail(ENOSPC);
  auto left = space();
  if (!left) return fail(left.error());
  return take_bytes(*left, bytes) && is_above_min_free(*left, min_free_percent()) ? Result<void>() : fail(ENOSPC);
}

bool Store::has_room_for_data(uint64_t bytes) const {
  auto left = space();
  if (!left) return true;  // the write meets the error itself
  left->f_files = 0;
  return take_bytes(*left, bytes) && is_above_min_free(*left, min_free_percent());
}

std::string Store::map() const { return directory().map(); }
uint64_t Store::map_version() const { return directory().map_version(); }
std::map<std::string, std::string> Store::map_options() const { return directory().map_options(); }
MapDocument Store::map_document() const { return directory().map_document(); }
MapDocument::Moves Store::moves() const { return directory().moves(); }
bool Store::has_moves() const { return directory().has_moves(); }
Result<void> Store::put_map(std::string_view document) { return directory().put_map(document); }

}  // namespace voldfs::store
