// Taking a snapshot (docs/design/snapshots.md, "Taking one").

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

constexpr int64_t kTakePauseMinMs = 40, kTakePauseMaxMs = 4'000;
// Few, because a prepared brick gives no write grants, and another may refuse for as long as a scrub takes.
constexpr int kPrepareTriesMax = 3;
constexpr int64_t kCommitAgainMs = 30'000;  // outlasts a restart or a failover of the root's home

// Growing pauses, which are random so that two takers get out of each other's way. One thread.
class TakePauses {
 public:
  TakePauses(int64_t until_ms, std::stop_token stop) : until_ms_(until_ms), stop_(std::move(stop)) {}

  // False: do not try again.
  bool wait() {
    const int64_t left_ms = until_ms_ - boottime_ms();
    if (left_ms <= 0) return false;
    std::random_device random;
    const int64_t pause_ms = std::uniform_int_distribution(longest_ms_ / 2, longest_ms_)(random);
    longest_ms_ = std::min(2 * longest_ms_, kTakePauseMaxMs);
    Mutex<LockLevel::kLeaf> mutex;  // Only the interruptible sleep below requires it.
    MutexLock lock(mutex);
    return !std::condition_variable_any().wait_for(lock, stop_, std::chrono::milliseconds(std::min(pause_ms, left_ms)),
                                                   [this] { return stop_.stop_requested(); });
  }

 private:
  const int64_t until_ms_;
  const std::stop_token stop_;
  int64_t longest_ms_ = kTakePauseMinMs;
};

struct Setback {
  std::string why{};
  bool may_pass = false;  // another attempt may succeed
};

template <class T>
using Attempted = tl::expected<T, Setback>;

tl::unexpected<Setback> not_now(std::string why) { return tl::unexpected(Setback{std::move(why), true}); }
tl::unexpected<Setback> not_at_all(std::string why) { return tl::unexpected(Setback{std::move(why), false}); }

bool has_failed_with(const Answer& answer, int code) { return !answer.status && answer.status.error().code == code; }

bool is_answer_lost(const Answer& answer) {
  return !answer.status && (!ControlCalls::has_replied(answer) || !answer.status.error().is_errno());
}

std::string full_name_at(const NewSnapshot& wanted, int64_t time_s) {
  return wanted.has_timestamp ? wanted.name + snapshot_timestamp(time_s) : wanted.name;
}

// One pass through the steps, on the bricks that the map has at its start. One thread.
class SnapshotAttempt {
 public:
  SnapshotAttempt(Volume& volume, const NewSnapshot& wanted, int64_t until_ms)
      : volume_(volume), wanted_(wanted), until_ms_(until_ms) {}

  Attempted<Snapshot> run() {
    const auto done = prepare().and_then([this] { return cut(); }).and_then([this] { return commit(); });
    if (!done) give_up();
    if (may_have_opened_) static_cast<void>(spread_snapshot_list(volume_));  // the home's agent does it too
    return done.map([this] { return snapshot_; });
  }

 private:
  using Step = wire::SnapshotStep;

  wire::SnapshotControlBody body(Step step) const { return {step, snapshot_.number, snapshot_.id}; }

  Attempted<void> check(const Answer& answer) const {
    if (answer.status) return {};
    return tl::unexpected(Setback{calls_.why(answer), is_answer_lost(answer) || has_failed_with(answer, EAGAIN)});
  }

  // Returns the worst.
  Attempted<void> check(const std::vector<Answer>& answers) const {
    Attempted<void> worst;
    for (const Answer& answer : answers)
      if (!answer.status && (worst || worst.error().may_pass)) worst = check(answer);
    return worst;
  }

  // A brick that has joined since the start has not held, and may have changes that belong into the snapshot.
  Attempted<void> check_with_map(const std::vector<Answer>& answers) const {
    if (auto all = check(answers); !all) return all;
    if (calls_.follow_maps(answers) && calls_.bricks() == bricks_ && calls_.home() == home_) return {};
    return not_now("The volume's bricks are being changed.");
  }

  // Two takers may each have prepared some bricks. The one that has the home waits for the rest, and the other yields.
  std::vector<Answer> ask_to_prepare() const {
    TakePauses pauses(until_ms_, wanted_.stop);
    const auto is_worth_waiting = [this](const Answer& answer) {
      return answer.status || (answer.ordinal != home_ && has_failed_with(answer, EAGAIN));
    };
    for (int tries = 1;; ++tries) {
      std::vector<Answer> answers = calls_.step(bricks_, body(Step::kPrepare));
      if (check(answers) || !std::ranges::all_of(answers, is_worth_waiting)) return answers;
      if (tries == kPrepareTriesMax || !pauses.wait()) return answers;
    }
  }

  Attempted<void> prepare() {
    const std::vector<Answer> answers = ask_to_prepare();
    if (auto all = check_with_map(answers); !all) return all;
    for (const Answer& answer : answers) {
      const auto lowest = answer.reply.body<wire::SnapshotNumber>();
      if (!lowest) return not_at_all(fmt::format("Brick {} has named no number for the snapshot.", answer.ordinal));
      snapshot_.number = std::max(snapshot_.number, lowest->number);
    }
    const FoundSnapshots found = calls_.merged(answers);
    if (!found.unanswered.empty()) return not_at_all(joined(found.unanswered, " "));
    if (const auto allowed = check_new_snapshot(found.list, wanted_); !allowed) return not_at_all(allowed.error());
    // To decide this number deletes every lower one that the home does not know of.
    if (auto told = check(calls_.pass_on(found.list, answers)); !told) return told;

    snapshot_.created_s = std::time(nullptr);
    snapshot_.name = full_name_at(wanted_, snapshot_.created_s);
    if (found.list.find(snapshot_.name) != nullptr) return not_now("Snapshot " + snapshot_.name + " already exists.");
    return {};
  }

  // Users wait from kHold to kOpen, so nothing else is asked in between.
  Attempted<void> cut() {
    const std::vector<Answer> holds = calls_.step(bricks_, body(Step::kHold));
    if (auto all = check(holds); !all) return all;
    std::vector<std::byte> committed;
    for (const Answer& hold : holds) committed.insert(committed.end(), hold.reply.data.begin(), hold.reply.data.end());
    if (committed.size() > wire::kDataMax) return not_now("Too many renames are under way.");
    may_have_opened_ = true;
    if (auto all = check(calls_.step(bricks_, body(Step::kOpen), committed)); !all) return all;
    return check_with_map(calls_.step(bricks_, body(Step::kSync)));
  }

  Attempted<void> commit() const {
    const std::string entry = SnapshotList{.next = snapshot_.number + 1, .snapshots = {snapshot_}}.to_json();
    TakePauses pauses(boottime_ms() + kCommitAgainMs, wanted_.stop);
    for (;;) {
      const Answer answer = calls_.step_at(home_, body(Step::kCommit), std::as_bytes(std::span(entry)));
      if (wanted_.has_timestamp && has_failed_with(answer, EEXIST)) return not_now(calls_.why(answer));
      if (!is_answer_lost(answer) && !has_failed_with(answer, EIO)) return check(answer);
      if (!pauses.wait()) {
        return not_at_all(fmt::format("{} It is unknown whether snapshot {} was taken: list the snapshots later.",
                                      calls_.why(answer), snapshot_.name));
      }
    }
  }

  // Both may fail. Then the bricks end the attempt by themselves, and the home's agent aborts it.
  void give_up() const {
    calls_.step(bricks_, body(Step::kCancel));
    if (may_have_opened_) calls_.step_at(home_, body(Step::kAbort));
  }

  Volume& volume_;
  const NewSnapshot& wanted_;
  const int64_t until_ms_;
  const ControlCalls calls_{volume_};
  const std::vector<SubvolumeId> bricks_ = calls_.bricks();
  const SubvolumeId home_ = calls_.home();
  // Its id also names the attempt.
  Snapshot snapshot_{.id = Id::random(), .is_scheduled = wanted_.is_scheduled, .last_ordinal = bricks_.back()};
  bool may_have_opened_ = false;
};

}  // namespace

Explained<void> check_new_snapshot(const SnapshotList& list, const NewSnapshot& wanted) {
  for (const std::string& name : {wanted.name, full_name_at(wanted, 0)})
    if (auto valid = check_snapshot_name(name); !valid) return valid;
  // A name with a timestamp is free a second later.
  if (!wanted.has_timestamp && list.find(wanted.name) != nullptr)
    return explain("Snapshot " + wanted.name + " already exists.");
  if (!list.has_place_for(wanted.name))
    return explain(fmt::format("A volume can have at most {} snapshots: delete one first.", kSnapshotsMax));
  return {};
}

Explained<Snapshot> take_snapshot(Volume& volume, const NewSnapshot& wanted) {
  const int64_t until_ms = boottime_ms() + wanted.patience_ms;
  TakePauses pauses(until_ms, wanted.stop);
  for (;;) {
    const auto found = list_snapshots(volume);
    if (!found) return explain(found.error());
    if (const auto allowed = check_new_snapshot(found->list, wanted); !allowed) return explain(allowed.error());
    if (!found->unanswered.empty()) return explain("A snapshot needs every brick. " + joined(found->unanswered, " "));
    auto taken = SnapshotAttempt(volume, wanted, until_ms).run();
    if (taken) return std::move(*taken);
    if (!taken.error().may_pass || !pauses.wait()) return explain(taken.error().why);
  }
}

}  // namespace voldfs::dht
