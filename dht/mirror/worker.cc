#include "dht/mirror/worker.h"

#include <malloc.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <thread>

#include "brick/base/clock.h"
#include "dht/components.h"
#include "dht/mirror/round.h"

namespace voldfs::dht {
namespace {

using status::Mirror;

// With each thread waiting for one query, a round trip of 50 ms allows 2,500 queries a second.
constexpr size_t kWorkerThreads = 128;
constexpr std::chrono::milliseconds kSourcePoll{1'000};
constexpr int64_t kRetryFirstMs = 1'000, kRetryLastMs = 8'000, kRetryAfterWorkMaxMs = 300'000;
// After so many failures, a round gives way to a newer snapshot, in which the cause may have been removed, and a
// restore of the base gives way to a walk.
constexpr int kFailuresMax = 3;
constexpr int64_t kVerificationPeriodS = int64_t{30} * 86'400;
// A report costs the source a write to its list, so a running round does not send one at each checkpoint.
constexpr int64_t kProgressReportMs = 60'000, kIdleReportMs = status::kFollowerReportS * 1000 / 2;
constexpr size_t kStoredErrorMax = 1'000;

// The connections to the source. They are replaced after every error.
struct SourceConnection {
  SourceConnection(Source connected, ParallelLoops& loops, uint64_t bwlimit)
      : source(std::move(connected)), link(source.volume().components().rpc, loops, bwlimit) {}

  Source source;
  SourceLink link;
};

// Returns the source's newest snapshot up to `goal` of which the mirror has a copy, or null.
const Snapshot* newest_common(const SnapshotList& theirs, const SnapshotList& own, const Snapshot& goal) {
  for (auto each = theirs.snapshots.rbegin(); each != theirs.snapshots.rend(); ++each)
    if (each->number <= goal.number && find_by_id(own, each->id) != nullptr) return &*each;
  return nullptr;
}

// Only one thread may use an instance.
class MirrorWorker {
 public:
  explicit MirrorWorker(Volume& volume) : volume_(volume) {}

  void run() {
    while (!is_replaced_) {
      const int64_t started_ms = boottime_ms();
      const auto done =
          catch_up().and_then([this](bool is_idle) { return is_idle ? await_news() : Explained<void>(); });
      if (done || is_replaced_) continue;
      // A lasting failure that comes after much work would otherwise keep the link busy all the time.
      const bool is_lasting = std::exchange(is_about_goal_, false) && goal_failures_ >= kFailuresMax;
      const int64_t worked_ms = is_lasting ? std::min(boottime_ms() - started_ms, kRetryAfterWorkMaxMs) : 0;
      note_error(done.error());
      connection_.reset();
      std::this_thread::sleep_for(std::chrono::milliseconds(std::max(pause_ms_, worked_ms)));
      pause_ms_ = std::min(2 * pause_ms_, kRetryLastMs);
    }
  }

 private:
  // Edits the stored state, and returns the result.
  Explained<MirrorState> change_state(const std::function<void(Mirror&)>& edit) {
    return change_mirror_state(volume_, [&](MirrorState& state) -> Explained<void> {
      is_replaced_ = !state.mirror.held || state.writer != volume_.client_options().client;
      if (is_replaced_ || !state.mirror.held) return explain("Another process has taken over the mirror.");
      edit(*state.mirror.held);
      return {};
    });
  }

  Explained<MirrorState> store(const std::function<void(Mirror&)>& edit) {
    auto state = change_state(edit);
    if (!state || state->brick_errors.empty()) return state;
    return explain("All bricks of the mirror must be online. " + state->brick_errors);
  }

  void note_error(const std::string& error) {
    if (std::exchange(logged_error_, error) != error) spdlog::warn("mirror_failed reason=\"{}\"", error);
    // If either site cannot be told now, it is told after the next failure.
    static_cast<void>(change_state([&](Mirror& mirror) {
      if (mirror.error.empty()) mirror.error_since = std::time(nullptr);
      mirror.error = error.substr(0, kStoredErrorMax);
    }));
    // Before its first report, this process does not know which snapshots the source has to keep.
    if (reported_ms_ && connection_ && connection_->link.lost_brick() == 0)
      static_cast<void>(report(following_, error));
  }

  // Sends a report unless the source has had the same one lately.
  Explained<void> report(wire::FollowReport now, const std::string& error = {}) {
    const bool is_same = now.base == following_.base && now.goal == following_.goal && error == reported_error_;
    const int64_t interval_ms = now.bytes_left == following_.bytes_left ? kIdleReportMs : kProgressReportMs;
    if (!connection_ || (is_same && reported_ms_ && boottime_ms() < *reported_ms_ + interval_ms)) return {};
    return connection_->source.report(now, error).map([&] {
      following_ = now, reported_error_ = error, reported_ms_ = boottime_ms();
    });
  }

  Explained<void> keep_former_files() {
    const auto empty = is_empty(volume_);
    if (!empty) return explain(empty.error());
    if (const auto taken = *empty ? Snapshot() : take_snapshot(volume_, {.name = kFormerSnapshotName}); !taken)
      return explain("The files that the mirror had before cannot be kept in a snapshot. " + taken.error());
    return list_snapshots(volume_)
        .and_then([&](const MergedSnapshotList& found) {
          return store([&](Mirror& mirror) { mirror.first_snapshot = found.list.next; });
        })
        .map([](const MirrorState&) {});
  }

  Explained<void> connect(const Mirror& mirror) {
    const Secret key = unseal_key(*mirror.sealed_key, volume_.client_options().secret);
    auto source = Source::connect({mirror.servers, mirror.map_port, mirror.volume, key});
    if (!source) return explain(source.error());
    if (source->volume().map()->volume != mirror.source)
      return explain("Another volume has taken the place of " + source->name() +
                     ". Delete the mirror, and create it again with force.");
    connection_.emplace(std::move(*source), loops_, mirror.bwlimit);
    return {};
  }

  // Does the next piece of work. Returns true if nothing is left to do.
  Explained<bool> catch_up() {
    auto state = store([](Mirror&) {});
    if (!state) return explain(state.error());
    if (state->mirror->first_snapshot == 0) return keep_former_files().map([] { return false; });
    if (auto connected = connection_ ? Explained<void>() : connect(*state->mirror); !connected || !connection_)
      return connected.map([] { return false; });
    const Source& source = connection_->source;
    const auto theirs = source.list();
    if (!theirs) return explain(theirs.error());
    seen_next_ = theirs->next, seen_period_s_ = source.period_s();
    state = store([&](Mirror& mirror) { mirror.period_s = seen_period_s_; });
    if (!state) return explain(state.error());

    const auto store_edit = [this](const auto& edit) { return store(edit).map([](const MirrorState&) {}); };
    // If a report is lost, the next request to the source fails too.
    const auto on_progress = [this](uint64_t left) {
      static_cast<void>(report({following_.base, following_.goal, left}));
    };
    const MirrorSites sites{volume_, source, connection_->link, *theirs, *state, store_edit, on_progress};
    auto done = choose_and_run(sites);
    ::malloc_trim(0);
    return done;
  }

  Explained<bool> choose_and_run(const MirrorSites& sites) {
    const Mirror& mirror = *sites.state.mirror;
    const SnapshotList& own = sites.state.list;
    const Snapshot* const newest = newest_to_mirror(sites.theirs);
    if (newest == nullptr) return explain(sites.source.describe_no_snapshot());
    if (const Snapshot* const goal = goal_to_continue(sites, *newest))
      return follow(sites, *mirror.round, *goal, find_by_id(sites.theirs, mirror.round->base));

    const Snapshot* const base = mirror.needs_repair ? nullptr : newest_common(sites.theirs, own, *newest);
    // If the source has deleted its newest snapshots, the mirror keeps its newer files until there is another.
    const bool is_idle = base == newest && !mirror.round.has_value() && !mirror.snapshot.empty();
    if (is_idle) return idle(sites, *base);
    if (base != nullptr && (mirror.round.has_value() || mirror.snapshot_id != base->id)) return return_to(sites, *base);
    const status::MirrorRound round{.snapshot = newest->name,
                                    .goal = newest->id,
                                    .base = base != nullptr ? base->id : Id(),
                                    .phase = base != nullptr ? status::RoundPhase::kNames : status::RoundPhase::kWalk,
                                    .started = std::time(nullptr)};
    return follow(sites, round, *newest, base);
  }

  // Returns the goal of the interrupted round, if that round can and should be continued.
  const Snapshot* goal_to_continue(const MirrorSites& sites, const Snapshot& newest) const {
    const Mirror& mirror = *sites.state.mirror;
    const status::MirrorRound& round = *mirror.round;
    const Snapshot *goal = find_by_id(sites.theirs, round.goal), *base = find_by_id(sites.theirs, round.base);
    if (goal == nullptr || round.phase == status::RoundPhase::kNames) return nullptr;
    if (goal != &newest && goal->id == failed_goal_ && goal_failures_ >= kFailuresMax) return nullptr;
    if (mirror.needs_repair) return round.base.is_none() ? goal : nullptr;
    // The round may have been interrupted after it had taken its snapshot.
    if (find_by_id(sites.state.list, round.goal) != nullptr) return nullptr;
    const bool has_base = base != nullptr && base->number < goal->number && find_by_id(sites.state.list, base->id);
    return has_base || round.base.is_none() ? goal : nullptr;
  }

  Explained<bool> follow(const MirrorSites& sites, const status::MirrorRound& round, const Snapshot& goal,
                         const Snapshot* base) {
    // A repair has no base, but the source should still keep the last common snapshot.
    const Snapshot* const common = base != nullptr ? base : find_by_id(sites.theirs, sites.state.mirror->snapshot_id);
    const wire::FollowReport now{common != nullptr ? common->number : 0, goal.number, round.bytes_left};
    if (auto told = report(now, sites.state.mirror->error); !told) return explain(told.error());
    if (auto done = run_round(sites, round, goal, base); !done) {
      is_about_goal_ = done.error().is_about_goal;
      goal_failures_ = !is_about_goal_ ? 0 : std::exchange(failed_goal_, goal.id) == goal.id ? goal_failures_ + 1 : 1;
      return explain(done.error().message);
    }
    spdlog::info("mirror_synced snapshot={}", goal.name);
    note_success();
    // Rounds may follow each other without a pause, so a verification gets its turn here too.
    return report({goal.number}).and_then([&] { return verify_if_due(sites, goal); }).map([](bool) { return false; });
  }

  // Undoes an incomplete round, or the changes that the volume has had since it was last equal to the source.
  Explained<bool> return_to(const MirrorSites& sites, const Snapshot& base) {
    const Snapshot& own = *find_by_id(sites.state.list, base.id);
    const status::MirrorRound undo{.snapshot = base.name,
                                   .goal = base.id,
                                   .base = base.id,
                                   .phase = status::RoundPhase::kNames,
                                   .started = std::time(nullptr)};
    return report({base.number}, sites.state.mirror->error)
        .and_then([&] { return sites.store([&](Mirror& mirror) { mirror.round = undo; }); })
        .and_then([&] { return roll_back(own); })
        .and_then([&] {
          return sites.store([&](Mirror& mirror) {
            const Mirror before = mirror;
            note_common_snapshot(mirror, own, base);
            mirror.error = before.error, mirror.error_since = before.error_since;
          });
        })
        .map([] { return false; });
  }

  // A walk needs less memory and space than a restore, and does not mind files that are open.
  Explained<void> roll_back(const Snapshot& own) {
    constexpr int kCallsPerLook = 256;
    bool is_too_large = false;
    int calls = 0;
    auto done = roll_back_mirror(volume_, own, [&](const RestoreProgress&) {
      return ++calls % kCallsPerLook != 0 || !(is_too_large = has_too_much_memory());
    });
    const bool is_outage = !done && !WriteBarrier(volume_).sync();
    rollback_failures_ = done || is_outage ? 0 : rollback_failures_ + 1;
    if (!is_too_large && rollback_failures_ < kFailuresMax) return done;
    rollback_failures_ = 0;
    return store([](Mirror& mirror) { mirror.needs_repair = true; }).and_then([&](const MirrorState&) {
      return Explained<void>(
          explain("The mirror cannot return to snapshot " + own.name + ". The next round compares all files instead."));
    });
  }

  void note_success() {
    logged_error_.clear();
    pause_ms_ = kRetryFirstMs;
  }

  Explained<bool> idle(const MirrorSites& sites, const Snapshot& base) {
    const bool is_current = base.id == sites.state.mirror->snapshot_id;
    if (const auto& wanted = sites.state.mirror->verification;
        !is_current && wanted.has_value() && wanted->finished == 0)
      return explain("The source has deleted snapshot " + sites.state.mirror->snapshot +
                     ", so the mirror cannot be compared with it. Take a new snapshot at the source.");
    const auto has_verified =
        report({base.number}).and_then([&] { return is_current ? verify_if_due(sites, base) : false; });
    if (has_verified != false) return has_verified.map([](bool) { return false; });
    note_success();
    return sites.store([](Mirror& mirror) { mirror.error.clear(), mirror.error_since = 0; }).map([] { return true; });
  }

  // Returns true if a verification was due.
  Explained<bool> verify_if_due(const MirrorSites& sites, const Snapshot& current) {
    const int64_t now_s = std::time(nullptr);
    const auto state = store([&](Mirror& mirror) {
      const int64_t last_s = mirror.verification.has_value() ? mirror.verification->finished : mirror.created;
      if (last_s != 0 && now_s - last_s >= kVerificationPeriodS)
        mirror.verification = status::MirrorVerification{now_s};
    });
    if (!state) return explain(state.error());
    const auto& verification = state->mirror->verification;
    if (!verification.has_value() || verification->finished != 0) return false;
    return run_verification(sites, *verification, current).map([] { return true; });
  }

  // Returns when the source has changed its snapshots or its schedule, or when a report is due.
  Explained<void> await_news() const {
    for (const int64_t until_ms = boottime_ms() + kIdleReportMs; connection_ && boottime_ms() < until_ms;) {
      std::this_thread::sleep_for(kSourcePoll);
      const auto next = connection_->source.next_number();
      if (!next) return explain(next.error());
      if (*next != seen_next_ || connection_->source.period_s() != seen_period_s_) break;
    }
    return {};
  }

  Volume& volume_;
  ParallelLoops loops_{kWorkerThreads};
  std::optional<SourceConnection> connection_;
  bool is_replaced_ = false;
  int64_t pause_ms_ = kRetryFirstMs;
  // How many times in a row the round to failed_goal_ has failed because of that goal, and whether that was the cause
  // of the last error.
  Id failed_goal_;
  int goal_failures_ = 0;
  bool is_about_goal_ = false;
  int rollback_failures_ = 0;
  uint32_t seen_next_ = 0;
  int64_t seen_period_s_ = 0;
  // The last report that the source has received.
  wire::FollowReport following_;
  std::string reported_error_;
  std::optional<int64_t> reported_ms_;
  std::string logged_error_;
};

}  // namespace

Explained<void> run_mirror_worker(VolumeMap map, client::ClientOptions options) {
  options.connections_max = SourceLink::kWindow;
  return open_for_snapshots(std::move(map), std::move(options)).map([](const std::unique_ptr<Volume>& volume) {
    MirrorWorker(*volume).run();
  });
}

}  // namespace voldfs::dht
