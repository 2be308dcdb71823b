#include "brick/replica/stream/follower.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include "brick/base/check.h"
#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/quarantine_writer.h"
#include "brick/replica/stream/conflicting_items.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/update_codec.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/state/boot.h"

namespace voldfs::replica {

namespace {

// Prefetches and digests have their own lanes in the task pool, so that they wait neither for an fsync nor for each
// other.
constexpr uint16_t kPrefetchLane = 1, kDigestLane = 2;

// Returns the key of the regular file that the update changes, or none if the update is about something else.
InodeKey changed_file(const RecordView& record) {
  const auto update = decode_update(record.body);
  return update && S_ISREG(update->inodes[0].stat.mode) ? update->inodes[0].key : InodeKey{};
}

// For a hard link, a primary of release 0.3.0 or earlier lists only the new entry as an item, but NameSuspects needs
// the file too. Returns both items in that case, and otherwise nothing.
std::vector<Item> with_linked_file(const Tree& tree, const RecordView& record, std::span<const Item> items) {
  const bool is_link = !record.body.empty() && record.body[0] == static_cast<std::byte>(TreeUpdate::Op::kLink);
  const auto update = is_link && items.size() == 1 ? decode_update(record.body) : fail(ENOENT);
  if (!update || tree.key_at(tree.dot(), "open") == update->inodes[0].key) return {};
  return {items[0], {Item::Kind::kAttributes, update->inodes[1].key}};
}

// The primary sends such a clone only until it has learned of the mark. It would copy the damage into an unmarked file.
bool clones_marked_file(LocalCopy& copy, const RecordView& record) {
  const auto source = copy_work_of(record.body).is_clone ? copied_range(record.body) : std::nullopt;
  return source && copy.quarantine().mark_of(source->file) != Mark::kNone;
}

// Marks the file as tied, so that its copies are compared when this replica is back in sync.
void mark_tied(LocalCopy& copy, const InodeKey& file) {
  QuarantineEntry entry{.path = path_of(copy.tree(), file),
                        .reason = "A client has copied this file, and the primary has read other bytes.",
                        .inode = file};
  entry.mark = Mark::kTied;
  copy.quarantine().raise_or_log(entry);
}

}  // namespace

Follower::Follower(LocalCopy& copy, Pacer& pacer, Dialer dial)
    : copy_(copy),
      pacer_(pacer),
      file_system_(store::mounted_file_system_id(copy.tree().root())),
      to_tail_(copy.buffer()),
      from_middle_(std::move(dial), [this] { wake(); }) {}

Error Follower::follow(Link& link, const Opening& opening, const std::function<bool()>& is_current) {
  opening_ = opening;
  may_refuse_ = (link.features() & kLinkRepair) != 0;
  refused_.reset();
  position_ = copy_.journal().state().position;
  if (copy_.buffer().last() != position_) copy_.buffer().reset(position_);
  set_link(&link);
  stream_number_ = ++streams_;
  const Error end = serve(link, is_current);
  stream_number_ = 0;
  set_link(nullptr);
  from_middle_.close();
  return end;
}

Error Follower::relay(Link& link, Position position) {
  const uint64_t stream = stream_number();
  return to_tail_.serve(link, position, [&] { return stream != 0 && stream_number() == stream; });
}

Error Follower::serve(Link& link, const std::function<bool()>& is_current) {
  UpdateApplier applier(copy_.tree());
  for (int64_t heard_ms = boottime_ms(); boottime_ms() - heard_ms < kStreamSilenceMs;) {
    const bool holds_up_writers = copy_.tree().unwritten_bytes() > kUnwrittenBytesMax;
    const std::shared_ptr<Link> relay = from_middle_.link();
    if (const auto sent = report(link); !sent) return sent.error();
    // The tail of a chain blocks on the link to the middle, and polls the primary's link in between.
    const auto message = link.receive(relay ? 0 : holds_up_writers ? kRecheckMs : kReportEveryMs);
    const auto relayed = relay && !message ? relay->receive(kRecheckMs) : fail(EAGAIN);
    if (!is_current()) return Error(ESTALE);
    if (!message && message.error().code != EAGAIN) return message.error();
    const auto taken = message ? take_message(link, applier, *message) : take_relayed(link, applier, relayed);
    if (!taken) return taken.error();
    if (message) heard_ms = boottime_ms();
  }
  return Error(ETIMEDOUT);
}

Result<void> Follower::take_message(Link& link, UpdateApplier& applier, const Message& message) {
  switch (message.type) {
    case kStreamProbe: return {};
    case kStreamRecords: return take_records(link, applier, message.payload);
    case kStreamMiddle:
      return whole_struct<Id>(message.payload).map([this](const Id& middle) {
        if (middle.is_none()) from_middle_.close();
        else from_middle_.open(middle, opening_, position_);
      });
    default: return fail(EPROTO);
  }
}

Result<void> Follower::take_relayed(Link& link, UpdateApplier& applier, const Result<Message>& message) {
  if (message && message->type == kStreamRecords) return take_records(link, applier, message->payload);
  if (const int error = message ? EPROTO : message.error().code; error != EAGAIN) {
    spdlog::info("relay_failed error={}", error);
    from_middle_.close();
  }
  return {};
}

Result<void> Follower::take_records(Link& link, UpdateApplier& applier, std::span<const std::byte> payload) {
  const auto unneeded = take_struct<uint64_t>(payload);
  if (!unneeded) return fail(unneeded.error());
  copy_.buffer().trim(*unneeded);
  while (!payload.empty()) {
    const auto record = take_record(payload);
    if (!record) return fail(record.error());
    const Position next = record->header.position;
    if (next.term > opening_.term) return fail(EPROTO);
    // When a chain ends, the primary resumes from this replica's last report, so some records may arrive twice.
    if (next.index <= position_.index && (link.features() & kLinkChain)) continue;
    const bool opens_term = record->header.kind == RecordKind::kTerm;
    if (next.index != position_.index + 1 || (opens_term ? next.term <= position_.term : next.term != position_.term))
      return fail(EPROTO);
    if (!copy_.is_exact()) return fail(EUCLEAN);
    if (auto applied = apply(applier, *record); !applied) return applied;
    copy_.buffer().append(next, {record->whole}, copy_work_of(record->body));
    to_tail_.wake();
    position_ = next;
    if (!payload.empty() && boottime_ms() - reported_ms_ >= kReportEveryMs)
      if (auto sent = report(link); !sent) return sent;
  }
  return {};
}

Result<void> Follower::apply(UpdateApplier& applier, const RecordView& record) {
  const Position position = record.header.position;
  auto items = record.items.empty() ? std::vector<Item>() : decode_items(record.items);
  if (!items) return fail(items.error());
  switch (record.header.kind) {
    case RecordKind::kUpdate: return apply_update(applier, record, *items);
    case RecordKind::kTerm:
      await_syncs();  // The new primary may replay a reply that was waiting for one of these syncs.
      break;
    case RecordKind::kCover:
      if (record.body.empty()) start_cover(position.index, std::move(*items));
      else if (auto started = start_digest(position.index, record.body); !started) return started;
      break;
    case RecordKind::kSync: {
      const auto sync = whole_struct<SyncRecord>(record.body);
      if (!sync || sync->scope < SyncScope::kData || sync->scope > SyncScope::kFileSystem) return fail(EPROTO);
      start_sync(position.index, begin_sync(position.index),
                 [this, sync] { return sync_inode(copy_.tree(), sync->inode, sync->scope); });
      break;
    }
    case RecordKind::kCheckpoint: {
      const auto checkpoint = whole_struct<CheckpointRecord>(record.body);
      if (!checkpoint) return fail(checkpoint.error());
      copy_.journal().append(position, {});
      copy_.begin_checkpoint(position, *checkpoint, [this] { wake(); });
      return {};
    }
  }
  copy_.journal().append(position, {});
  return {};
}

Result<void> Follower::apply_update(UpdateApplier& applier, const RecordView& record, std::span<const Item> items) {
  const auto ctimes = decode_ctimes(record.ctimes);
  if (!ctimes) return fail(ctimes.error());
  const Pacer::Request of_client(pacer_);
  Journal& journal = copy_.journal();
  const std::vector<Item> more = with_linked_file(copy_.tree(), record, items);
  const std::span<const Item> dirtied = more.empty() ? items : more;
  const Result<void> covered = journal.is_covered(dirtied) ? Result<void>() : journal.cover(journal.widen(dirtied));
  const auto applied = covered.and_then(
      [&] { return clones_marked_file(copy_, record) ? fail(EUCLEAN) : applier.apply(record.body, *ctimes); });
  const int error = applied ? 0 : applied.error().code;
  is_full_ = error == ENOSPC || error == EDQUOT;
  if ((applied && !*applied) || (!is_full_ && is_withheld(record))) {
    journal.append(record.header.position, items, *ctimes);
    return {};
  }
  if (error == EREMOTE) {
    journal.demand_heal({});
    return fail(EUCLEAN);
  }
  const std::string position = to_string(record.header.position);
  if (!applied) spdlog::warn("update_failed position={} error={}", position, error);
  if (applied) {
    spdlog::warn("update_refused position={}", position);
    refused_ = {opening_.term, position_, conflicting_items(record), applied->value_or(Conflict{}),
                is_confirmed(record)};
    // A conflict can be lost without a majority against this copy, so the source is left to a later comparison instead
    // of being repaired. The stored digest of the target says nothing about the source.
    if (const auto source = copied_range(record.body))
      refused_ = {opening_.term, position_, {items.begin(), items.end()}, {}, false, source->file};
    if (!may_refuse_) accept_repair();
  } else if (error == ESTALE || error == ENOENT || error == EUCLEAN) {
    copy_.accept_repair(conflicting_items(record),
                        "This copy lacked what a change needed, or its outcome differed from the primary's.");
  } else if (is_damage(applied.error(), copy_.tree().dot())) {
    copy_.accept_repair(conflicting_items(record), kUnreadableReason);
  } else {
    journal.invalidate(Condition::kInexact, items);
  }
  CHECK(refused_ || !copy_.is_exact());  // Prefix: the copy accepts no further record.
  return fail(EUCLEAN);
}

// A failed update of such a file can be ignored, because the repair will replace the whole file.
bool Follower::is_withheld(const RecordView& record) const {
  return copy_.quarantine().mark_of(changed_file(record)) == Mark::kWithheld;
}

bool Follower::is_confirmed(const RecordView& record) const {
  return check_stored_digests(copy_.as_compared_copy(), changed_file(record), false) == DigestCheck::kMatch;
}

const Follower::Refused* Follower::refused() const {
  return refused_ && refused_->position == copy_.journal().state().position && copy_.is_exact() ? &*refused_ : nullptr;
}

void Follower::accept_repair() {
  const Refused* const lost = refused();
  if (lost != nullptr && !lost->source.is_none()) mark_tied(copy_, lost->source);
  if (lost != nullptr)
    copy_.accept_repair(
        lost->items,
        as_last_copy("A change could not be applied to this copy, and the primary's copy was judged intact."));
  refused_.reset();
}

void Follower::start_cover(uint64_t index, std::vector<Item> items) {
  const std::shared_ptr<void> unfinished = begin_sync(index);
  if (!copy_.journal().has_records(items))
    start_sync(index, unfinished, [this, items] { return copy_.journal().cover(items); });
  syncs_.run_in_lane(kPrefetchLane, [this, items = std::move(items), unfinished] {
    const store::RootScope root;
    copy_.prefetcher().start(items, unfinished);
  });
}

// If the range cannot be read, no digest is sent. The primary then has the copies compared, which finds and reports the
// cause.
Result<void> Follower::start_digest(uint64_t index, std::span<const std::byte> body) {
  const auto range = whole_struct<FileRange>(body);
  if (!range || !range->is_valid() || range->size > kComparedCopyMax) return fail(EPROTO);
  if (copy_.quarantine().mark_of(range->file) == Mark::kWithheld) return {};
  syncs_.run_in_lane(kDigestLane, [this, index, range = *range, stream = streams_, held = begin_sync(index)] {
    const store::RootScope root;
    const auto fd = copy_.tree().open_inode(range.file, O_RDONLY | O_NOATIME, S_IFREG);
    const auto digest = fd ? digest_of_range(range, std::bind_front(pread_fully, fd->get())) : fail(fd.error());
    const MutexLock lock(mutex_);
    if (digest && stream == stream_number()) digests_.push_back({index, *digest});
  });
  return {};
}

std::shared_ptr<void> Follower::begin_sync(uint64_t index) {
  const MutexLock lock(mutex_);
  syncing_.insert(index);
  return {nullptr, [this, index](void*) {
            const MutexLock ending(mutex_);
            syncing_.erase(syncing_.find(index));
            wake_links();
            synced_.notify_all();
          }};
}

void Follower::start_sync(uint64_t index, std::shared_ptr<void> unfinished, std::function<Result<void>()> sync) {
  syncs_.run({}, [this, index, held = std::move(unfinished), sync = std::move(sync)] {
    const store::RootScope root;
    if (const auto synced = sync(); !synced) {
      spdlog::warn("sync_failed index={} error={}", index, synced.error().code);
      copy_.journal().invalidate(Condition::kLostCache, {});
    }
  });
}

void Follower::await_syncs() {
  syncs_.await_idle();
  MutexLock lock(mutex_);
  synced_.wait(lock, [this]() REQUIRES(mutex_) { return syncing_.empty(); });
}

Result<void> Follower::report(Link& link) {
  const auto room = copy_.tree().shared_space().room();
  if (!room) return fail(room.error());
  Report report;
  report.applied = position_.index;
  report.checkpointed = copy_.checkpointed();
  report.unwritten_bytes = copy_.tree().unwritten_bytes();
  report.room = *room;
  report.room.file_system = file_system_;
  if (link.features() & kLinkClones) report.reflinks = copy_.usable_reflinks();
  report.is_stopping = is_stopping_.load();
  std::vector<RangeDigest> digests;
  {
    const MutexLock lock(mutex_);
    report.syncing.assign(syncing_.begin(), syncing_.end());
    digests.swap(digests_);
  }
  for (const RangeDigest& digest : digests)
    if (auto sent = link.send(kStreamDigest, {struct_bytes(digest)}); !sent) return sent;
  // This check comes after reading syncing_, so that a failed sync is never reported as finished.
  if (!copy_.is_exact()) return fail(EUCLEAN);
  reported_ms_ = boottime_ms();
  return send_report(link, report);
}

void Follower::announce_stop() {
  is_stopping_ = true;
  wake();
}

void Follower::set_link(Link* link) {
  const MutexLock lock(mutex_);
  link_ = link;
  digests_.clear();
}

void Follower::wake() {
  const MutexLock lock(mutex_);
  wake_links();
}

void Follower::wake_links() {
  if (link_ == nullptr) return;
  link_->wake();
  if (const auto relay = from_middle_.link()) relay->wake();
}

}  // namespace voldfs::replica
