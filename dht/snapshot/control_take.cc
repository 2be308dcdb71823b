// Implements the protocol that takes a snapshot on all bricks (docs/design/snapshots.md, "Taking one").

#include <algorithm>
#include <condition_variable>
#include <ctime>
#include <random>

#include "brick/base/clock.h"
#include "brick/base/config/snapshot_schedule.h"
#include "brick/base/mutex.h"
#include "brick/base/text/user_text.h"
#include "dht/snapshot/control.h"
#include "dht/snapshot/control_calls.h"

namespace voldfs::dht {
namespace {

constexpr int64_t kTakeBackoffMinMs = 40, kTakeBackoffMaxMs = 4'000;
// The number of tries is small, because a prepared brick issues no write grants, and another brick may refuse for as
// long as a scrub takes.
constexpr int kPrepareTriesMax = 3;
// This timeout is long enough for a restart or a failover of the root's home.
constexpr int64_t kCommitRetryTimeoutMs = 30'000;

// Exponential backoff up to a deadline. The pauses are random, so that two processes that take snapshots at the same
// time do not keep colliding. Only one thread may use an instance.
class RandomizedBackoff {
 public:
  RandomizedBackoff(int64_t deadline_ms, std::stop_token stop) : deadline_ms_(deadline_ms), stop_(std::move(stop)) {}

  // Sleeps before the next try. Returns false if the deadline had already passed, or if a stop is requested.
  bool wait() {
    const int64_t left_ms = deadline_ms_ - boottime_ms();
    if (left_ms <= 0) return false;
    std::random_device random;
    const int64_t pause_ms = std::uniform_int_distribution(longest_ms_ / 2, longest_ms_)(random);
    longest_ms_ = std::min(2 * longest_ms_, kTakeBackoffMaxMs);
    Mutex<LockLevel::kLeaf> mutex;  // Only the interruptible sleep below requires it.
    MutexLock lock(mutex);
    return !std::condition_variable_any().wait_for(lock, stop_, std::chrono::milliseconds(std::min(pause_ms, left_ms)),
                                                   [this] { return stop_.stop_requested(); });
  }

 private:
  const int64_t deadline_ms_;
  const std::stop_token stop_;
  int64_t longest_ms_ = kTakeBackoffMinMs;
};

struct AttemptError {
  std::string message{};
  // True if another attempt may succeed.
  bool is_retryable = false;
};

template <class T>
using AttemptResult = tl::expected<T, AttemptError>;

tl::unexpected<AttemptError> retryable_error(std::string message) {
  return tl::unexpected(AttemptError{std::move(message), true});
}
tl::unexpected<AttemptError> permanent_error(std::string message) {
  return tl::unexpected(AttemptError{std::move(message), false});
}

bool has_failed_with(const Answer& answer, int code) { return !answer.status && answer.status.error().code == code; }

bool is_answer_lost(const Answer& answer) {
  return !answer.status && (!ControlCalls::has_replied(answer) || !answer.status.error().is_errno());
}

std::string full_name_at(const NewSnapshot& wanted, int64_t time_s) {
  return wanted.has_timestamp ? wanted.name + snapshot_timestamp(time_s) : wanted.name;
}

// Makes one attempt to take a snapshot, on the bricks that are in the volume map when the attempt starts. Only one
// thread may use an instance.
class SnapshotAttempt {
 public:
  SnapshotAttempt(Volume& volume, const NewSnapshot& wanted, int64_t deadline_ms)
      : volume_(volume), wanted_(wanted), deadline_ms_(deadline_ms) {}

  AttemptResult<Snapshot> run() {
    const auto done = prepare().and_then([this] { return open_layers(); }).and_then([this] { return commit(); });
    if (!done) cancel();
    // An error does not matter here, because the SnapshotAgent also synchronizes the lists.
    if (may_have_opened_) static_cast<void>(sync_snapshot_list(volume_));
    return done.map([this] { return snapshot_; });
  }

 private:
  using Step = wire::SnapshotStep;

  wire::SnapshotControlBody body(Step step) const { return {step, snapshot_.number, attempt_}; }

  AttemptResult<void> check(const Answer& answer) const {
    if (answer.status) return {};
    return tl::unexpected(
        AttemptError{calls_.describe_error(answer), is_answer_lost(answer) || has_failed_with(answer, EAGAIN)});
  }

  // Returns the most serious error among the answers. A permanent error takes precedence over a retryable one.
  AttemptResult<void> check(const std::vector<Answer>& answers) const {
    AttemptResult<void> worst;
    for (const Answer& answer : answers)
      if (!answer.status && (worst || worst.error().is_retryable)) worst = check(answer);
    return worst;
  }

  // Also fails if the set of bricks has changed. A brick that has joined since the start has not paused its changes,
  // and may have some that belong in the snapshot.
  AttemptResult<void> check_with_map(const std::vector<Answer>& answers) const {
    if (auto all = check(answers); !all) return all;
    if (calls_.refresh_map(answers) && calls_.bricks() == bricks_ && calls_.root_home() == root_home_) return {};
    return retryable_error("The bricks of the volume are being changed. Try again later.");
  }

  // Two processes may each have prepared some of the bricks. The one that has prepared the root's home waits for the
  // remaining bricks, and the other one gives up its attempt.
  std::vector<Answer> ask_to_prepare() const {
    RandomizedBackoff backoff(deadline_ms_, wanted_.stop);
    const auto is_worth_waiting = [this](const Answer& answer) {
      return answer.status || (answer.ordinal != root_home_ && has_failed_with(answer, EAGAIN));
    };
    for (int tries = 1;; ++tries) {
      std::vector<Answer> answers = calls_.send_step(bricks_, body(Step::kPrepare));
      if (check(answers) || !std::ranges::all_of(answers, is_worth_waiting)) return answers;
      if (tries == kPrepareTriesMax || !backoff.wait()) return answers;
    }
  }

  AttemptResult<void> prepare() {
    const std::vector<Answer> answers = ask_to_prepare();
    if (auto all = check_with_map(answers); !all) return all;
    for (const Answer& answer : answers) {
      const auto lowest = answer.reply.body<wire::SnapshotNumber>();
      if (!lowest)
        return permanent_error(
            fmt::format("Brick {} sent an invalid reply without a snapshot number.", answer.ordinal));
      snapshot_.number = std::max(snapshot_.number, lowest->number);
    }
    const MergedSnapshotList found = calls_.merge_lists(answers);
    if (!found.brick_errors.empty()) return permanent_error(joined(found.brick_errors, " "));
    if (const auto allowed = check_new_snapshot(found.list, wanted_); !allowed) return permanent_error(allowed.error());
    // Bring all lists up to date first. Committing this number marks every lower number as deleted unless the root's
    // home has it in its list.
    if (auto pushed = check(calls_.push_list(found.list, answers)); !pushed) return pushed;

    snapshot_.created_s = std::time(nullptr);
    snapshot_.name = full_name_at(wanted_, snapshot_.created_s);
    if (found.list.find(snapshot_.name) != nullptr)
      return retryable_error("Snapshot " + snapshot_.name + " already exists.");
    return {};
  }

  // Pauses the changes on all bricks, and then has each brick start a new layer, which is the folder in which it saves
  // old data for this snapshot. Users are blocked from kHold to kOpen, so no other request is sent in between.
  AttemptResult<void> open_layers() {
    const std::vector<Answer> holds = calls_.send_step(bricks_, body(Step::kHold));
    if (auto all = check(holds); !all) return all;
    std::vector<std::byte> committed;
    for (const Answer& hold : holds) committed.insert(committed.end(), hold.reply.data.begin(), hold.reply.data.end());
    if (committed.size() > wire::kDataMax) return retryable_error("Too many renames are in progress. Try again later.");
    may_have_opened_ = true;
    if (auto all = check(calls_.send_step(bricks_, body(Step::kOpen), committed)); !all) return all;
    return check_with_map(calls_.send_step(bricks_, body(Step::kSync)));
  }

  AttemptResult<void> commit() const {
    const std::string entry = SnapshotList{.next = snapshot_.number + 1, .snapshots = {snapshot_}}.to_json();
    RandomizedBackoff backoff(boottime_ms() + kCommitRetryTimeoutMs, wanted_.stop);
    for (;;) {
      const Answer answer = calls_.send_step_to(root_home_, body(Step::kCommit), std::as_bytes(std::span(entry)));
      if (wanted_.has_timestamp && has_failed_with(answer, EEXIST))
        return retryable_error(calls_.describe_error(answer));
      if (!is_answer_lost(answer) && !has_failed_with(answer, EIO)) return check(answer);
      if (!backoff.wait()) {
        return permanent_error(
            fmt::format("{} It is unknown whether snapshot {} was taken. Check later with `voldctl snapshot list`.",
                        calls_.describe_error(answer), snapshot_.name));
      }
    }
  }

  // Both requests may fail. The bricks then time out by themselves, and the SnapshotAgent aborts the attempt.
  void cancel() const {
    calls_.send_step(bricks_, body(Step::kCancel));
    if (may_have_opened_) calls_.send_step_to(root_home_, body(Step::kAbort));
  }

  Volume& volume_;
  const NewSnapshot& wanted_;
  const int64_t deadline_ms_;
  const ControlCalls calls_{volume_};
  const std::vector<SubvolumeId> bricks_ = calls_.bricks();
  const SubvolumeId root_home_ = calls_.root_home();
  const Id attempt_ = Id::random();
  Snapshot snapshot_{.id = wanted_.id.is_none() ? attempt_ : wanted_.id,
                     .is_scheduled = wanted_.is_scheduled,
                     .last_ordinal = bricks_.back()};
  bool may_have_opened_ = false;
};

}  // namespace

Explained<void> check_new_snapshot(const SnapshotList& list, const NewSnapshot& wanted) {
  for (const std::string& name : {wanted.name, full_name_at(wanted, 0)})
    if (auto valid = check_snapshot_name(name); !valid) return valid;
  // A name with a timestamp is not checked, because a retry one second later produces a different name.
  if (!wanted.has_timestamp && list.find(wanted.name) != nullptr)
    return explain("Snapshot " + wanted.name + " already exists.");
  if (!list.has_place_for(wanted.name))
    return explain(fmt::format("A volume can have at most {} snapshots. Delete one first.", kSnapshotsMax));
  return {};
}

Explained<Snapshot> take_snapshot(Volume& volume, const NewSnapshot& wanted) {
  const int64_t deadline_ms = boottime_ms() + wanted.retry_timeout_ms;
  RandomizedBackoff backoff(deadline_ms, wanted.stop);
  for (;;) {
    const auto found = list_snapshots(volume);
    if (!found) return explain(found.error());
    if (const auto allowed = check_new_snapshot(found->list, wanted); !allowed) return explain(allowed.error());
    if (!found->brick_errors.empty())
      return explain("All bricks must be online to take a snapshot. " + joined(found->brick_errors, " "));
    auto taken = SnapshotAttempt(volume, wanted, deadline_ms).run();
    if (taken) return std::move(*taken);
    if (!taken.error().is_retryable || !backoff.wait()) return explain(taken.error().message);
  }
}

}  // namespace voldfs::dht
