#include "mgmt/member/proposer.h"

#include <future>
#include <thread>
#include <utility>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"

namespace voldfs::mgmt {

namespace {

constexpr auto kCommitTimeout = std::chrono::seconds(10);
constexpr auto kPublishTimeout = std::chrono::seconds(10);  // Applier::caught_up() may hold a state back that long
constexpr int kForwardTimeoutMs = 12'000;
constexpr auto kReadYourWritesTimeout = std::chrono::seconds(1);

}  // namespace

Json refused_command(std::string sentence) { return {{"ok", false}, {"error", std::move(sentence)}}; }

Json Proposer::commit(const Json& command) const {
  int64_t deadline = quorum_.election_deadline_ms();
  std::vector<std::string> missing;
  bool has_pinged = false, in_doubt = false;
  for (;;) {
    const ConsensusStatus status = log_.status();
    const auto known = local_.state();
    if (status.leading) {
      Json result = commit_here(command);
      if (!result.value("not_leading", false)) return result;
    } else if (const Peer* leader = status.leader ? known->peer_of_voter(status.leader) : nullptr) {
      fault_point("forward.begin");
      bool sent = false;
      auto result = peers_.call(*leader, "POST", "/v1/local/commit", command, kForwardTimeoutMs, &sent);
      // The leader may have died with the command. Wait for the next one; the command's id makes the retry safe.
      if (!result && sent && !std::exchange(in_doubt, true)) deadline = quorum_.election_deadline_ms();
      fault_point("forward.answered");
      if (result && !result->value("not_leading", false)) {
        local_.await_version(result->value("version", uint64_t{0}), kReadYourWritesTimeout);
        return *result;
      }
    } else {
      // There is no leader. Wait only for an election that can succeed.
      if (!log_.trouble().empty()) break;
      if (!std::exchange(has_pinged, true)) missing = peers_.find_unreachable();
      if (!is_majority_without(missing, *known)) break;
    }
    if (boottime_ms() > deadline) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  if (missing.empty()) missing = peers_.find_unreachable();
  Json result = refused_command(
      in_doubt ? "The change was submitted, but not confirmed. It may or may not take effect when the cluster has a "
                 "majority again. Currently, " +
                     quorum_.why_nobody_leads(missing)
               : quorum_.no_majority_error(missing));
  result["missing"] = missing;
  if (in_doubt) result["in_doubt"] = true;
  return result;
}

Json Proposer::commit_here(const Json& command) const {
  const auto running = log_.get();
  if (!running) return refused_command("This server's role in the cluster is changing. Try again in a moment.");
  // A command ahead of the one that creates the cluster would be refused. A command ahead of the one that completes a
  // recovery would be lost.
  const std::string op = command.value("op", "");
  if ((!applier_.has_cluster() || intent_.exists()) && op != kInfoOf<ClusterInit>.op &&
      op != kInfoOf<ClusterReplace>.op) {
    Json result = refused_command("This server is not the cluster's leader yet.");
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
    // The command is applied, but its result is published only after the replay.
    if (auto result = local_.await_result(*id, kPublishTimeout)) return std::move(*result);
  }
  if (outcome == Outcome::kNoSpace)
    return refused_command("Nothing was changed: the file system of " + local_.options().state_dir + " is full on " +
                           voters_without_space() + ". Free some space there.");
  Json result = refused_command(
      outcome == Outcome::kNotLeading
          ? "This server is not the cluster's leader."
          : "The cluster lost its leader during the change, so the change may or may not have taken effect.");
  result[outcome == Outcome::kNotLeading ? "not_leading" : "in_doubt"] = true;
  return result;
}

// Returns their names. libraft accepts an entry only if more than half of the voters have room for it.
std::string Proposer::voters_without_space() const {
  const auto known = local_.state();
  const Id me = local_.identity().node;
  const auto is_full = [&](const Peer& peer) {
    if (peer.id == me) return log_.is_disk_full();
    const auto answer = peers_.ping(peer, kPingTimeoutMs);
    return answer && answer->value("log", Json::object()).value("full", false);
  };
  std::string names;
  for (const auto& [id, peer] : known->peers) {
    if (peer.role != PeerRole::kVoter || known->retired.contains(peer.voter) || !is_full(peer)) continue;
    names += (names.empty() ? "" : ", ") + peer.name;
  }
  return names.empty() ? "too many of the voters" : names;
}

}  // namespace voldfs::mgmt
