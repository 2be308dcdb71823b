#include <gtest/gtest.h>

#include <atomic>
#include <cstring>
#include <functional>
#include <thread>
#include <utility>

#include "tests/lib/mount.h"
#include "tests/lib/step_points.h"

// Every operation of several steps, killed at each of them: the client, the brick that is asked, or both. What is seen
// then is the old tree or the new one, never anything else; and nothing is wrong on the bricks.
namespace voldfs::test {
namespace {

constexpr int kKillDeadlineMs = 60'000;

enum class Death { kClient, kBrickBefore, kBrickAfter, kBoth };

std::string to_string(Death death) {
  switch (death) {
    case Death::kClient: return "ClientDies";
    case Death::kBrickBefore: return "BrickDiesBefore";
    case Death::kBrickAfter: return "BrickDiesAfter";
    case Death::kBoth: return "BothDie";
  }
  return {};
}

using Point = std::tuple<size_t, Death>;

// Of a request for the tree lock: under which id.
Id tree_lock_of(const wire::Request& request) {
  wire::VolumeLockBody body{};
  if (request.header().op == static_cast<uint16_t>(wire::Op::kVolumeLock))
    std::memcpy(&body, request.body().data(), sizeof body);
  return body.acquire != 0 ? body.txn : Id{};
}

std::string point_name(const testing::TestParamInfo<Point>& info) {
  return operations_of_steps()[std::get<0>(info.param)].title + "_" + to_string(std::get<1>(info.param));
}

class KillPointsFaultSlow : public testing::TestWithParam<Point>, protected StepPoints {
 protected:
  explicit KillPointsFaultSlow(Replicas replicas = Replicas::kNone)
      : StepPoints({.bricks = 3,
                    .grace_ms = 200,
                    .down_timeout_ms = 60'000,
                    .replicas = replicas,
                    .election_timeout_ms = 1'000}) {}

  // The operation, with the death at its request number `at`. Bricks are killed by this thread, at a request of which
  // the victim's waits for the end. The tree lock is asked for until it is free: that counts as one request.
  Outcome run_victim(TreeMount& victim, TreeMount& witness, const std::function<int()>& run, int at) override {
    const Death death = std::get<1>(GetParam());
    std::atomic<int> requests = 0;
    std::atomic<uint16_t> asked = 0;  // the brick that gets request number `at`
    std::atomic<int> op = 0;
    std::atomic<bool> killed = false;
    Id tree_lock;
    victim.volume->components().rpc.before_request = [&](uint16_t ordinal,
                                                         const wire::Request& request) -> Result<void> {
      const Id lock = tree_lock_of(request);
      const bool is_again = !lock.is_none() && !std::exchange(tree_lock, lock).is_none();
      const int number = is_again ? requests.load() : requests++;
      if (number > at && (death == Death::kClient || death == Death::kBoth)) return fail(EIO);
      if (number != at || is_again) return {};
      if (death == Death::kBrickAfter)
        cluster_.brick(ordinal).faults().dial(static_cast<wire::Op>(request.header().op)).cut_after = 1;
      op = request.header().op;
      asked = ordinal;
      while (death == Death::kBrickBefore && !killed) std::this_thread::sleep_for(std::chrono::milliseconds(1));
      return {};
    };
    int result = 0;
    std::atomic<bool> ended = false;
    std::thread thread([&] { result = run(), ended = true; });
    if (death == Death::kBrickBefore || death == Death::kBrickAfter) {
      EXPECT_TRUE(wait_until(kKillDeadlineMs, [&] { return asked != 0 || ended; }));
      if (asked != 0 && death == Death::kBrickAfter) {
        auto& dial = cluster_.brick(asked).faults().dial(static_cast<wire::Op>(op.load()));
        EXPECT_TRUE(wait_until(kKillDeadlineMs, [&] { return dial.cut_after == 0; }));
      }
      if (asked != 0) {
        cluster_.kill(asked);
        cluster_.restart(asked);
      }
      killed = true;
    }
    thread.join();
    if (death == Death::kBoth && asked != 0) {
      cluster_.kill(asked);
      cluster_.restart(asked);
    }
    victim.volume->components().rpc.before_request = nullptr;
    // Nobody need wait for the end of a dead client's lease.
    if (!tree_lock.is_none())
      (void)witness.volume->components().rpc.call(
          cluster_.map().root_home, wire::Request(wire::Op::kVolumeLock, wire::VolumeLockBody{0, 0, tree_lock}), kRoot);
    return {result, requests};
  }

  void end_victim(TreeMount& victim, const Outcome&, const Tree&, const Tree&) override {
    die_after(*victim.volume, 0);
  }

  void check(TreeMount& witness, const Outcome& outcome, const Tree& before, const Tree& after) override {
    const Death death = std::get<1>(GetParam());
    const Tree found = witness.tree();
    const bool client_lives = death == Death::kBrickBefore || death == Death::kBrickAfter;
    if (client_lives) {
      EXPECT_EQ(outcome.result, 0);
    }
    if (client_lives || outcome.result == 0) {
      EXPECT_TRUE(matches(found, after)) << "not the new tree: " << text(found);
      return;
    }
    EXPECT_TRUE(is_old_or_new(found, before, after)) << "neither the old tree nor the new one: " << text(found);
  }
};

TEST_P(KillPointsFaultSlow, AtEachRequest_OldOrNew) { run_all(operations_of_steps()[std::get<0>(GetParam())]); }

INSTANTIATE_TEST_SUITE_P(Every, KillPointsFaultSlow,
                         testing::Combine(testing::Range<size_t>(0, operations_of_steps().size()),
                                          testing::Values(Death::kClient, Death::kBrickBefore, Death::kBrickAfter,
                                                          Death::kBoth)),
                         point_name);

// The same with a failover in place of the restart. That takes seconds, so one operation stands for each kind.
class FailoverPointsFaultSlow : public KillPointsFaultSlow {
 protected:
  FailoverPointsFaultSlow() : KillPointsFaultSlow(Replicas::kThree) {}
};

std::vector<Point> failover_points() {
  const std::pair<std::string, Death> chosen[] = {{"RenameReplaces", Death::kBrickAfter},
                                                  {"Exchange", Death::kBoth},
                                                  {"Link", Death::kBrickBefore},
                                                  {"Rmdir", Death::kBrickAfter},
                                                  {"RenameDirectoryToAnotherParent", Death::kBrickAfter}};
  std::vector<Point> points;
  for (size_t i = 0; i < operations_of_steps().size(); ++i)
    for (const auto& [title, death] : chosen)
      if (operations_of_steps()[i].title == title) points.emplace_back(i, death);
  return points;
}

TEST_P(FailoverPointsFaultSlow, AtEachRequest_OldOrNew) { run_all(operations_of_steps()[std::get<0>(GetParam())]); }

INSTANTIATE_TEST_SUITE_P(Some, FailoverPointsFaultSlow, testing::ValuesIn(failover_points()), point_name);

}  // namespace
}  // namespace voldfs::test
