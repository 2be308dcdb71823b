#include "brick/replica/heal/heal_source.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <tuple>

#include "brick/base/check.h"
#include "brick/base/clock.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/logged_changes.h"
#include "brick/replica/heal/patch_maker.h"
#include "brick/replica/heal/read_check.h"
#include "brick/replica/heal/timed_freeze.h"
#include "brick/replica/log/change_log.h"

namespace voldfs::replica {
namespace {

// Decides what a heal compares, and when it ends. A round compares what the logs have listed since the previous round,
// and what the target asks for as a result. A round during which updates are frozen leaves the trees equal. In this
// class, a sweep is a walk that compares all inodes from some key on entirely.
class HealRounds {
 public:
  HealRounds(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link, HealHost& host, HealProgress& progress,
             const HealOptions& options)
      : tree_(tree),
        journal_(journal),
        host_(host),
        progress_(progress),
        options_(options),
        supports_repair_((link.features() & kLinkRepair) != 0),
        announces_deferral_((link.features() & kLinkClones) != 0),
        channel_(link, options.silence_ms),
        work_(options.work_max),
        deferral_(options.may_defer && (link.features() & kLinkProvisional) != 0),
        pipeline_(
            channel_, progress, options.batch_steps, [this](const Region& region) { add_wanted(region); },
            [this] {
              // A heal that cannot keep up with the writers is not throttled.
              if (slowdown_us_ == 0) host_.pace();
            }),
        damage_(tree, quarantine, host, channel_, pipeline_, link.features()),
        maker_(tree, journal, pipeline_, damage_, deferral_, progress, options.listing_bytes, link.features()) {}

  Explained<void> run() {
    auto healed = begin();
    if (healed && options_.reads_first) healed = read_first();
    if (healed) healed = converge();
    if (slowdown_us_ > 0) host_.slow_writers(0);
    if (healed) return {};
    if (channel_.failure().empty()) channel_.abort("read " + maker_.failed_path(), healed.error());
    return explain(channel_.failure());
  }

 private:
  // Finds the point from which both logs are read.
  Result<void> begin() {
    const auto reply = channel_.send(HealMessage::kHistory, {}).and_then([&] { return channel_.receive_reply(); });
    if (!reply) return fail(reply.error());
    VarintReader reader(*reply);
    const History theirs = reader.history();
    std::optional<Bookmark> bookmark = reader.bookmark();
    if (!reader.is_complete()) return channel_.reject_message();

    const History ours = journal_.history();
    if (bookmark && !ours.spans(bookmark->since, bookmark->until)) bookmark.reset();
    const std::optional<Position> since = bookmark ? bookmark->since : ours.newest_in_common(theirs);
    const auto cursor = since ? journal_.changes().find(*since) : fail(ERANGE);
    HealStart start = HealStart::kNothing;
    if (cursor) {
      cursor_ = *cursor;
      start = bookmark ? HealStart::kSinceBookmark : HealStart::kSincePosition;
      if (bookmark) sweep_from(bookmark->cursor);
    } else {
      compare_everything();
    }
    VarintWriter request;
    request.number(static_cast<uint64_t>(start)).position(cursor_.since);
    if (announces_deferral_) request.number(deferral_.is_on() ? 1 : 0);
    return read_target_log(HealMessage::kBegin, request);
  }

  Result<void> read_target_log(HealMessage type, const VarintWriter& request = {}) {
    if (auto drained = pipeline_.drain(); !drained) return drained;
    is_reading_log_ = true;
    const auto has_more = pipeline_.ask(type, request);
    is_reading_log_ = false;
    return has_more.map([&](bool more) { has_target_log_ = more; });
  }

  // Reads everything that the first round will read, and then restores the work list for that round.
  Result<void> read_first() {
    while (has_target_log_) {  // The target sends its log only once, so all of it is loaded first.
      if (auto loaded = load_slice(cursor_.block); !loaded) return loaded;
    }
    auto before = std::tuple(work_, cursor_, sweep_start_);
    const uint64_t end_block = journal_.changes().seal();
    ReadCheck check(tree_, journal_, damage_, channel_, progress_);
    do {
      auto read = load_slice(end_block).and_then([&] { return check.read_all(work_, !deferral_.is_on()); });
      if (!read) return read;
    } while (cursor_.block < end_block);
    std::tie(work_, cursor_, sweep_start_) = std::move(before);
    progress_.items_done = 0;
    checkpointed_ms_ = boottime_ms();
    return {};
  }

  Result<void> converge() {
    if (supports_repair_) logged_changes_left_ = kLoggedChangesSentMax;
    uint64_t previous_cost = UINT64_MAX;
    for (int freezes = 0; freezes < kFreezesMax;) {
      if (auto done = std::exchange(is_name_search_due_, false) ? compare_directories() : Result<void>(); !done)
        return done;
      const int64_t start_ms = boottime_ms();
      const uint64_t cost_before = pipeline_.cost();
      if (auto done = run_round(host_.settled_position()); !done) return done;
      const uint64_t cost = pipeline_.cost() - cost_before;
      const int64_t took_ms = boottime_ms() - start_ms;
      unit_cost_us_ = took_ms * 1'000 / static_cast<int64_t>(std::max(cost, kSmallRoundCost));
      if (cost <= kSmallRoundCost || took_ms <= kShortRoundMs || is_slowdown_exhausted_) {
        const auto finished = try_to_finish();
        if (!finished) return fail(finished.error());
        if (*finished) return {};
        ++freezes;
      } else if (cost > previous_cost / 4 * 3) {
        slow_writers_further();
      }
      previous_cost = cost;
    }
    return channel_.abort(
        "The heal cannot finish, because its final round keeps timing out. Check the replica's disk and network.");
  }

  Result<bool> try_to_finish() {
    if (!deferral_.is_worth_it()) deferral_.cancel(work_);
    // An extra round before the freeze leaves little of the mapped files to send, and brings them into the caches.
    auto done = add_mapped_files().and_then([&] { return run_round(host_.settled_position()); });
    if (!done) return fail(done.error());
    TimedFreeze freeze(host_, options_.freeze_ms);
    const std::optional<Position> position = freeze.position();
    if (!position) return channel_.abort("The heal was canceled.");
    done = add_mapped_files().and_then([&] { return run_round(std::nullopt); });
    if (done && freeze.holds()) done = damage_.skip_lost();
    if (!done) return fail(done.error());
    if (!freeze.holds()) {
      slow_writers_further();
      return false;
    }
    if (nameless_ > 0 && !std::exchange(has_searched_names_, true)) {
      spdlog::warn("heal_compares_all_directories inodes_without_name={}", nameless_);
      is_name_search_due_ = true;
      return false;
    }
    CHECK(!has_target_log_);  // The trees may differ in anything that either log lists.
    VarintWriter request;
    request.position(*position);
    if (!deferral_.files().empty()) {
      if (!host_.defer(deferral_.files())) return deferral_.cancel(work_), false;
      request.number(1);
    }
    const auto finished = pipeline_.ask(HealMessage::kFinish, request);
    if (!finished) return finished;
    if (!freeze.follow()) return channel_.abort("The replica took too long to confirm that the heal is complete.");
    return true;
  }

  // `since` is a position that the log has reached. It is empty if updates are frozen during this round.
  Result<void> run_round(const std::optional<Position>& since) {
    ++progress_.round;
    const uint64_t end_block = journal_.changes().seal();
    // A long log is processed in slices. A sweep waits for the last slice, because it covers the items of all slices.
    for (bool is_last = false; !is_last;) {
      // If the work that waits for the sweep leaves no space for the next slice, the sweep cannot wait any longer.
      if (work_.is_half_full()) sweep_start_ = kEndOfKeys;
      if (auto loaded = load_slice(end_block); !loaded) return loaded;
      is_last = !has_target_log_ && cursor_.block >= end_block;
      const InodeKey limit = is_last ? kEndOfKeys : sweep_start_;
      for (;;) {
        const auto finished = heal_listed(limit, since ? checkpointed_ms_ + options_.checkpoint_ms : INT64_MAX);
        if (!finished) return fail(finished.error());
        if (*finished) break;
        if (auto saved = checkpoint(is_last && progress_.is_full && sweep_start_ != kEndOfKeys ? since : std::nullopt);
            !saved)
          return saved;
      }
    }
    sweep_start_ = kEndOfKeys;
    const auto is_whole = retry_postponed().and_then([&] { return damage_.find_lost(); });
    if (!is_whole) return fail(is_whole.error());
    return *is_whole ? Result<void>() : compare_directories();
  }

  Result<void> compare_directories() {
    return maker_.describe_all_directories()
        .and_then([&] { return heal_listed(kEndOfKeys, INT64_MAX); })
        .and_then([&](bool) { return retry_postponed(); });
  }

  // The target postpones changes that do not fit on its disk, because the rest of the round may free space.
  Result<void> retry_postponed() {
    for (;;) {
      const auto has_more = pipeline_.ask(HealMessage::kRetry);
      if (!has_more) return fail(has_more.error());
      if (!*has_more) return {};
      if (const auto done = heal_listed(kEndOfKeys, INT64_MAX); !done) return fail(done.error());
    }
  }

  Result<void> load_slice(uint64_t end_block) {
    do {
      if (has_target_log_) {
        if (auto read = read_target_log(HealMessage::kReadLog); !read) return read;
      } else if (cursor_.block >= end_block) {
        break;
      } else if (const auto regions = journal_.changes().read(cursor_)) {
        if (auto added = add_own(*regions); !added) return added;
      } else {
        spdlog::warn("change_log_incomplete error={}", regions.error().code);
        compare_everything();
      }
    } while (!work_.is_half_full() || condense(end_block));
    return {};
  }

  Result<void> add_own(std::span<const Region> regions) {
    for (const Region& region : regions) {
      add(region);
      damage_.note_changed(region);
      if (logged_changes_left_ == 0 || !LoggedChanges::is_exact(region)) continue;
      --logged_changes_left_;
      if (auto sent = pipeline_.add_logged_change(region); !sent) return sent;
    }
    return {};
  }

  // After many random writes to a file, each slice would visit the same places again. Comparing the gaps between them
  // is cheaper, as long as those are smaller than the writes that the rest of the log may name.
  bool condense(uint64_t end_block) {
    const uint64_t blocks_left = end_block - std::min(end_block, cursor_.block);
    return work_.close_gaps(blocks_left * kBytesPerLogBlock / work_.size());
  }

  // Heals the listed inodes before `limit`, and the inodes that the target then asks for. Returns false if the deadline
  // has passed first.
  Result<bool> heal_listed(const InodeKey& limit, int64_t deadline_ms) {
    progress_.items_left = work_.count_inodes(tree_);
    for (;;) {
      const auto next = work_.take(tree_, limit);
      if (!next) return fail(next.error());
      const std::optional<InodeWork>& work = *next;
      if (const auto done = work ? maker_.describe(*work) : collect(); !done) return fail(done.error());
      if (work) {
        ++progress_.items_done;
        if (progress_.items_left > 0) --progress_.items_left;
        if (boottime_ms() >= deadline_ms) return false;
        continue;
      }
      progress_.items_left = work_.count_inodes(tree_);
      if (work_.first_key() >= limit) return true;
    }
  }

  // Collects the target's requests, until the work list has everything that the target still needs.
  Result<void> collect() {
    for (;;) {
      const auto has_more = maker_.settle().and_then([&] { return pipeline_.ask(HealMessage::kCollect); });
      if (!has_more) return fail(has_more.error());
      const auto nameless = maker_.resolve_nameless();
      if (!nameless) return fail(nameless.error());
      nameless_ = nameless->alive;
      if (!*has_more && nameless->gone == 0) return {};
    }
  }

  // Makes the target take a checkpoint. If `since` is set, the target also stores a bookmark.
  Result<void> checkpoint(const std::optional<Position>& since) {
    std::optional<Bookmark> bookmark;
    if (since) {
      sweep_start_ = std::min(std::max(work_.first_key(), sweep_start_), tree_.next_key());
      if (const auto done = heal_listed(sweep_start_, INT64_MAX); !done) return fail(done.error());
      bookmark = {sweep_start_, *since, host_.settled_position()};
    }
    const auto saved = pipeline_.ask(HealMessage::kCheckpoint, VarintWriter().bookmark(bookmark));
    checkpointed_ms_ = boottime_ms();
    return saved.map([](bool) {});
  }

  // Adds a region that the target has reported. After its log, the target reports only what it has left incomplete.
  void add_wanted(const Region& region) {
    if (has_target_log_) damage_.note_of_target(region);
    else damage_.note_changed(region);
    if (!is_reading_log_ || SourceDamage::is_mark(region)) deferral_.require(region);
    add(region);
  }

  void add(Region region) {
    if (region.limit == kEndOfKeys) {
      if (region.kind == Region::Kind::kWhole) sweep_start_ = std::min(sweep_start_, region.inode);
      if (sweep_start_ <= store::kRootKey) progress_.is_full = true;
      // A full heal defers nothing, because a bookmark says that all inodes before it are equal.
      if (progress_.is_full) deferral_.cancel(work_);
    }
    // Inodes that are created from now on will be in the log. A sweep that included them might never end.
    if (region.is_key_range()) region.limit = std::min(region.limit, tree_.next_key());
    work_.add(region);
  }

  Result<void> add_mapped_files() {
    return tree_.mapped_files().map([&](const std::set<InodeKey>& keys) {
      for (const InodeKey& key : keys) add({Region::Kind::kWhole, key, key_after(key)});
    });
  }

  void compare_everything() {
    cursor_ = {journal_.changes().seal()};
    sweep_from(store::kRootKey);
  }

  void sweep_from(const InodeKey& first) {
    progress_.is_full = true;
    add(Region::all_from(first));
    damage_.note_changed(Region::all_from(first));
  }

  // A delay far below the heal's own time for the same change would have no effect, and each step costs a round.
  void slow_writers_further() {
    is_slowdown_exhausted_ = slowdown_us_ == kSlowdownMaxUs;
    slowdown_us_ = std::clamp(std::max(2 * slowdown_us_, unit_cost_us_), kSlowdownMinUs, kSlowdownMaxUs);
    host_.slow_writers(slowdown_us_);
  }

  Tree& tree_;
  Journal& journal_;
  HealHost& host_;
  HealProgress& progress_;
  const HealOptions options_;
  const bool supports_repair_, announces_deferral_;
  HealChannel channel_;
  WorkList work_;
  Deferral deferral_;
  PatchPipeline pipeline_;
  SourceDamage damage_;
  PatchMaker maker_;

  ChangeLog::Cursor cursor_;           // The next block to read in the primary's change log.
  bool has_target_log_ = true;         // More of the target's log remains to be read.
  bool is_reading_log_ = false;        // The regions that the target reports now are log records, not requests.
  InodeKey sweep_start_ = kEndOfKeys;  // This round compares all inodes from this key on entirely.
  uint64_t nameless_ = 0;              // The number of inodes that have a name here, and none on the target.
  bool has_searched_names_ = false, is_name_search_due_ = false;
  uint64_t logged_changes_left_ = 0;  // How many more may be sent. It is 0 while the target must stay unchanged.
  int64_t unit_cost_us_ = 0;          // The time for one inode, entry or block in the last ordinary round.
  int64_t slowdown_us_ = 0;
  bool is_slowdown_exhausted_ = false;  // Even the longest delay has not made the rounds shrink.
  int64_t checkpointed_ms_ = boottime_ms();
};

}  // namespace

Explained<void> heal(Tree& tree, Journal& journal, Quarantine& quarantine, Link& link, HealHost& host,
                     HealProgress& progress, const HealOptions& options) {
  return HealRounds(tree, journal, quarantine, link, host, progress, options).run();
}

}  // namespace voldfs::replica
