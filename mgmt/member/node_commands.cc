#include <algorithm>
#include <future>
#include <thread>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/member/node.h"

// How a command is committed, on the leader and on any other node, and seen by all.

namespace voldfs::mgmt {

namespace {

constexpr auto kCommitTimeout = std::chrono::seconds(10);
constexpr auto kSeenTimeout = std::chrono::seconds(1);
constexpr auto kShownTimeout = std::chrono::seconds(10);  // above what a new log may lag, Node::caught_up()
constexpr int kForwardTimeoutMs = 12'000;
constexpr int64_t kElectionPatienceMs = 5'000;  // that a change waits for a majority that answers to choose a leader
constexpr int kAwaitPeersMs = 4'000;
constexpr int kAskTimeoutMs = 700;

constexpr char kNoMajority[] = "Nothing was changed: a change needs a majority of the voters, and ";

Json refused_command(std::string sentence) { return {{"ok", false}, {"error", std::move(sentence)}}; }

// Whether those that are not missing could choose a leader.
bool is_majority_without(const std::vector<std::string>& missing, const ClusterState& known) {
  size_t voters = 0, lost = 0;
  for (const auto& [id, peer] : known.peers) {
    const bool votes = peer.role == PeerRole::kVoter && !known.retired.contains(peer.voter);
    voters += votes;
    lost += votes && std::find(missing.begin(), missing.end(), peer.name) != missing.end();
  }
  return voters == 0 || (voters - lost) * 2 > voters;
}

}  // namespace

Json Node::commit_here(Json command) {
  const auto running = log();
  if (!running) return refused_command("The node is changing its part in the cluster. Try again in a moment.");
  // A log begins with the cluster itself: what came before that would be refused. So does what follows a recovery:
  // what came before that would be lost.
  const std::string op = command.value("op", "");
  if ((has_no_cluster_ || recovering()) && op != "cluster-init" && op != "cluster-replace") {
    Json result = refused_command("This node does not lead the cluster yet.");
    result["not_leading"] = true;
    return result;
  }
  auto done = std::make_shared<std::promise<Outcome>>();
  auto future = done->get_future();
  fault_point("commit.begin");
  running->propose(command.dump(), [done](Outcome outcome) { done->set_value(outcome); });
  const Outcome outcome =
      future.wait_for(kCommitTimeout) == std::future_status::ready ? future.get() : Outcome::kUnknown;
  fault_point("commit.answered");
  const auto id = Id::parse(command.value("id", ""));
  if (outcome == Outcome::kCommitted && id) {
    // Applied, but not shown yet while the log is still being read again.
    Json result;
    std::unique_lock lock(mutex_);
    const bool shown = wake_.wait_for(lock, kShownTimeout, [&] {
      const Json* found = state_->result_of(*id);
      if (found) result = *found;
      return found != nullptr;
    });
    if (shown) return result;
  }
  if (outcome == Outcome::kNoSpace)
    return refused_command("Nothing was changed: the file system of " + options_.state_dir + " is full on " + who_is_full() +
                   ". Make room there.");
  Json result =
      outcome == Outcome::kNotLeading
          ? refused_command("This node does not lead the cluster.")
          : refused_command(
                "The cluster lost its leader while it took the change: the change has happened, or not, on all nodes alike.");
  result[outcome == Outcome::kNotLeading ? "not_leading" : "in_doubt"] = true;
  return result;
}

// The names of the voters without room for the log. It takes nothing new unless more than half of them have some
// (libraft): of two, both.
std::string Node::who_is_full() const {
  const auto known = state();
  const Id me = identity().node;
  const auto is_full_there = [&](const Peer& peer) {
    if (peer.id == me) return is_full();
    const auto answer = ping(peer, kAskTimeoutMs);
    return answer && answer->value("log", Json::object()).value("full", false);
  };
  std::string names;
  for (const auto& [id, peer] : known->peers) {
    if (peer.role != PeerRole::kVoter || known->retired.contains(peer.voter) || !is_full_there(peer)) continue;
    names += (names.empty() ? "" : ", ") + peer.name;
  }
  return names.empty() ? "too many of the voters" : names;
}

int64_t Node::election_patience_until() const {
  return boottime_ms() + std::max(kElectionPatienceMs, 4 * int64_t{options_.election_ms});
}

// For what has effects before it is committed. An error: nothing can be, and why.
Explained<void> Node::await_leader() const {
  const int64_t patience_until = election_patience_until();
  std::optional<std::vector<std::string>> missing;
  while (!knowledge().led) {
    if (!missing) missing = unreachable_peers();
    if (!log_trouble().empty() || !is_majority_without(*missing, *state()) || boottime_ms() > patience_until)
      return explain(kNoMajority + why_nobody_leads(*missing));
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  return {};
}

Json Node::commit(Json command) {
  int64_t patience_until = election_patience_until();
  std::vector<std::string> missing;
  bool looked = false, in_doubt = false;
  for (;;) {
    const ConsensusStatus status = log_status();
    const auto known = state();
    if (status.leading) {
      Json result = commit_here(command);
      if (!result.value("not_leading", false)) return result;
    } else if (const Peer* leader = status.leader ? known->peer_of_voter(status.leader) : nullptr) {
      fault_point("forward.begin");
      bool sent = false;
      auto result = call_peer(*leader, "POST", "/v1/local/commit", command, kForwardTimeoutMs, &sent);
      // A leader that is lost with the change: meanwhile the others may have another one, who does it, and once.
      if (!result && sent && !std::exchange(in_doubt, true)) patience_until = election_patience_until();
      fault_point("forward.answered");
      if (result && !result->value("not_leading", false)) {
        // Who asks this node what it has just done here is to see it.
        const uint64_t version = result->value("version", uint64_t{0});
        std::unique_lock lock(mutex_);
        wake_.wait_for(lock, kSeenTimeout, [&] { return state_->version >= version; });
        return *result;
      }
    } else {
      // Nobody leads: an election is under way, or there is no majority, which is said at once.
      if (!log_trouble().empty()) break;
      if (!std::exchange(looked, true)) missing = unreachable_peers();
      if (!is_majority_without(missing, *known)) break;
    }
    if (boottime_ms() > patience_until) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  if (missing.empty()) missing = unreachable_peers();
  Json result = refused_command(
      (in_doubt ? "The change was begun, and happens or not when there is a majority again, on all nodes alike: "
                : kNoMajority) +
      why_nobody_leads(missing));
  result["missing"] = missing;
  if (in_doubt) result["in_doubt"] = true;
  return result;
}

std::vector<std::string> Node::await_peers(uint64_t version, const Peer* moving) const {
  const Identity me = identity();
  const auto known = state();
  std::map<std::string, Peer> behind;
  for (const auto& [id, peer] : known->peers) {
    if (id != me.node && !known->retired.contains(peer.voter))
      behind[peer.name] = moving && moving->id == id ? *moving : peer;
  }
  const int64_t deadline = boottime_ms() + kAwaitPeersMs;
  for (;;) {
    std::erase_if(behind, [&](const auto& entry) {
      const auto ping = call_peer(entry.second, "GET", "/v1/local/ping", nullptr, kAwaitPeersMs / 4);
      return ping && ping->value("version", uint64_t{0}) >= version;
    });
    if (behind.empty() || boottime_ms() > deadline) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  std::vector<std::string> names;
  for (const auto& [name, peer] : behind) names.push_back(name);
  return names;
}

}  // namespace voldfs::mgmt
