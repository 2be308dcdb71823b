#include <gtest/gtest.h>

#include <bitset>

#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/view/simulated_set.h"

namespace voldfs::replica::views {
namespace {

// Stream and heal in the abstract: a tree is the set of the updates in it. Primaries write, remove, heal and add as the
// invariants allow, and every new primary must have all that was acknowledged.
class AbstractData {
 public:
  AbstractData(SimulatedSet& set, int data_replicas) : set_(set), copies_(data_replicas) {}

  void step() {
    for (int node = 0; node < std::ssize(copies_); ++node) {
      if (!set_.is_running(node) || set_.leader(node) == nullptr || !set_.leader(node)->committed()) continue;
      const View view = *set_.leader(node)->committed();
      if (copies_[node].term != view.term) begin_term(node, view);
      if (set_.has_lease(node)) check(node, view);
      write(node, view);
      if (!set_.leader(node)->is_proposing()) tend(node, view, set_.pick(static_cast<int>(copies_.size())));
    }
  }
  void lose_cache(int node) {
    if (node < std::ssize(copies_)) copies_[node].cached = copies_[node].synced;
  }
  // Counts the updates that all data replicas have acknowledged.
  size_t full_acknowledgements() const { return full_acknowledgements_; }

 private:
  using Updates = std::bitset<4096>;
  struct Copy {
    Updates cached, synced;
    uint64_t term = 0;  // the last that it has begun as primary
  };

  void begin_term(int node, const View& view) {
    EXPECT_NE(set_[node].tree.condition, Condition::kUnusable);
    copies_[node].term = view.term;
    set_[node].tree = {Condition::kExact, {view.term, 0}};
  }

  void check(int node, const View& view) {
    EXPECT_TRUE((fsynced_ & ~copies_[node].cached).none()) << "an fsynced update is lost in " << to_string(view);
    EXPECT_TRUE((acknowledged_[view.boot] & ~copies_[node].cached).none()) << "silent loss in " << to_string(view);
  }

  bool reaches(int node, const View& view, int other) {
    const auto& cuts = set_.network().cuts;
    if (node != other && (cuts.contains({node, other}) || cuts.contains({other, node}))) return false;
    return set_.is_running(other) && set_[other].machine->acceptor().stored().promised == view.term;
  }
  bool follows(int node, const View& view, int other) {
    return reaches(node, view, other) && set_[other].tree.condition == Condition::kExact &&
           (copies_[other].cached & ~copies_[node].cached).none();
  }

  void write(int node, const View& view) {
    const bool is_fsync = set_.pick(10) == 0;
    copies_[node].cached.set(next_update_++);
    ++set_[node].tree.position.index;
    bool is_acknowledged = set_.has_lease(node);
    for (int other = 0; other < std::ssize(copies_); ++other) {
      if (!view.is_in_sync(simulated_id(other)) && !set_.leader(node)->newest().is_in_sync(simulated_id(other)))
        continue;
      if (!follows(node, view, other)) {
        is_acknowledged = false;
        continue;
      }
      copies_[other].cached = copies_[node].cached;
      if (is_fsync) copies_[other].synced = copies_[node].cached;
      set_[other].tree = set_[node].tree;
    }
    if (!is_acknowledged) return;
    acknowledged_[view.boot] |= copies_[node].cached;
    if (is_fsync) fsynced_ |= copies_[node].cached;
    if (view.in_sync.size() == copies_.size()) ++full_acknowledgements_;
  }

  // Takes `other` one step further: removal, the start of its heal, or its addition.
  void tend(int node, View view, int other) {
    if (view.is_in_sync(simulated_id(other))) {
      if (follows(node, view, other)) return;
      std::erase(view.in_sync, simulated_id(other));
    } else if (!reaches(node, view, other)) {
      return;
    } else if (set_[other].tree.condition != Condition::kUnusable) {
      copies_[other] = {};
      set_[other].tree = {};
      return;
    } else {
      copies_[other].cached = copies_[other].synced = copies_[node].cached;
      set_[other].tree = set_[node].tree;
      view.in_sync.push_back(simulated_id(other));
    }
    EXPECT_TRUE(set_.propose(node, view));
  }

  SimulatedSet& set_;
  std::vector<Copy> copies_;
  size_t next_update_ = 0;
  Updates fsynced_;
  std::map<Id, Updates> acknowledged_;  // by boot id
  size_t full_acknowledgements_ = 0;
};

void change_voters_at_random(SimulatedSet& set, int node) {
  if (!set.is_running(node) || set.leader(node) == nullptr) return;
  View next = set.leader(node)->newest();
  next.voters.clear();
  for (int voter = 0; voter < set.size(); ++voter) {
    if (set.pick(3) != 0) next.voters.push_back(simulated_id(voter));
  }
  set.propose(node, next);
}

void repair_node(SimulatedSet& set, int node) {
  std::erase_if(set.network().cuts, [&](const auto& cut) { return cut.first == node || cut.second == node; });
  set[node].do_writes_fail = false;
  set[node].sync_ms = 1 + set.pick(100);
  set.thaw(node);
  set.start(node);
}

constexpr int kFaultKinds = 14;

void inject_fault(SimulatedSet& set, AbstractData& data, int kind) {
  const int other = set.pick(set.size());
  const int node = set.primary() != SimulatedSet::kNobody && set.pick(2) == 0 ? set.primary() : set.pick(set.size());
  switch (kind) {
    case 0: set.end(node); break;
    case 1:
      set.end(node, set.pick(2) == 0 ? Condition::kExact : Condition::kInexact);
      set.start(node);
      break;
    case 2:
      set.end(node, Condition::kLostCache);
      data.lose_cache(node);
      break;
    case 3: set[node].is_frozen = set[node].machine.has_value(); break;
    case 4: set.isolate(node); break;
    case 5: set.network().cuts.insert({node, other}); break;
    case 6: set.network().cuts.insert({other, node}); break;
    case 7: set[node].do_writes_fail = true; break;
    case 8: set[node].sync_ms = set.pick(3000); break;
    case 9:
      set.network().loss_percent = set.pick(30);
      set.network().delay_max_ms = 1 << set.pick(10);
      break;
    case 10:
      if (set.is_running(node)) set.resign(node, set.pick(set.size() + 1) - 1);
      break;
    case 11: change_voters_at_random(set, node); break;
    case 12:
      change_voters_at_random(set, node);
      set.run(set.pick(100));
      set.isolate(node);
      break;
    default:
      set.isolate(node);
      set.end(other);
      set.start(other);
  }
}

// A minute of faults. After their end the set must become whole, and keep one primary.
void simulate(uint64_t seed) {
  SCOPED_TRACE("VOLDFS_SEED=" + std::to_string(seed));
  constexpr int64_t kStepMs = 100;
  const int size = 2 + static_cast<int>(seed % 3);
  SimulatedSet set(size, size == 2 ? std::vector{0, 1} : std::vector{0, 1, 2}, {0, 1}, seed);
  AbstractData data(set, std::max(2, size - set.pick(2)));
  for (int node = 0; node < size; ++node) set[node].clock_percent = 90 + set.pick(21);
  set.start_all();
  // With all kinds of faults at once, the set would seldom have a primary to lose.
  std::vector<int> kinds(2 + set.pick(6));
  for (int& kind : kinds) kind = set.pick(kFaultKinds);
  const int steps_per_fault = 3 + set.pick(30);
  while (set.now_ms() < 60000 && !testing::Test::HasFailure()) {
    if (set.pick(steps_per_fault) == 0) inject_fault(set, data, kinds[set.pick(static_cast<int>(kinds.size()))]);
    if (set.pick(steps_per_fault) == 0) repair_node(set, set.pick(size));
    set.run(kStepMs);
    data.step();
  }

  set.network() = {};
  for (int node = 0; node < size; ++node) repair_node(set, node);
  set.run(6000);  // the last late message arrives
  const size_t before = data.full_acknowledgements();
  while (set.now_ms() < 90000 && data.full_acknowledgements() == before) {
    set.run(kStepMs);
    data.step();
  }
  ASSERT_GT(data.full_acknowledgements(), before);
  EXPECT_TRUE(set.stays(set.primary(), 3000));
}

void simulate_seeds(uint64_t count) {
  const uint64_t first = test::begin_with_seed();
  for (uint64_t i = 0; i < count && !testing::Test::HasFailure(); ++i) simulate(first + i);
}

TEST(ViewSimulation, RandomFaults_OneLeaseAndNoLoss_AndTheSetRecovers) { simulate_seeds(30); }
TEST(ViewSimulationSlow, RandomFaults_OneLeaseAndNoLoss_AndTheSetRecovers) { simulate_seeds(600); }

}  // namespace
}  // namespace voldfs::replica::views
