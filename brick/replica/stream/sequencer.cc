#include "brick/replica/stream/sequencer.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "brick/replica/heal/quarantine_writer.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/replica/tree/update_codec.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

namespace {

// It takes two checkpoints to clean the dirty-region log after a change. The first syncs the change, and the second
// finds that the change's log entry has not been used since.
constexpr unsigned kCheckpointsToClean = 2;

}  // namespace

Result<void> Sequencer::begin_term(uint64_t term) {
  const TreeState before = copy_.journal().state();
  const Position first{term, before.position.index + 1};
  if (auto begun = copy_.journal().begin_term(first); !begun) return begun;
  copy_.tree().begin_term(term);
  ResendBuffer& buffer = copy_.buffer();
  if (before.condition == Condition::kExact) {
    if (buffer.last() != before.position) buffer.reset(before.position);
    buffer.append(first, {struct_bytes(RecordHeader{first, RecordKind::kTerm, 0, 0, 0})});
  } else {
    buffer.reset(first);
  }
  const MutexLock lock(mutex_);
  last_ = first;
  checkpoints_due_ = kCheckpointsToClean;
  return {};
}

Result<UpdateSink::Ticket> Sequencer::begin(std::span<const Item> items, size_t data_bytes) {
  if (items.empty()) return changes_.enter();
  await_backlog_space(data_bytes);
  Journal& journal = copy_.journal();
  for (bool is_prefetch_due = is_cold(items);; is_prefetch_due = false) {
    // The check runs inside the barrier, so that no checkpoint can discard the dirty-region entries before the change.
    const Ticket ticket = changes_.enter();
    if (!is_prefetch_due && journal.is_covered(items)) {
      const MutexLock lock(mutex_);
      if (data_bytes != 0) reserved_bytes_.emplace(ticket, data_bytes);
      return ticket;
    }
    changes_.leave(ticket);
    const std::vector<Item> wider = journal.widen(items);
    const auto prepare = [&] {
      if (const store::RootScope root; is_prefetch_due) copy_.prefetcher().read(items);
      return journal.cover(wider);
    };
    if (const auto covered = sync_everywhere(RecordKind::kCover, wider, {}, prepare); !covered) {
      commits_.release_backlog(data_bytes);
      return fail(covered.error());
    }
    for (const Item& item : is_prefetch_due ? items : std::span<const Item>()) recent_.note(item);
  }
}

// The primary's own cache is no guide, because lookups and reads do not warm the caches of the secondaries.
bool Sequencer::is_cold(std::span<const Item> items) const {
  return is_prefetching_.load() && std::ranges::any_of(items, [this](const Item& item) {
           return !copy_.journal().is_new(item.inode) && !recent_.has(item);
         });
}

void Sequencer::await_backlog_space(size_t data_bytes) {
  if (const int64_t slowdown_us = slowdown_us_.load(); slowdown_us != 0)
    std::this_thread::sleep_for(std::chrono::microseconds(slowdown_us) * (1 + data_bytes / kSlowdownBytes));
  while (data_bytes != 0 && copy_.tree().unwritten_bytes() > kUnwrittenBytesMax && !commits_.is_closed())
    std::this_thread::sleep_for(std::chrono::milliseconds(kRecheckMs));
  commits_.reserve_backlog(data_bytes);
}

void Sequencer::append(std::span<const Item> items, std::span<const std::byte> head, std::span<const std::byte> data,
                       std::span<const InodeCtime> ctimes) {
  const CopyWork copied = copy_work_of(head);
  const Position position = add(RecordKind::kUpdate, items, head, data, ctimes, copied);
  if (copied.is_clone) commits_.flush();  // The secondaries can clone while the primary finishes the request.
  if (data.size() + copied.bytes < kEagerBytes) return;
  commits_.gate().appended(position.index, data.size() + copied.bytes);
  commits_.flush();
}

bool Sequencer::takes_clones() const {
  const Reflinks own = copy_.usable_reflinks();
  return own != Reflinks::kNone && commits_.do_all_take_copies(own);
}

size_t Sequencer::await_turn_to_copy(size_t bytes) {
  // Each piece of a copy queues again, so it gets the priority of a small write.
  return commits_.gate().await_turn({monotonic_us(), kEagerBytes, /*is_divisible=*/true}, bytes);
}

Result<SourceState> Sequencer::read_everywhere(const FileRange& range, const RangeReader& read) {
  const Ticket change = changes_.enter();
  const Position position = add(RecordKind::kCover, {}, struct_bytes(range));
  changes_.leave(change);
  commits_.flush();
  const auto own = digest_of_range(range, read);
  if (!own) return fail(own.error());
  if (!commits_.await_synced(position.index)) return SourceState::kUnknown;
  const auto [same, different, missing] = commits_.tally({position.index, *own});
  if (different == 0) return missing == 0 ? SourceState::kShared : SourceState::kOtherSuspect;
  changes_.await_entered();
  const MutexLock lock(mutex_);
  if (!changed_inodes_.may_have_changed_after(range.file, position.index))
    return same != 0 ? SourceState::kOtherSuspect : SourceState::kOwnSuspect;
  // The file has changed, so the replicas may have read different versions. The copy can still go ahead with three
  // replicas, because each update carries its own digest, and a majority resolves a conflict.
  return missing == 0 && same + different >= 2 ? SourceState::kShared : SourceState::kUnknown;
}

void Sequencer::end(Ticket ticket) {
  changes_.leave(ticket);
  MutexLock lock(mutex_);
  const auto reserved = reserved_bytes_.extract(ticket);
  lock.unlock();
  if (reserved) commits_.release_backlog(reserved.mapped());
}

Position Sequencer::add(RecordKind kind, std::span<const Item> items, std::span<const std::byte> head,
                        std::span<const std::byte> data, std::span<const InodeCtime> ctimes, const CopyWork& copied) {
  const MutexLock lock(mutex_);
  ++last_.index;
  const std::span<const Item> changed = kind == RecordKind::kUpdate ? items : std::span<const Item>();
  copy_.journal().append(last_, changed, ctimes);
  for (const Item& item : changed) changed_inodes_.note(item.inode, last_.index);
  if (!items.empty()) {
    checkpoints_due_ = kCheckpointsToClean;
    changed_ms_ = boottime_ms();
    dirty_bytes_ += data.size() + copied.bytes;
  } else if (kind == RecordKind::kCheckpoint) {
    checkpointed_ms_ = boottime_ms();
    if (checkpoints_due_ != 0 && --checkpoints_due_ == 0) dirty_bytes_ = 0;
  }
  if (is_cut_) return last_;
  encoded_items_.clear();
  if (!items.empty()) encode_items(items, encoded_items_);
  const RecordHeader header{last_, kind, static_cast<uint32_t>(encoded_items_.size()),
                            static_cast<uint32_t>(head.size() + data.size()),
                            static_cast<uint32_t>(ctimes.size_bytes())};
  copy_.buffer().append(last_, {struct_bytes(header), encoded_items_, head, data, std::as_bytes(ctimes)}, copied);
  return last_;
}

Result<void> Sequencer::sync(const InodeKey& inode, SyncScope scope, const std::function<Result<void>()>& local) {
  // A reader may have seen a change that has no position yet, and expects its fsync to cover that too.
  changes_.await_entered();
  return sync_everywhere(RecordKind::kSync, {}, struct_bytes(SyncRecord{inode, scope, {}}), local);
}

Result<void> Sequencer::sync_everywhere(RecordKind kind, std::span<const Item> items, std::span<const std::byte> body,
                                        const std::function<Result<void>()>& local) {
  const Ticket change = changes_.enter();
  const Position position = add(kind, items, body);
  changes_.leave(change);
  commits_.flush();

  const Ticket sync = syncs_.enter();
  const Result<void> synced = local();
  syncs_.leave(sync);
  // EINVAL and EBADF only mean that this kind of inode cannot be synced.
  if (!synced && synced.error().code != EINVAL && synced.error().code != EBADF)
    note_failure(synced.error(), Condition::kLostCache, {});
  // The result can be ignored. If the term ends first, this primary sends no reply, and the secondaries finish their
  // syncs before they enter the next term.
  if (synced) commits_.await_synced(position.index);
  return synced;
}

void Sequencer::disk_failed(Error error, std::span<const Item> items) {
  note_failure(error, Condition::kInexact, items);
}

void Sequencer::note_failure(Error error, Condition at_best, std::span<const Item> items) {
  if (!has_failed_.exchange(true)) spdlog::warn("primary_disk_failed error={}", error.code);
  failed_();  // This comes first, so that no update is streamed on top of a change that the stream does not describe.
  if (const store::RootScope root; !items.empty() && is_damage(error, copy_.tree().dot()))
    mark_damaged(copy_.tree(), copy_.quarantine(), items, kUnreadableReason);
  copy_.journal().invalidate(at_best, items);
}

Position Sequencer::settled_position() {
  changes_.await_entered();
  const MutexLock lock(mutex_);
  return last_;
}

Position Sequencer::freeze() {
  changes_.freeze();
  return settled_position();
}

Position Sequencer::checkpoint(Position released) {
  changes_.freeze();
  const CheckpointRecord record{copy_.tree().next_key(), released};
  const Position position = add(RecordKind::kCheckpoint, {}, struct_bytes(record));
  copy_.begin_checkpoint(position, record, {});
  changes_.thaw();
  commits_.flush();
  return position;
}

bool Sequencer::is_checkpoint_due() const {
  const MutexLock lock(mutex_);
  const int64_t now_ms = boottime_ms();
  const bool has_burst_ended = dirty_bytes_ >= kBurstBytes && now_ms - changed_ms_ >= kBurstEndMs;
  return checkpoints_due_ != 0 &&
         (checkpointed_ms_ == 0 || has_burst_ended || now_ms - checkpointed_ms_ >= kCheckpointEveryMs);
}

uint64_t Sequencer::inodes_changed_after(uint64_t index) const {
  const MutexLock lock(mutex_);
  return changed_inodes_.count_after(index);
}

void Sequencer::cut() {
  commits_.close();
  is_cut_ = true;
}

}  // namespace voldfs::replica
