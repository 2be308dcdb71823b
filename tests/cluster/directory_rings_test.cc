#include <gtest/gtest.h>
#include <linux/fs.h>

#include <cstring>
#include <functional>
#include <memory>
#include <mutex>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "tests/lib/check.h"
#include "tests/lib/steps.h"
#include "tests/lib/turned_clock.h"

// Two clients move directories into each other. The first one's lease on the tree lock ends before he is through, and
// the second one gets it: one of them is refused, for otherwise both directories would be gone, each in the other.
namespace voldfs::test {
namespace {

class DirectoryRings : public testing::Test {
 protected:
  struct Step {
    wire::Op op;
    std::function<void()> act;
  };
  struct Script {
    std::mutex mutex;
    std::vector<Step> steps;
    size_t done = 0;
    Id lock;  // the mount's
  };
  ~DirectoryRings() override { mount_.volume->components().rpc.before_request = nullptr; }

  // In this order, each right before the mount's next request of that kind; and its lock is lost by then.
  void when_late(std::vector<Step> steps) {
    script_->steps = std::move(steps);
    mount_.volume->components().rpc.before_request = [this, script = script_](
                                                         uint16_t, const wire::Request& request) -> Result<void> {
      const auto op = static_cast<wire::Op>(request.header().op);
      std::unique_lock guard(script->mutex);
      if (op == wire::Op::kVolumeLock) {
        wire::VolumeLockBody body;
        std::memcpy(&body, request.body().data(), sizeof body);
        script->lock = body.txn;
      }
      if (script->done == script->steps.size() || script->steps[script->done].op != op) return {};
      const Step step = script->steps[script->done++];
      const wire::VolumeLockBody lost{0, 0, script->lock};
      guard.unlock();
      EXPECT_EQ(code(other_.volume->components().rpc.call(1, wire::Request(wire::Op::kVolumeLock, lost), kRoot)), 0);
      step.act();
      return {};
    };
  }
  size_t steps_done() const { return script_->done; }

  static dht::NodePtr look(TreeMount& mount, const dht::NodePtr& dir, const std::string& name) {
    auto found = mount.volume->lookup(dir, name, kRoot);
    EXPECT_EQ(code(found), 0) << name;
    return found ? found->node : nullptr;
  }
  static int move(TreeMount& mount, const dht::NodePtr& from, const std::string& name, const dht::NodePtr& to,
                  const std::string& to_name, uint32_t flags = 0) {
    return code(mount.volume->rename(from, name, to, to_name, flags, kRoot));
  }
  // No name is marked any more. (A backup that has missed a change hears of it when it is asked.)
  void expect_nothing_left() {
    for (TreeMount* const mount : {&mount_, &other_}) mount->volume->components().finished_txns.tell_all();
    std::istringstream findings(check_bricks(cluster_));
    for (std::string finding; std::getline(findings, finding);)
      EXPECT_NE(finding.find("[backup]"), std::string::npos) << finding;
  }
  void expect_tree(const Tree& expected) {
    TreeMount third(cluster_);
    const Tree found = third.tree();
    EXPECT_TRUE(matches(found, expected)) << "found:\n" << text(found) << "expected:\n" << text(expected);
  }

  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const std::shared_ptr<Script> script_ = std::make_shared<Script>();
  // p and q, a directory in each.
  const std::string p_name_ = cluster_.name_at(1, mount_.root, "p"), q_name_ = cluster_.name_at(2, mount_.root, "q");
  const dht::NodePtr p_ = mount_.directory(mount_.root, p_name_), q_ = mount_.directory(mount_.root, q_name_);
  const std::string a_name_ = cluster_.name_at(1, p_, "a"), b_name_ = cluster_.name_at(3, q_, "b");
};

// What the exchange's second name leads to, and what the other client knows of it.
enum class Second {
  kAtHome,
  kRenamed,               // its name is a stub
  kRenamedBehindHisBack,  // and he knows the former one
  kAtHomeBehindHisBack,   // it was renamed, on its own brick
};

std::string to_string(Second second) {
  switch (second) {
    case Second::kAtHome: return "AtHome";
    case Second::kRenamed: return "Renamed";
    case Second::kRenamedBehindHisBack: return "RenamedBehindHisBack";
    case Second::kAtHomeBehindHisBack: return "AtHomeBehindHisBack";
  }
  return {};
}

class ExchangeRings : public DirectoryRings, public testing::WithParamInterface<Second> {
 protected:
  ExchangeRings() {
    a_ = mount_.directory(p_, a_name_);
    const Second second = GetParam();
    const bool is_at_home = second == Second::kAtHome || second == Second::kAtHomeBehindHisBack;
    const std::string first = cluster_.name_at(is_at_home ? 3 : 2, q_, "first");
    b_ = mount_.directory(q_, first);
    others_q_ = look(other_, other_.root, q_name_), others_b_ = look(other_, others_q_, first);
    others_a_ = look(other_, look(other_, other_.root, p_name_), a_name_);
    EXPECT_EQ(move(mount_, q_, first, q_, b_name_), 0);
    mount_.volume->components().finished_txns.tell_all();
    if (second == Second::kAtHome || second == Second::kRenamed) look(other_, others_q_, b_name_);
  }
  int exchange() { return move(mount_, p_, a_name_, q_, b_name_, RENAME_EXCHANGE); }

  dht::NodePtr a_, b_, others_q_, others_a_, others_b_;
};

TEST_P(ExchangeRings, ParentOfTheOldName_MovedBelowWhatIsToComeThere_OneIsRefused) {
  when_late({{wire::Op::kTxnCommit, [&] { EXPECT_EQ(move(other_, other_.root, p_name_, others_b_, "in"), 0); }}});
  EXPECT_EQ(exchange(), EINVAL);
  EXPECT_EQ(steps_done(), 1u);
  const std::string b = q_name_ + "/" + b_name_;
  expect_tree({{q_name_, q_->id()}, {b, b_->id()}, {b + "/in", p_->id()}, {b + "/in/" + a_name_, a_->id()}});
  expect_nothing_left();
}

TEST_P(ExchangeRings, ParentOfTheNewName_MovedBelowWhatIsToComeThere_OneIsRefused) {
  when_late({{wire::Op::kTxnCommit, [&] { EXPECT_EQ(move(other_, other_.root, q_name_, others_a_, "in"), 0); }}});
  EXPECT_EQ(exchange(), EINVAL);
  EXPECT_EQ(steps_done(), 1u);
  const std::string a = p_name_ + "/" + a_name_;
  expect_tree({{p_name_, p_->id()}, {a, a_->id()}, {a + "/in", q_->id()}, {a + "/in/" + b_name_, b_->id()}});
  expect_nothing_left();
}

// Between the two commits, and before either object has been moved.
TEST_P(ExchangeRings, ParentMovedBelowWhatHasComeThere_IsRefused) {
  when_late({{wire::Op::kTxnCommit, [] {}}, {wire::Op::kTxnCommit, [&] {
                                               EXPECT_EQ(move(other_, other_.root, p_name_, others_b_, "in"), EINVAL);
                                               EXPECT_EQ(move(other_, other_.root, q_name_, others_a_, "in"), EINVAL);
                                             }}});
  EXPECT_EQ(exchange(), 0);
  EXPECT_EQ(steps_done(), 2u);
  expect_tree({{p_name_, p_->id()},
               {q_name_, q_->id()},
               {p_name_ + "/" + a_name_, b_->id()},
               {q_name_ + "/" + b_name_, a_->id()}});
  expect_nothing_left();
}

TEST_P(ExchangeRings, SeenByOthersMeanwhile_IsOldOrNew) {
  const Tree before{{p_name_, p_->id()},
                    {q_name_, q_->id()},
                    {p_name_ + "/" + a_name_, a_->id()},
                    {q_name_ + "/" + b_name_, b_->id()}};
  Tree after = before;
  std::swap(after[p_name_ + "/" + a_name_], after[q_name_ + "/" + b_name_]);
  when_late({{wire::Op::kTxnCommit, [&] { expect_tree(before); }},
             {wire::Op::kTxnCommit, [&] { expect_tree(after); }},
             {wire::Op::kDirUpdate, [&] { expect_tree(after); }}});
  EXPECT_EQ(exchange(), 0);
  EXPECT_EQ(steps_done(), 3u);
  expect_tree(after);
  expect_nothing_left();
}

INSTANTIATE_TEST_SUITE_P(Second, ExchangeRings,
                         testing::Values(Second::kAtHome, Second::kRenamed, Second::kRenamedBehindHisBack,
                                         Second::kAtHomeBehindHisBack),
                         [](const testing::TestParamInfo<Second>& info) { return to_string(info.param); });

// Its host was asleep when the lock's lease ended, and no name was marked yet.
TEST_F(DirectoryRings, HostWakesUpBehindItsLock_OneIsRefused) {
  const dht::NodePtr others_p = look(other_, other_.root, p_name_);
  when_late({{wire::Op::kTxnMark, [&] {
                turn_clock_forward(10'000);
                EXPECT_EQ(move(other_, other_.root, q_name_, others_p, "in"), 0);
              }}});
  EXPECT_EQ(move(mount_, mount_.root, p_name_, q_, "in"), EINVAL);
  EXPECT_EQ(steps_done(), 1u);
  expect_tree({{p_name_, p_->id()}, {p_name_ + "/in", q_->id()}});
  expect_nothing_left();
}

// It is committed, and home has still to hear of it.
TEST_F(DirectoryRings, ParentMovedBelowADirectoryThatHasJustComeThere_IsRefused) {
  const dht::NodePtr b = mount_.directory(q_, b_name_);
  const dht::NodePtr others_b = look(other_, look(other_, other_.root, q_name_), b_name_);
  when_late({{wire::Op::kDirUpdate, [&] { EXPECT_EQ(move(other_, other_.root, p_name_, others_b, "in"), EINVAL); }}});
  EXPECT_EQ(move(mount_, q_, b_name_, p_, a_name_), 0);
  EXPECT_EQ(steps_done(), 1u);
  expect_tree({{p_name_, p_->id()}, {q_name_, q_->id()}, {p_name_ + "/" + a_name_, b->id()}});
  expect_nothing_left();
}

}  // namespace
}  // namespace voldfs::test
