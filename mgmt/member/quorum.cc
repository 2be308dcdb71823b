#include "mgmt/member/quorum.h"

#include <algorithm>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/text/user_text.h"

namespace voldfs::mgmt {

namespace {

constexpr int64_t kElectionWaitMinMs = 5'000;

}  // namespace

bool is_majority_without(const std::vector<std::string>& missing, const ClusterState& state) {
  size_t voters = 0, lost = 0;
  for (const auto& [id, peer] : state.peers) {
    const bool votes = peer.role == PeerRole::kVoter && !state.retired.contains(peer.voter);
    voters += votes;
    lost += votes && std::find(missing.begin(), missing.end(), peer.name) != missing.end();
  }
  return voters == 0 || (voters - lost) * 2 > voters;
}

Knowledge Quorum::knowledge() const {
  const ConsensusStatus status = log_.status();
  if (status.leader != 0 && local_.is_current() && !intent_.exists()) return {true, 0};
  const auto known_ms = status.led_until_ms != 0 ? status.led_until_ms : local_.loaded_state_written_ms();
  return {false, known_ms ? boottime_ms() - *known_ms : -1};
}

Explained<void> Quorum::await_leader() const {
  const int64_t deadline = election_deadline_ms();
  std::optional<std::vector<std::string>> missing;
  while (!knowledge().led) {
    if (!missing) missing = peers_.find_unreachable();
    if (!log_.trouble().empty() || !is_majority_without(*missing, *local_.state()) || boottime_ms() > deadline)
      return explain(no_majority_error(*missing));
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  return {};
}

int64_t Quorum::election_deadline_ms() const {
  return boottime_ms() + std::max(kElectionWaitMinMs, 4 * int64_t{local_.options().election_ms});
}

std::string Quorum::no_majority_error(const std::vector<std::string>& missing) const {
  return "Nothing was changed: a change needs a majority of the voters, and " + why_nobody_leads(missing);
}

std::string Quorum::why_nobody_leads(const std::vector<std::string>& missing) const {
  if (const std::string trouble = log_.trouble(); !trouble.empty())
    return "this node's own log is closed: " + trouble + " Mend that, or give the command to another node.";
  const auto known = local_.state();
  const Identity me = local_.identity();
  if (known->cluster.is_none() && me.standing == Identity::Standing::kJoining && me.contacts.empty())
    return "this node has lost the cluster's state, and has no peers that could know it. Bring it back: voldctl restore "
           "FILE, with a backup, or with one made of the bricks (voldctl backup FILE --from-bricks). To begin without "
           "its volumes instead, remove " +
           local_.options().conf_dir + "/bricks and start voldmgmt again.";
  if (known->cluster.is_none())
    return "this node does not know the cluster's state, and no other node has told it yet. Start voldmgmt on the others; "
           "if all of them have lost it: voldctl restore.";
  std::vector<std::string> without_log;
  for (const auto& [id, peer] : known->peers) {
    if (std::find(missing.begin(), missing.end(), peer.name) != missing.end()) continue;
    const auto answer =
        id == me.node ? Explained<Json>(Json{{"blank", log_.is_empty()}}) : peers_.ping(peer, kPingTimeoutMs);
    if (answer && reports_empty_log(*answer)) without_log.push_back(peer.name);
    const std::string trouble = answer ? answer->value("log", Json::object()).value("trouble", "") : "";
    if (!trouble.empty())
      return "the log of " + peer.name + " is closed: " + trouble + " Mend that." +
             (missing.empty() ? "" : " These peers do not answer: " + joined(missing) + ".");
  }
  const std::string lost_logs = without_log.empty() ? "" : "these have lost their logs: " + joined(without_log);
  if (missing.empty())
    return (without_log.empty() ? "they have not agreed on a leader yet"
                                : lost_logs + ", and the newest is being looked for") +
           ". Try again in a moment.";
  return "these peers do not answer: " + joined(missing) + (without_log.empty() ? "" : "; " + lost_logs) +
         ". Start voldmgmt where it does not answer; if they are lost for good: voldctl peer recover. If they have "
         "new addresses: voldctl peer set-address.";
}

}  // namespace voldfs::mgmt
