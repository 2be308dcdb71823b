#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <utility>
#include <vector>

#include "brick/replica/view/view_machine.h"

namespace voldfs::replica::views {

inline Id simulated_id(int node) { return Id{{static_cast<uint8_t>(node + 1)}}; }
inline int node_of(const Id& id) { return id.bytes[0] - 1; }
inline std::vector<Id> simulated_ids(const std::vector<int>& nodes) {
  std::vector<Id> ids;
  ids.reserve(nodes.size());
  for (const int node : nodes) ids.push_back(simulated_id(node));
  return ids;
}

// Drives real ViewMachines as Voter does, over a simulated network, clocks and disks. After every step it checks that
// a term has one primary, and that none has a lease once a later one is elected.
class SimulatedSet {
 public:
  static constexpr int kNobody = -1;

  struct Node {
    std::optional<ViewMachine> machine;  // nothing: it is down
    VoteRecord disk;
    TreeState tree;
    bool is_frozen = false;
    bool do_writes_fail = false;
    int64_t sync_ms = 2;
    int64_t clock_percent = 100;

    uint64_t run = 0;  // counts its starts and ends
    uint64_t sent_revision = 0;
    std::optional<VoteRecord> writing;
    std::map<int, std::pair<uint64_t, int64_t>> last_requests;  // by sender: its run, and asked_ms
    std::vector<std::function<void()>> backlog;                 // while frozen
  };
  struct Network {
    int loss_percent = 0;  // as many messages again arrive twice, the second time up to 5 s late
    int delay_max_ms = 1;
    std::set<std::pair<int, int>> cuts;  // from, to
  };

  // All nodes are down. Node 0 was the last primary, and nodes that are in neither list are blank.
  SimulatedSet(int size, const std::vector<int>& voters, const std::vector<int>& in_sync, uint64_t seed = 1)
      : nodes_(size), random_(seed) {
    VoteRecord record = founding_record(simulated_id(0), simulated_id(100), 1, simulated_id(101));
    record.view->voters = simulated_ids(voters);
    record.view->in_sync = simulated_ids(in_sync);
    for (const int node : voters) nodes_[node].disk = record;
    for (const int node : in_sync) {
      nodes_[node].disk = record;
      nodes_[node].tree = {Condition::kExact, {1, 0}};
    }
  }

  Node& operator[](int node) { return nodes_[node]; }
  Network& network() { return network_; }
  int size() const { return static_cast<int>(nodes_.size()); }
  int64_t now_ms() const { return now_ms_; }
  int pick(int count) { return static_cast<int>(random_() % count); }

  void start(int node) {
    Node& self = nodes_[node];
    if (self.machine) return;
    Id random;
    for (uint8_t& byte : random.bytes) byte = pick(256);
    ++self.run;
    self.sent_revision = 0;
    self.machine.emplace(simulated_id(node), Timing{}, self.disk, random, clock(node));
    self.machine->set_rank(node);
    tick(node);
  }
  void start_all() {
    for (int node = 0; node < size(); ++node) start(node);
  }
  // `at_best`: kExact for an orderly stop, kInexact for a kill, kLostCache for a power loss.
  void end(int node, Condition at_best = Condition::kInexact) {
    Node& self = nodes_[node];
    if (self.writing && pick(2) == 0) self.disk = *self.writing;
    ++self.run;
    self.machine.reset();
    self.writing.reset();
    self.last_requests.clear();
    self.backlog.clear();
    self.is_frozen = false;
    self.tree.condition = std::min(self.tree.condition, at_best);
  }
  void thaw(int node) {
    nodes_[node].is_frozen = false;
    for (const auto& event : std::exchange(nodes_[node].backlog, {})) event();
  }
  void isolate(int node) {
    for (int other = 0; other < size(); ++other) network_.cuts.insert({{node, other}, {other, node}});
  }
  bool is_running(int node) const { return nodes_[node].machine && !nodes_[node].is_frozen; }

  bool propose(int node, const View& next) {
    const bool is_taken = nodes_[node].machine->propose(next);
    advance(node);
    return is_taken;
  }
  void resign(int node, int successor) {
    nodes_[node].machine->resign(simulated_id(successor), clock(node));
    advance(node);
  }
  bool force_promote(int node) {
    const bool is_begun = nodes_[node].machine->force_promote(clock(node)).has_value();
    advance(node);
    return is_begun;
  }

  const Leader* leader(int node) const { return nodes_[node].machine ? nodes_[node].machine->leader() : nullptr; }
  bool has_lease(int node) const { return leader(node) != nullptr && clock(node) < leader(node)->lease_end_ms(); }
  int primary() const {
    for (int node = 0; node < size(); ++node) {
      if (has_lease(node)) return node;
    }
    return kNobody;
  }

  // Whether `is_done` came true within that time.
  bool run_until(int64_t duration_ms, const std::function<bool()>& is_done) {
    const int64_t end_ms = now_ms_ + duration_ms;
    while (!is_done()) {
      if (events_.empty() || events_.begin()->first > end_ms || is_broken_) {
        now_ms_ = end_ms;
        return false;
      }
      auto event = events_.extract(events_.begin());
      now_ms_ = event.key();
      Node& self = nodes_[event.mapped().node];
      if (self.run != event.mapped().run || !self.machine) continue;
      self.is_frozen ? self.backlog.push_back(std::move(event.mapped().action)) : event.mapped().action();
    }
    return true;
  }
  void run(int64_t duration_ms) {
    run_until(duration_ms, [] { return false; });
  }
  bool leads_within(int node, int64_t duration_ms) {
    return run_until(duration_ms, [&] { return has_lease(node); });
  }
  // Whether primary() is `node` all that time.
  bool stays(int node, int64_t duration_ms) {
    return !run_until(duration_ms, [&] { return primary() != node; });
  }

 private:
  struct Event {
    int node;
    uint64_t run;
    std::function<void()> action;
  };

  // Each run has a clock of its own, as after a reboot.
  int64_t clock(int node) const {
    const auto offset_ms = static_cast<int64_t>((nodes_[node].run * 7919 + node) % 13 * 10000);
    return offset_ms + now_ms_ * nodes_[node].clock_percent / 100;
  }
  void schedule(int node, int64_t delay_ms, std::function<void()> action) {
    events_.emplace(now_ms_ + delay_ms, Event{node, nodes_[node].run, std::move(action)});
  }
  void tick(int node) {
    advance(node);
    schedule(node, kTickMaxMs, [this, node] { tick(node); });
  }

  // Whether it has sent heartbeats.
  bool advance(int node) {
    Node& self = nodes_[node];
    self.machine->advance(self.tree, clock(node));
    check(node);
    if (self.machine->acceptor().is_dirty() && !self.writing) write(node);
    if (std::exchange(self.sent_revision, self.machine->revision()) == self.machine->revision()) return false;
    for (int other = 0; other < size(); ++other) {
      if (other != node) request(node, other);
      if (self.last_requests.contains(other)) reply(node, other);
    }
    return true;
  }

  void write(int node) {
    Node& self = nodes_[node];
    self.writing = self.machine->acceptor().record();
    schedule(node, self.do_writes_fail ? Timing{}.heartbeat_ms() : self.sync_ms, [this, node, &self] {
      if (!self.do_writes_fail || pick(4) == 0) self.disk = *self.writing;
      self.do_writes_fail ? self.machine->on_store_failed() : self.machine->on_stored(self.disk, clock(node));
      self.writing.reset();
      advance(node);
    });
  }

  void transmit(int from, int to, std::function<void()> arrive) {
    if (network_.cuts.contains({from, to}) || pick(100) < network_.loss_percent) return;
    if (pick(100) < network_.loss_percent) schedule(to, pick(5000), arrive);
    schedule(to, 1 + pick(network_.delay_max_ms), std::move(arrive));
  }
  void request(int from, int to) {
    transmit(from, to,
             [this, from, to, run = nodes_[from].run, message = nodes_[from].machine->heartbeat(clock(from))] {
               nodes_[to].last_requests[from] = {run, message.asked_ms};
               nodes_[to].machine->on_request(simulated_id(from), message, clock(to));
               if (!advance(to)) reply(to, from);
             });
  }
  void reply(int from, int to) {
    const auto [run, asked_ms] = nodes_[from].last_requests[to];
    if (run != nodes_[to].run) return;  // the connection has ended with the process
    transmit(from, to, [this, from, to, message = nodes_[from].machine->heartbeat(asked_ms)] {
      nodes_[to].machine->on_reply(simulated_id(from), message, clock(to));
      advance(to);
    });
  }

  void check(int node) {
    if (leader(node) == nullptr) return;
    const std::pair owner(node, nodes_[node].run);
    if (winners_.try_emplace(leader(node)->term(), owner).first->second != owner) report(node, "has won a used term");
    const uint64_t last_term = winners_.rbegin()->first;
    for (int other = 0; other < size(); ++other) {
      if (!has_lease(other)) continue;
      const uint64_t term = leader(other)->term();
      if (term < last_term && generation_of(term) == generation_of(last_term)) report(other, "has an outdated lease");
    }
  }
  void report(int node, const char* violation) {
    if (!std::exchange(is_broken_, true)) ADD_FAILURE() << "at " << now_ms_ << " ms node " << node << " " << violation;
  }

  std::vector<Node> nodes_;
  Network network_;
  std::mt19937_64 random_;
  int64_t now_ms_ = 0;
  std::multimap<int64_t, Event> events_;
  std::map<uint64_t, std::pair<int, uint64_t>> winners_;  // by term: node and run
  bool is_broken_ = false;
};

}  // namespace voldfs::replica::views
