#include <gmock/gmock.h>

#include <algorithm>
#include <csignal>
#include <random>
#include <set>

#include "tests/mount/managed/mgmt_changes.h"

// kill -9 of a daemon, or of voldctl, at every step of every changing command. The steps are those that the daemons say
// they have come by (mgmt/util/fault_point.h). Whatever is cut off: the command has happened on all nodes or on none, giving
// it again is safe, and all nodes come to the same. VOLDFS_STEPS=all: every step; K/N: the Kth of N parts of them, of
// which none may be missed either; a number: as many, chosen by VOLDFS_SEED.

namespace voldfs {
namespace {

using namespace test;

using Step = std::pair<size_t, std::string>;  // of which node

constexpr int kTries = 4;      // to have a daemon come by a step again
constexpr int kElections = 8;  // for one of them to lead, or not to
// What comes now and then, whatever is done.
const std::set<std::string> kByChance = {"log.snapshot",   "log.snapshotted", "log.truncate", "log.vote",
                                         "recover.looked", "join.waiting",    "renew.asked"};

struct Change {
  const char* name;
  std::vector<Line> before;
  Line command, undo;
};

void PrintTo(const Change& change, std::ostream* out) { *out << change.name; }

const Change kFew[] = {
    {"Create", {}, kCreate, kDelete},
    {"Set", {kCreate}, {"volume", "set", "vol", "user.x", "1"}, {"volume", "reset", "vol"}},
};
const Change kAll[] = {
    {"Create", {}, kCreate, kDelete},
    {"Start", {kCreate}, kStart, kStop},
    {"Stop", {kCreate, kStart}, kStop, kStart},
    {"Delete", {kCreate}, kDelete, kCreate},
    {"Set", {kCreate}, {"volume", "set", "vol", "user.x", "1"}, {"volume", "reset", "vol"}},
    {"Reset",
     {kCreate, {"volume", "set", "vol", "user.x", "1"}},
     {"volume", "reset", "vol"},
     {"volume", "set", "vol", "user.x", "1"}},
    {"RenameVolume", {kCreate}, {"volume", "rename", "vol", "data"}, {"volume", "rename", "data", "vol"}},
    {"RenamePeer", {kCreate}, {"peer", "rename", "HOST2", "third"}, {"peer", "rename", "third", "HOST2"}},
    {"SetRole", {}, {"peer", "set-role", "HOST2", "standby"}, {"peer", "set-role", "HOST2", "voter"}},
    {"SetAddress",
     {kCreate},
     {"peer", "set-address", "HOST2", "127.0.1.4"},
     {"peer", "set-address", "HOST2", "127.0.0.4"}},
    {"Probe", {}, {"peer", "probe", "PEER3"}, {"peer", "detach", "HOST3"}},
    {"ProbeByToken", {}, {"peer", "probe", "PEER3", "--token=" + kTheirSecret}, {"peer", "detach", "HOST3"}},
    {"Replace",
     {kCreate},
     {"peer", "probe", "PEER3", "--replace=127.0.0.4"},
     {"peer", "probe", "PEER2", "--replace=127.0.0.4"}},
    {"Detach", {{"peer", "probe", "PEER3"}}, {"peer", "detach", "HOST3"}, {"peer", "probe", "PEER3"}},
    {"Webhook", {}, {"webhook", "add", "http://127.0.0.1:1/"}, {"webhook", "remove", "http://127.0.0.1:1/"}},
    {"WebhookRemove",
     {{"webhook", "add", "http://127.0.0.1:1/"}},
     {"webhook", "remove", "http://127.0.0.1:1/"},
     {"webhook", "add", "http://127.0.0.1:1/"}},
    {"Restore",
     {kCreate, {"backup", "FILE"}, {"volume", "set", "vol", "user.x", "1"}},
     {"restore", "FILE"},
     {"volume", "set", "vol", "user.x", "1"}},
    {"RestoreDeleted",
     {kCreate, kStart, {"backup", "FILE", "--from-bricks", "DIR0"}, kStop, kDelete},
     {"restore", "FILE"},
     kDelete},
};

class MgmtSteps : public MgmtChanges {
 protected:
  MgmtSteps() {
    const char* given = ::getenv("VOLDFS_SEED");
    seed_ = given ? static_cast<uint32_t>(std::stoul(given)) : std::random_device{}();
  }

  static bool is_by_token(const Change& change) { return change.command.back().starts_with("--token="); }
  void renew_stranger(const Change& change) {
    if (is_by_token(change)) make_stranger(nodes_[3]);
  }
  void undo(const Change& change) {
    ASSERT_NO_FATAL_FAILURE(must(change.undo));
    if (change.command == kStart) {  // the first start alone makes bricks: it is to be the first again
      ASSERT_NO_FATAL_FAILURE(must(kDelete));
      for (size_t i = 0; i < 3; ++i) {
        const std::string brick = nodes_[i].brick("b" + std::to_string(i));
        ASSERT_TRUE(eventually([&] { return brick_pid(brick) == 0; }));
        fs::remove_all(brick);
      }
      ASSERT_NO_FATAL_FAILURE(must(kCreate));
    }
    ASSERT_NO_FATAL_FAILURE(renew_stranger(change));
  }

  std::set<std::string> take_seen(const Node& node) {
    std::set<std::string> names;
    for (const auto& file : fs::directory_iterator(faults(node) + "/seen")) names.insert(file.path().filename());
    for (const std::string& name : names) fs::remove(faults(node) + "/seen/" + name);
    return names;
  }

  // Which steps there are, on which node: of the command given to each of them.
  std::vector<Step> learn_steps(const Change& change) {
    std::set<Step> steps;
    for (size_t through = 0; through < 3; ++through) {
      prepare(change.command);
      if (nodes_[through].pid == 0) continue;
      settled();
      for (const Node& node : nodes_) take_seen(node);
      const Output done = ctl(nodes_[through], filled(change.command));
      EXPECT_TRUE(happened(done)) << done;
      settled();
      for (size_t i = 0; i < nodes_.size(); ++i) {
        for (const std::string& name : take_seen(nodes_[i])) steps.emplace(i, name);
      }
      undo(change);
    }
    // Where the secret stays, this file is written by the start of a daemon alone.
    if (!is_by_token(change))
      std::erase_if(steps, [](const Step& step) { return step.second.starts_with("file.authority.pem"); });
    return {steps.begin(), steps.end()};
  }

  // Some steps are the leader's alone, and others those of all but it: the victim changes sides. Whoever leads stands
  // still until another does. All this has steps too, at which the victim may end.
  void change_sides(Node& victim) {
    const std::string members = state_of(nodes_[0]).dump();
    const auto leader = [&](const Node* frozen) {
      const auto found = std::ranges::find_if(nodes_, [&](const Node& node) {
        return &node != frozen && members.find('"' + node.address + '"') != std::string::npos && leads(node);
      });
      return found == nodes_.end() ? nullptr : &*found;
    };
    const bool led = leads(victim);
    for (int i = 0; i < kElections && !ended(victim) && leads(victim) == led; ++i) {
      Node* old = nullptr;
      ASSERT_TRUE(eventually([&] { return ended(victim) || (old = leader(nullptr)) != nullptr; }));
      if (!old) return;
      ::kill(old->pid, SIGSTOP);
      EXPECT_TRUE(eventually([&] { return ended(victim) || leader(old) != nullptr; }));
      ::kill(old->pid, SIGCONT);
      EXPECT_TRUE(eventually([&] { return ended(victim) || !leads(*old); }));
    }
  }

  static std::string wanted_steps(size_t few) {
    const char* given = ::getenv("VOLDFS_STEPS");
    return given ? given : std::to_string(few);
  }
  // Brings them into an order; how many of them are to be tried.
  size_t choose(std::vector<Step>& steps, size_t few) const {
    std::mt19937 random(seed_);
    std::shuffle(steps.begin(), steps.end(), random);
    const std::string given = wanted_steps(few);
    if (const size_t slash = given.find('/'); slash != std::string::npos) {
      // By their names, for not every run comes by the same.
      const size_t part = std::stoul(given), parts = std::stoul(given.substr(slash + 1));
      std::erase_if(steps, [&](const auto& step) {
        return std::hash<std::string>()(step.second + std::to_string(step.first)) % parts != part % parts;
      });
      return steps.size();
    }
    return given == "all" ? steps.size() : std::min<size_t>(std::stoul(given), steps.size());
  }

  // `missed`: those at which no daemon could be killed.
  static void expect_tried(const char* change, size_t count, std::vector<std::string> missed) {
    std::cerr << change << ": " << count - missed.size() << " of " << count << " steps\n";
    if (wanted_steps(count).find_first_not_of("0123456789") == std::string::npos) {
      EXPECT_LE(missed.size(), count / 2) << testing::PrintToString(missed);
      return;
    }
    std::erase_if(missed, [](const std::string& step) { return kByChance.contains(step.substr(step.find(' ') + 1)); });
    EXPECT_THAT(missed, testing::IsEmpty());
  }

  void try_step(const Change& change, const Json& undone, const Step& step, bool& killed);
  void run_steps(const Change& change, size_t few);
  uint32_t seed_ = 0;
};

// The command is given, and the node's daemon killed where it comes by the step; if it does, or was `killed` just
// before.
void MgmtSteps::try_step(const Change& change, const Json& undone, const Step& step, bool& killed) {
  Node& victim = nodes_[step.first];
  ASSERT_NO_FATAL_FAILURE(prepare(change.command));
  if (!killed) arm(victim, step.second);
  // Through the victim itself, if it is a member, so that also what the asking node does is cut off.
  const Output output = ctl(nodes_[step.first < 3 ? step.first : 0], filled(change.command));
  // Some steps are behind the answer: the reconcilers', and those of a node that moves or is left out.
  if (!eventually([&] { return ended(victim); }, 2s))
    eventually([&] { return ended(victim) || !common_state().is_null(); }, 60s);
  if (!disarm(victim, step.second)) {
    ASSERT_TRUE(eventually([&] { return ended(victim); }));
  }
  killed = ended(victim);
  if (killed) {
    ASSERT_NO_FATAL_FAILURE(start_node(victim));
  }
  const Json then = settled();
  if (output.code == 0 || output.code == 3) {
    EXPECT_NE(then, undone) << "what was said to be done is not" << output;
  }
  if (says_unchanged(output)) {
    EXPECT_EQ(then, undone) << output;
  }
  // Again: it is done now, or says that it was. Not so a restore, for there may have been changes since.
  ASSERT_NO_FATAL_FAILURE(prepare(change.command));
  const Output again = ctl(nodes_[0], filled(change.command));
  if (happened(again) && change.name != std::string("Restore")) {
    EXPECT_EQ(happened_before(again), then != undone) << again;
  }
  ASSERT_NO_FATAL_FAILURE(must(change.command));
  const Json done = settled();
  EXPECT_TRUE(then == undone || then == done) << then << " is neither " << undone << " nor " << done;
  EXPECT_NE(done, undone);
  ASSERT_NO_FATAL_FAILURE(undo(change));
  ASSERT_EQ(settled(), undone);
}

void MgmtSteps::run_steps(const Change& change, size_t few) {
  SCOPED_TRACE("VOLDFS_SEED=" + std::to_string(seed_));
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  if (std::ranges::count(change.command, "PEER3") + std::ranges::count(change.command, "HOST3") > 0) {
    ASSERT_NO_FATAL_FAILURE(add_nodes(1));
    ASSERT_NO_FATAL_FAILURE(renew_stranger(change));
  }
  for (const Line& line : change.before) ASSERT_NO_FATAL_FAILURE(must(line));
  const Json undone = settled();
  auto steps = learn_steps(change);
  ASSERT_GT(steps.size(), 10u);
  const size_t count = choose(steps, few);
  std::vector<std::string> missed;
  for (size_t i = 0; i < count; ++i) {
    const std::string where = std::to_string(steps[i].first) + " " + steps[i].second;
    SCOPED_TRACE(std::string(change.name) + " node " + where);
    Node& victim = nodes_[steps[i].first];
    bool killed = false;
    for (int tries = 0; tries < kTries && !killed; ++tries) {
      if (tries > 0 && victim.pid != 0) {
        arm(victim, steps[i].second);
        ASSERT_NO_FATAL_FAILURE(change_sides(victim));
        killed = ended(victim);
      }
      ASSERT_NO_FATAL_FAILURE(try_step(change, undone, steps[i], killed));
    }
    if (!killed) missed.push_back(where);
  }
  expect_tried(change.name, count, std::move(missed));
}

class MgmtStepsFault : public MgmtSteps, public testing::WithParamInterface<Change> {};
TEST_P(MgmtStepsFault, KilledAtSomeSteps_HappensOrNotOnAllAndConverges) { run_steps(GetParam(), 4); }
INSTANTIATE_TEST_SUITE_P(Changes, MgmtStepsFault, testing::ValuesIn(kFew),
                         [](const auto& info) { return std::string(info.param.name); });

class MgmtStepsFaultSlow : public MgmtStepsFault {};
TEST_P(MgmtStepsFaultSlow, KilledAtManySteps_HappensOrNotOnAllAndConverges) { run_steps(GetParam(), 16); }
INSTANTIATE_TEST_SUITE_P(Changes, MgmtStepsFaultSlow, testing::ValuesIn(kAll),
                         [](const auto& info) { return std::string(info.param.name); });

// Commands by which the first node goes on alone. Before, there is no majority that could tell a state.
class MgmtRecoverStepsFaultSlow : public MgmtSteps {
 protected:
  // Brings the loss about and gives the command; the node is killed at the step, if that is not empty.
  using Remedy = std::function<void(const std::string& step)>;

  // Two of three are lost.
  void recover(const std::string& step) {
    Node& first = nodes_[0];
    for (size_t i : {1, 2}) kill_node(nodes_[i]);
    ASSERT_TRUE(eventually([&] { return ctl(first, {"volume", "list"}).code == 3; }));
    take_seen(first);
    if (!step.empty()) arm(first, step);
    Output last;
    const auto is_over = [&] {
      if (ended(first)) start_node(first);
      last = ctl(first, {"peer", "recover", nodes_[1].address, nodes_[2].address});
      return last.code == 0 || last.err.find("The cluster has a majority") != std::string::npos;
    };
    ASSERT_TRUE(eventually(is_over, 120s)) << last;
    ASSERT_TRUE(eventually([&] { return ended(first) || !fs::exists(first.conf() + "/recovery.json"); }));
  }

  // All are lost. The new machine has the whole backup afterwards, or nothing of it.
  void restore(const std::string& step) {
    Node& first = nodes_[0];
    must({"backup", "FILE"});
    for (size_t i : {1, 2}) kill_node(nodes_[i]);
    ASSERT_NO_FATAL_FAILURE(reinstall(first));
    const Json blank = settled();
    take_seen(first);
    if (!step.empty()) arm(first, step);
    const Output output = ctl(first, filled({"restore", "FILE"}));
    Json state;
    ASSERT_TRUE(eventually([&] {
      if (ended(first)) start_node(first);
      return !(state = state_of(first)).is_null();
    })) << all_say();
    if (brief(state) != blank) return;
    EXPECT_FALSE(happened(output)) << output;
    must({"restore", "FILE"});
  }

  // Then new machines take the places of the others.
  void go_on(const Remedy& remedy, const std::string& step, bool& killed) {
    Node& first = nodes_[0];
    ASSERT_NO_FATAL_FAILURE(remedy(step));
    eventually([&] { return ended(first); }, 2s);
    killed = !step.empty() && !disarm(first, step);
    // Killed just now, it takes a moment to end.
    ASSERT_TRUE(eventually([&] { return ended(first) || !state_of(first).is_null(); }));
    if (ended(first)) {
      ASSERT_NO_FATAL_FAILURE(start_node(first));
    }
    came_by_ = take_seen(first);
    for (size_t i : {1, 2}) {
      ASSERT_NO_FATAL_FAILURE(reinstall(nodes_[i]));
      const Line probe = {"peer", "probe", nodes_[i].address, "--replace=" + nodes_[i].address};
      Output last;
      ASSERT_TRUE(eventually([&] { return happened(last = ctl(first, probe)); }, 60s)) << last;
    }
  }

  void run_remedy(const char* name, const Remedy& remedy);
  std::set<std::string> came_by_;
};

void MgmtRecoverStepsFaultSlow::run_remedy(const char* name, const Remedy& remedy) {
  SCOPED_TRACE("VOLDFS_SEED=" + std::to_string(seed_));
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  must(kCreate);
  const Json whole = settled();
  bool killed = false;
  ASSERT_NO_FATAL_FAILURE(go_on(remedy, "", killed));
  ASSERT_EQ(settled(), whole);
  std::vector<Step> steps;
  for (const std::string& step : came_by_) steps.emplace_back(0, step);
  ASSERT_GT(steps.size(), 10u);
  const size_t count = choose(steps, 8);
  std::vector<std::string> missed;
  for (size_t i = 0; i < count; ++i) {
    SCOPED_TRACE(steps[i].second);
    ASSERT_NO_FATAL_FAILURE(go_on(remedy, steps[i].second, killed));
    ASSERT_EQ(settled(), whole);
    if (!killed) missed.push_back("0 " + steps[i].second);
  }
  expect_tried(name, count, std::move(missed));
}

TEST_F(MgmtRecoverStepsFaultSlow, Recover_KilledAtManySteps_GoesOnWithWhatItKnows) {
  run_remedy("Recover", [this](const std::string& step) { recover(step); });
}

TEST_F(MgmtRecoverStepsFaultSlow, RestoreOnANewMachine_KilledAtManySteps_HasAllOfTheBackup) {
  run_remedy("RestoreAnew", [this](const std::string& step) { restore(step); });
}

}  // namespace
}  // namespace voldfs
