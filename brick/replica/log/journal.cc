#include "brick/replica/log/journal.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <system_error>

#include "brick/base/check.h"
#include "brick/base/disk/sync_file_system.h"
#include "brick/replica/log/change_log.h"
#include "brick/replica/log/dirty_log.h"
#include "brick/replica/log/index_repair.h"
#include "brick/replica/log/journal_file.h"
#include "brick/replica/log/note_recovery.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/digest_table.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

bool is_journal_lost(Error error) { return error.code == EBADMSG || error.code == ENOENT; }

tl::unexpected<std::string> explain_journal(Error error) {
  if (error.code == EPROTONOSUPPORT) {
    return explain("A newer voldfs has written .voldfs/replica/journal. Run that version.");
  }
  return explain("The logs in .voldfs/replica cannot be opened: " + std::generic_category().message(error.code) +
                 ". Check the brick's disk.");
}

Result<void> create_journal_files(int folder, JournalHeader header) {
  if (::mkdirat(folder, kStagingFolder, 0700) != 0 && errno != EEXIST) return fail_errno();
  const auto size = disk_bytes(folder);
  if (!size) return fail(size.error());
  auto changes = ChangeLog::create(folder, *size);
  if (!changes) return fail(changes.error());
  const auto slots = DirtyLog::create(folder, *size);
  if (!slots) return fail(slots.error());
  header.changes = std::move(*changes);
  header.dirty_slots = *slots;
  return JournalFile::create(folder, header);
}

}  // namespace

Result<void> Journal::create(int folder, bool is_first) {
  return create_journal_files(folder,
                              {.condition = is_first ? Condition::kInexact : Condition::kUnusable, .is_closed = true});
}

Explained<std::unique_ptr<Journal>> Journal::open(Tree& tree, const Id& host_boot) {
  std::unique_ptr<Journal> journal(new Journal(tree, host_boot));
  if (const auto recovered = journal->recover(); !recovered) return explain_journal(recovered.error());
  if (const auto noted = journal->note_start(); !noted && !store::is_full(noted.error()))
    return explain_journal(noted.error());
  return journal;
}

Explained<TreeState> Journal::peek(int folder, const Id& host_boot) {
  const auto file = JournalFile::open(folder, O_RDONLY);
  if (file) return (*file)->header().state_in(host_boot);
  if (is_journal_lost(file.error())) return TreeState{};
  return explain_journal(file.error());
}

Journal::Journal(Tree& tree, const Id& host_boot) : tree_(tree), host_boot_(host_boot) {}
Journal::~Journal() = default;

Result<void> Journal::recover() {
  const MutexLock committing(commit_mutex_);
  const int folder = tree_.folder();
  auto file = JournalFile::open(folder, O_RDWR);
  if (!file && is_journal_lost(file.error())) {
    spdlog::warn("journal_damaged effect=\"the replica needs a full heal\"");
    file = create_journal_files(folder, {}).and_then([&] { return JournalFile::open(folder, O_RDWR); });
  }
  if (!file) return fail(file.error());
  file_ = std::move(*file);
  const JournalHeader& header = file_->header();
  auto changes = ChangeLog::open(folder, header.changes);
  if (!changes) return fail(changes.error());
  changes_ = std::move(*changes);
  auto dirty = DirtyLog::open(folder, header.dirty_slots, header.first_new);
  if (!dirty) return fail(dirty.error());
  dirty_ = std::move(*dirty);

  MutexLock lock(mutex_);
  condition_ = header.state_in(host_boot_).condition;
  history_ = synced_history_ = header.history;
  first_new_ = header.first_new;
  bookmark_ = header.bookmark;
  has_failed_sync_ = header.has_failed_sync && header.boot == host_boot_;
  watched_from_ = header.watched_from.value_or(time_of_day());
  tree_.ctimes().watch_from(*watched_from_);
  lock.unlock();
  if (auto repaired = repair_index_if_shrunk(tree_); !repaired) return repaired;
  if (auto recovered = recover_in_flight(); !recovered) return recovered;
  changes_->advance(state().position);
  if (header.is_closed) return {};
  const std::vector<Region> uncertain = log_uncertain_regions();
  for (const Region& region : uncertain) {
    if (auto dropped = tree_.digests().drop_digests(region.inode, region.end_key()); !dropped) return dropped;
  }
  if (header.boot != host_boot_) {
    if (auto repaired = repair_index(tree_, uncertain); !repaired) return repaired;
    if (auto accepted = accept_ctimes(tree_, uncertain); !accepted) return accepted;
  }
  // Releases up to 0.3.0 store no `watched_from`, and do not mark a file as dirty when they link it.
  if (header.boot != host_boot_ && header.condition > Condition::kLostCache && header.watched_from) {
    lock.lock();
    RangeSet<InodeKey>& keys = dirty_at_power_cut_.emplace();
    for (const Region& region : uncertain)
      if (region.is_key_range()) keys.add(region.inode, region.limit);
  }
  return {};
}

Result<void> Journal::note_start() {
  if (is_start_noted_.load()) return {};
  const MutexLock committing(commit_mutex_);
  return commit().map([this] { is_start_noted_ = true; });
}

// The tree differs from that of any position since the checkpoint only in the uncertain regions.
Result<void> Journal::recover_in_flight() {
  InFlight& in_flight = tree_.in_flight();
  const auto leftovers = in_flight.open(tree_.folder());
  if (!leftovers) return fail(leftovers.error());
  const JournalHeader& header = file_->header();
  if (!header.is_closed && header.boot == host_boot_ && header.watched_from) {
    if (auto finished = finish_cut_changes(tree_, leftovers->inodes); !finished) return finished;
    const auto is_modified_out_of_band = has_out_of_band_inode(tree_, uncertain_regions());
    if (!is_modified_out_of_band) return fail(is_modified_out_of_band.error());
    const MutexLock lock(mutex_);
    is_modified_out_of_band_ = *is_modified_out_of_band;
    if (leftovers->position > history_.newest()) history_.add(leftovers->position);
  }
  in_flight.set_position(state().position);
  in_flight.clear();
  return {};
}

TreeState Journal::state() const {
  const MutexLock lock(mutex_);
  return {condition_, is_provisional() ? *provisional_position_ : history_.newest(), is_modified_out_of_band_};
}

TreeState Journal::lasting_state() const {
  const MutexLock lock(mutex_);
  return {is_provisional() ? Condition::kInexact : condition_, history_.newest(), is_modified_out_of_band_};
}

void Journal::end_provisional() {
  const MutexLock lock(mutex_);
  if (is_provisional()) condition_ = Condition::kInexact;  // This is the condition that is stored on the disk.
}

std::optional<RangeSet<InodeKey>> Journal::dirty_at_power_cut() const {
  const MutexLock lock(mutex_);
  return dirty_at_power_cut_;
}

Position Journal::durable_position() const {
  const MutexLock lock(mutex_);
  return durable_position_;
}

bool Journal::is_covered(std::span<const Item> items) { return dirty_->is_covered(items); }
bool Journal::has_records(std::span<const Item> items) { return dirty_->has_records(items); }

Result<void> Journal::cover(std::span<const Item> items) { return dirty_->cover(items); }
std::vector<Item> Journal::widen(std::span<const Item> items) { return dirty_->widen(items); }

void Journal::append(Position position, std::span<const Item> items, std::span<const InodeCtime> ctimes) {
  for (const Item& item : items) changes_->append(Region::of(item));
  // Changing a name also moves the ctime of the named inode. The items leave that inode out, to save a sync of the
  // dirty-region log for each file. An update without items has changed nothing, and must not make another replica's
  // copy look outdated.
  for (const InodeCtime& moved : items.empty() ? std::span<const InodeCtime>() : ctimes) {
    if (std::ranges::count(items, moved.key, &Item::inode) == 0)
      changes_->append(Region::of({Item::Kind::kAttributes, moved.key}));
  }
  changes_->advance(position);
  {
    const MutexLock lock(mutex_);
    if (condition_ != Condition::kExact) return;
    if (provisional_position_) {
      provisional_position_ = position;
      return;
    }
    history_.add(position);
  }
  tree_.in_flight().set_position(position);
}

Result<void> Journal::begin_term(Position first) {
  const MutexLock committing(commit_mutex_);
  const Condition stored = file_->header().condition;
  if (auto synced = stored == Condition::kUnusable ? sync_tree() : Result<void>(); !synced) return synced;
  become_exact(first, false);
  // After a crash a stored kInexact means the same as kExact, so an ordinary failover waits for no sync.
  return stored >= Condition::kInexact ? Result<void>() : commit();
}

Checkpoint Journal::begin_checkpoint(Position position, InodeKey next_key) {
  const uint64_t epoch = dirty_->begin_epoch(next_key);
  const MutexLock lock(mutex_);
  return {position, next_key, history_, epoch, breaks_};
}

Result<void> Journal::complete_checkpoint(const Checkpoint& checkpoint) {
  // Records stay for one epoch longer than they must, so that a region in steady use needs no further sync.
  return complete(checkpoint, checkpoint.epoch - 1, false);
}

Result<void> Journal::complete(const Checkpoint& checkpoint, uint64_t oldest_epoch_kept, bool is_closed) {
  const auto index_size = tree_.index_size();
  if (auto synced = sync_tree(); !synced) {
    invalidate(Condition::kLostCache, {});
    return synced;
  }
  if (const auto noted = index_size.and_then([&](auto size) { return note_index_size(tree_, size); }); !noted)
    spdlog::warn("index_size_unwritten error={}", noted.error().code);
  const MutexLock committing(commit_mutex_);
  {
    const MutexLock lock(mutex_);
    if (checkpoint.breaks != breaks_) return {};
    synced_history_ = checkpoint.history;
    first_new_ = std::max(first_new_, checkpoint.first_new);
    if (checkpoint.bookmark) bookmark_ = checkpoint.bookmark;
    is_heal_unsynced_ = false;
    if (is_closed) ++breaks_;
  }
  return commit(is_closed).and_then([&] { return dirty_->retire_before(oldest_epoch_kept); });
}

void Journal::invalidate(Condition at_best, std::span<const Item> suspects) {
  const MutexLock committing(commit_mutex_);
  {
    const MutexLock lock(mutex_);
    condition_ = std::min({condition_, at_best, Condition::kInexact});
    if (is_heal_unsynced_ && condition_ == Condition::kLostCache) condition_ = Condition::kUnusable;
    if (at_best == Condition::kLostCache) has_failed_sync_ = true;
    history_ = synced_history_;
    ++breaks_;
  }
  tree_.in_flight().set_position({});
  log_uncertain_regions();
  commit_suspects(suspects);
}

void Journal::demand_heal(std::span<const Item> suspects) {
  const MutexLock committing(commit_mutex_);
  {
    const MutexLock lock(mutex_);
    condition_ = std::min(condition_, Condition::kInexact);
  }
  commit_suspects(suspects);
}

void Journal::commit_suspects(std::span<const Item> suspects) {
  for (const Item& item : suspects) changes_->append(Region::of(item));
  if (const auto stored = commit(); !stored) {
    // The stored header is not marked as closed, so a restart still leads to a heal.
    spdlog::warn("journal_unwritten error={}", stored.error().code);
  }
}

void Journal::demand_full_heal() {
  {
    const MutexLock lock(mutex_);
    condition_ = std::min(condition_, Condition::kInexact);
    history_ = synced_history_ = {};
    bookmark_.reset();
    watched_from_.reset();
    ++breaks_;
  }
  invalidate(Condition::kInexact, {});
}

void Journal::release_before(Position position) { changes_->release_before(position); }
uint64_t Journal::items_since(Position position) const { return changes_->count_since(position); }

Result<void> Journal::close() {
  const auto limit = tree_.key_limit();
  if (!limit) return fail(limit.error());
  const Checkpoint last = begin_checkpoint(state().position, *limit);
  return complete(last, last.epoch, true);
}

History Journal::history() const {
  const MutexLock lock(mutex_);
  return history_;
}

std::optional<Bookmark> Journal::bookmark() const {
  const MutexLock lock(mutex_);
  return bookmark_;
}

bool Journal::is_new(const InodeKey& key) const {
  const MutexLock lock(mutex_);
  return key >= first_new_;
}

bool Journal::has_failed_sync() const {
  const MutexLock lock(mutex_);
  return has_failed_sync_;
}

Result<void> Journal::begin_heal() {
  const MutexLock committing(commit_mutex_);
  {
    const MutexLock lock(mutex_);
    condition_ = Condition::kUnusable;
    ++breaks_;
  }
  return file_->header().condition == Condition::kUnusable ? Result<void>() : commit();
}

Result<void> Journal::checkpoint_heal(std::optional<Bookmark> bookmark) {
  // The inodes from the cursor on will be compared entirely in any case, so they count as new.
  Checkpoint checkpoint = begin_checkpoint(state().position, bookmark ? bookmark->cursor : InodeKey{});
  if (bookmark) bookmark->block = changes_->seal();
  checkpoint.bookmark = bookmark;
  return complete(checkpoint, checkpoint.epoch, false);
}

void Journal::end_heal(Position position, bool is_provisional) {
  if (!is_provisional) return become_exact(position, true);
  changes_->advance(position);
  const MutexLock lock(mutex_);
  condition_ = Condition::kExact;
  provisional_position_ = position;
  dirty_at_power_cut_.reset();
  is_heal_unsynced_ = true;
  ++breaks_;
}

void Journal::become_exact(const Position& position, bool is_healed) {
  changes_->advance(position);
  tree_.in_flight().set_position(position);
  const MutexLock lock(mutex_);
  CHECK(!is_provisional());  // This is the rule ONE_TERM of tests/models/blackout.pml.
  condition_ = Condition::kExact;
  provisional_position_.reset();
  dirty_at_power_cut_.reset();
  is_modified_out_of_band_ = false;
  is_heal_unsynced_ = is_healed;
  history_.add(position);
  if (!is_healed) return;
  has_failed_sync_ = false;
  ++breaks_;
}

Result<void> Journal::sync_tree() { return sync_file_system(tree_.folder()) == 0 ? Result<void>() : fail_errno(); }

std::vector<Region> Journal::uncertain_regions() const {
  std::vector<Region> regions = dirty_->regions();
  regions.insert(regions.begin(), Region::all_from(file_->header().first_new));
  return regions;
}

std::vector<Region> Journal::log_uncertain_regions() {
  std::vector<Region> regions = uncertain_regions();
  for (const Region& region : regions) changes_->append(region);
  return regions;
}

Result<void> Journal::commit(bool is_closed) {
  JournalHeader header{.is_closed = is_closed, .boot = host_boot_, .dirty_slots = file_->header().dirty_slots};
  {
    const MutexLock lock(mutex_);
    header.condition = is_heal_unsynced_ ? Condition::kUnusable : is_provisional() ? Condition::kInexact : condition_;
    if (header.condition != Condition::kUnusable) bookmark_.reset();
    header.has_failed_sync = has_failed_sync_;
    header.first_new = first_new_;
    header.history = synced_history_;
    header.bookmark = bookmark_;
    header.watched_from = watched_from_;
  }
  auto layout = changes_->sync();
  if (!layout) return fail(layout.error());
  header.changes = std::move(*layout);
  if (auto stored = file_->store(std::move(header)); !stored) return stored;
  const MutexLock lock(mutex_);
  durable_position_ = file_->header().history.newest();
  return {};
}

}  // namespace voldfs::replica
