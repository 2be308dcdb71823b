#include "dht/mirror/round.h"

#include <fmt/format.h>
#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>

#include "brick/base/clock.h"
#include "brick/base/text/user_text.h"
#include "dht/components.h"
#include "dht/mirror/tree_changes.h"
#include "dht/mirror/tree_walk.h"

namespace voldfs::dht {
namespace {

using status::RoundPhase;

constexpr int64_t kCheckpointMs = 10'000;
// A step takes about five seconds at 100 Mbit/s, or at the bandwidth limit.
constexpr uint64_t kStepBytesMin = 1 << 20, kStepBytesMax = 64 << 20, kStepSeconds = 5;
// The state has a fixed size, so a longer key is not stored, and the previous cursor stays.
constexpr size_t kCursorKeyMax = 1'500;
// A round takes about 3 KB of memory for each name in its trees, where a changed id usually has two. The set of ids
// alone takes 130 bytes for each.
constexpr size_t kTreeIdsMax = 100'000, kTreeNamesMax = 250'000, kChangedIdsMax = 2'000'000;
// This leaves room for a timestamp.
constexpr size_t kRenamedSnapshotMax = 200;

size_t tree_ids_max() {
  // Tests lower the limit. No thread changes the environment.
  const char* const text = std::getenv("VOLDFS_MIRROR_CHANGES_MAX");  // NOLINT(concurrency-mt-unsafe)
  return text != nullptr ? std::strtoul(text, nullptr, 10) : kTreeIdsMax;
}

Cursor cursor_from(const status::MirrorCursor& stored) { return {from_hex(stored.key), stored.offset}; }
status::MirrorCursor stored_form(const Cursor& cursor) { return {to_hex(cursor.key), cursor.offset}; }

uint64_t step_bytes_of(const status::Mirror& mirror) {
  if (mirror.bwlimit == 0 || mirror.bwlimit > kStepBytesMax) return kStepBytesMax;
  return std::clamp(mirror.bwlimit * kStepSeconds, kStepBytesMin, kStepBytesMax);
}

SnapshotReader source_reader(const MirrorSites& sites, const Snapshot& snapshot) {
  Components& parts = sites.source.volume().components();
  return {parts.topology, parts.rpc, sites.theirs, snapshot, &sites.link};
}

// The source does not know the mirror's id, so none of its names can collide with this one.
std::string link_table_name(const MirrorSites& sites, const Snapshot& goal, int64_t started_s) {
  return fmt::format(".mirror-{}-{}-{}", sites.state.mirror->id.hex(), goal.id.hex(), started_s);
}

std::string describe_failure(const MirrorSites& sites, const Snapshot& goal, const PathError& failure,
                             uint64_t bytes_left) {
  if (const SubvolumeId brick = sites.link.lost_brick()) return sites.source.describe_outage(brick);
  const std::string path = quote_for_message(failure.path);
  switch (failure.error.code) {
    case kSourceFailed:
      return fmt::format(
          "Cannot read {} in snapshot {} of {}. Run `voldctl doctor` at the source. If the file is damaged, replace or "
          "remove it there, and the mirror continues with the next snapshot.",
          path, goal.name, sites.source.name());
    case ENOSPC:
    case EDQUOT:
      return fmt::format(
          "The mirror is full, and has no space or inode for {}. Snapshot {} needs up to {} MiB more, as far as is known "
          "yet. Enlarge the mirror's disks, add a brick, or delete old snapshots of the mirror.",
          path, goal.name, (bytes_left >> 20) + 1);
    case EPERM:
      return fmt::format(
          "Cannot update {} in the mirror. If it or its directory is immutable or append-only, mount the mirror and "
          "clear these attributes with `chattr -ia`.",
          path);
    case ENOMEM:
      return fmt::format("The source has sent more names for {} than fit into memory. Run `voldctl doctor` there.",
                         path);
    case kNotAsBase:
      return fmt::format("The mirror's copy of {} is not as expected. The next round compares all files.", path);
    default:
      return fmt::format("Cannot update {} in the mirror: {}. Run `voldctl doctor` at the mirror's site.", path,
                         errno_message(failure.error));
  }
}

// Runs one round. The threads of its transfer call only checkpoint(), one at a time.
class Round {
 public:
  Round(const MirrorSites& sites, status::MirrorRound round, const Snapshot& goal, const Snapshot* base)
      : sites_(sites), before_(round), round_(std::move(round)), goal_(goal), base_(base) {}

  tl::expected<void, RoundError> run() {
    const auto as_outage = [](const std::string& message) { return RoundError{message}; };
    if (auto begun = barrier_.sync().and_then([this] { return begin(); }); !begun) return begun.map_error(as_outage);
    if (auto written = write_tree(); !written) return tl::unexpected(give_up(written.error()));
    if (auto synced = barrier_.sync(); !synced) return synced.map_error(as_outage);
    // If all bricks are online, the goal's files have probably left no space for a snapshot.
    return commit().map_error([this](const std::string& message) {
      return RoundError{message, !has_advanced() && barrier_.sync().has_value()};
    });
  }

 private:
  Explained<void> begin() {
    // The files before the cursor may be lost. A round with a base needs no check, because the loss breaks its base.
    if (base_ == nullptr && !barrier_.has_all(round_.bricks)) {
      round_.cursor = {};
      round_.started = std::max<int64_t>(std::time(nullptr), round_.started + 1);
    }
    round_.bricks = barrier_.bricks();
    return store();
  }

  bool has_advanced() const {
    return round_.cursor.key != before_.cursor.key || round_.cursor.offset != before_.cursor.offset;
  }

  PathResult<void> write_tree() {
    const auto at_root = [](Error error) { return PathError{error, "/"}; };
    const auto trees = find_changes().map_error(at_root);
    if (!trees) return tl::unexpected(trees.error());
    Transfer& transfer = transfer_.emplace(Transfer::Options{
        sites_.volume, goal_reader_, changes_ ? &*changes_ : nullptr, false, step_bytes_of(*sites_.state.mirror),
        [this](const Cursor& cursor, bool is_needed) { return checkpoint(cursor, is_needed); }});
    const std::optional<ChangedTrees>& changed = *trees;
    if (!changed) return enter(RoundPhase::kWalk).map_error(at_root).and_then([&] { return walk(transfer); });
    if (round_.phase == RoundPhase::kNames)
      if (auto named = write_changed_names(transfer, *changed); !named) return named;
    return enter(RoundPhase::kData).map_error(at_root).and_then([&] {
      return write_changed_objects(transfer, *changed, cursor_from(round_.cursor));
    });
  }

  // Sets changes_ if the changed ids fit into memory. Returns the trees if the round does not have to walk.
  Result<std::optional<ChangedTrees>> find_changes() {
    if (base_ == nullptr) return std::nullopt;
    SnapshotPair& pair = changes_.emplace(SnapshotPair{source_reader(sites_, *base_), goal_reader_});
    const auto loaded = pair.load_changed(kChangedIdsMax);
    const bool fits = loaded && pair.changed.size() <= tree_ids_max();
    if (loaded == fail(E2BIG)) changes_.reset();
    else if (!loaded) return fail(from_source(loaded).error());
    if (round_.phase == RoundPhase::kWalk || (!fits && round_.phase == RoundPhase::kNames)) return std::nullopt;
    if (!changes_) return fail(kNotAsBase);

    ProgressCounter steps{[](const ProgressCounter&) { return true; }};
    auto trees = changes_of_volume(*changes_, steps, OtherLinks::kOneNameIfLinked);
    if (trees && round_.phase == RoundPhase::kNames &&
        trees->older.top_down().size() + trees->newer.top_down().size() > kTreeNamesMax)
      trees = fail(ENOMEM);
    if (trees)
      return are_consistent(*trees) ? Result<std::optional<ChangedTrees>>(std::move(*trees)) : fail(kNotAsBase);
    if (trees.error().code != ENOMEM) return fail(kSourceFailed);
    // A rebalance makes whole directories count as changed.
    ::malloc_trim(0);
    if (round_.phase == RoundPhase::kData) return fail(kNotAsBase);
    return std::nullopt;
  }

  PathResult<void> walk(Transfer& transfer) const {
    const Snapshot* const own = changes_ ? find_by_id(sites_.state.list, round_.base) : nullptr;
    Components& parts = sites_.volume.components();
    std::optional<SnapshotReader> own_base;
    if (own != nullptr) own_base.emplace(parts.topology, parts.rpc, sites_.state.list, *own);
    const std::string table_name = link_table_name(sites_, goal_, round_.started);
    auto walked = walk_tree(transfer, cursor_from(round_.cursor), table_name, own_base ? &*own_base : nullptr);
    // The file that has filled the mirror may be gone from the source, but lie beyond the place where the walk is
    // stuck.
    if (!walked && walked.error().error.code == ENOSPC && base_ == nullptr)
      if (auto pruned = remove_extra_names(transfer.options, table_name); !pruned) return pruned;
    return walked;
  }

  Result<void> enter(RoundPhase phase) {
    if (round_.phase == phase) return {};
    round_.phase = phase;
    return checkpoint({}, /*is_needed=*/true);
  }

  Result<void> checkpoint(const Cursor& cursor, bool is_needed) {
    if (!is_needed && boottime_ms() < stored_ms_ + kCheckpointMs) return {};
    auto done = barrier_.sync();
    if (cursor.key.size() <= kCursorKeyMax) round_.cursor = stored_form(cursor);
    round_.bricks = barrier_.bricks();
    if (done) done = store();
    if (!done) checkpoint_error_ = done.error();
    else if (!is_needed) sites_.on_progress(round_.bytes_left);
    return done ? Result<void>() : fail(ECANCELED);
  }

  void count() {
    round_.objects = before_.objects + (transfer_ ? transfer_->objects.load() : 0);
    round_.bytes = before_.bytes + sites_.link.bytes_received() - bytes_before_;
    round_.requests = before_.requests + sites_.link.queries() - queries_before_;
    round_.bytes_left = transfer_ ? transfer_->bytes_left.load() : before_.bytes_left;
    round_.milliseconds = before_.milliseconds + static_cast<uint64_t>(boottime_ms() - started_ms_);
  }

  Explained<void> store() {
    count();
    stored_ms_ = boottime_ms();
    return sites_.store([&](status::Mirror& mirror) {
      mirror.round = round_;
      // A round that fails again at the same place has had its error all the time.
      if (has_advanced()) mirror.error.clear(), mirror.error_since = 0;
    });
  }

  RoundError give_up(const PathError& failure) {
    if (failure.error.code == ECANCELED && !checkpoint_error_.empty()) return {checkpoint_error_};
    count();
    const auto noted = sites_.store([&](status::Mirror& mirror) {
      mirror.needs_repair |= failure.error.code == kNotAsBase;
      if (!mirror.round.held) return;
      // Only the counters are stored, because what has been written since the last cursor is not durable.
      status::MirrorRound& stored = *mirror.round.held;
      stored.bytes = round_.bytes, stored.requests = round_.requests, stored.bytes_left = round_.bytes_left;
    });
    const std::string why = describe_failure(sites_, goal_, failure, round_.bytes_left);
    if (sites_.link.lost_brick() != 0) return {why};
    // The state cannot be stored while a brick of the mirror is offline, which is then the real cause.
    if (!noted) return {noted.error()};
    return {why, !has_advanced() && failure.error.code != EIO};
  }

  Explained<void> commit() {
    // The mirror's older snapshot of that name stays, so that the source cannot replace it.
    const bool is_taken = sites_.state.list.find(goal_.name) != nullptr;
    const auto taken =
        take_snapshot(sites_.volume, {.name = is_taken ? goal_.name.substr(0, kRenamedSnapshotMax) : goal_.name,
                                      .has_timestamp = is_taken,
                                      .is_scheduled = true,
                                      .id = goal_.id});
    if (!taken)
      return explain(
          fmt::format("The mirror has copied snapshot {}, but cannot keep it. {}", goal_.name, taken.error()));
    count();
    round_.cursor = {};
    return sites_.store([&](status::Mirror& mirror) {
      note_common_snapshot(mirror, *taken, goal_);
      mirror.last_round = round_;
      if (base_ == nullptr) mirror.needs_repair = false;
    });
  }

  const MirrorSites& sites_;
  const status::MirrorRound before_;
  status::MirrorRound round_;
  const Snapshot& goal_;
  const Snapshot* const base_;
  const SnapshotReader goal_reader_ = source_reader(sites_, goal_);
  const uint64_t bytes_before_ = sites_.link.bytes_received(), queries_before_ = sites_.link.queries();
  const int64_t started_ms_ = boottime_ms();
  int64_t stored_ms_ = started_ms_;
  WriteBarrier barrier_{sites_.volume};
  std::string checkpoint_error_;
  std::optional<SnapshotPair> changes_;
  std::optional<Transfer> transfer_;
};

}  // namespace

const Snapshot* find_by_id(const SnapshotList& list, const Id& id) {
  for (auto each = list.snapshots.rbegin(); each != list.snapshots.rend(); ++each)
    if (each->id == id && !list.is_broken(each->number)) return &*each;
  return nullptr;
}

void note_common_snapshot(status::Mirror& mirror, const Snapshot& own, const Snapshot& theirs) {
  mirror.snapshot = own.name, mirror.snapshot_id = own.id;
  mirror.snapshot_taken = std::max<int64_t>(theirs.created_s, 0), mirror.synced = own.created_s;
  mirror.round = {};
  mirror.error.clear(), mirror.error_since = 0;
}

tl::expected<void, RoundError> run_round(const MirrorSites& sites, status::MirrorRound round, const Snapshot& goal,
                                         const Snapshot* base) {
  return Round(sites, std::move(round), goal, base).run();
}

Explained<void> run_verification(const MirrorSites& sites, status::MirrorVerification verification,
                                 const Snapshot& current) {
  const SnapshotReader reader = source_reader(sites, current);
  const Cursor start = cursor_from(verification.cursor);
  std::optional<Transfer> transfer;
  const auto store = [&] {
    verification.objects += transfer->objects.exchange(0);
    transfer->move_differences_to(verification);
    return sites.store([&](status::Mirror& mirror) {
      mirror.verification = verification;
      mirror.needs_repair |= verification.finished != 0 && verification.differences != 0;
      mirror.error.clear(), mirror.error_since = 0;
    });
  };
  // Once it is set, this is the result.
  std::optional<Explained<void>> stopped;
  int64_t stored_ms = boottime_ms();
  const auto checkpoint = [&](const Cursor& cursor, bool /*is_needed*/) -> Result<void> {
    if (boottime_ms() < stored_ms + kCheckpointMs || cursor == start || cursor.key.size() > kCursorKeyMax) return {};
    stored_ms = boottime_ms();
    verification.cursor = stored_form(cursor);
    sites.on_progress(0);
    const auto next = store().and_then([&] { return sites.source.next_number(); });
    if (next == sites.theirs.next) return {};
    stopped = next.map([](uint32_t) {});
    return fail(ECANCELED);
  };
  transfer.emplace(
      Transfer::Options{sites.volume, reader, nullptr, true, step_bytes_of(*sites.state.mirror), checkpoint});
  const auto walked = walk_tree(*transfer, start, link_table_name(sites, current, verification.started), nullptr);
  if (stopped) return *stopped;
  if (!walked) return explain("The verification has failed. " + describe_failure(sites, current, walked.error(), 0));
  verification.cursor = {};
  verification.finished = std::time(nullptr);
  return store();
}

}  // namespace voldfs::dht
