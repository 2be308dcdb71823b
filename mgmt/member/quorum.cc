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
  return "Nothing was changed: a change requires a majority of the voters, but " + why_nobody_leads(missing);
}

std::string Quorum::why_nobody_leads(const std::vector<std::string>& missing) const {
  if (const std::string trouble = log_.trouble(); !trouble.empty())
    return "this server cannot use its cluster log. " + trouble +
           " Fix this problem, or run the command on another server.";
  const auto known = local_.state();
  const Identity me = local_.identity();
  if (known->cluster.is_none() && me.standing == Identity::Standing::kJoining && me.contacts.empty())
    return "this server has lost the cluster state, and there is no other server to fetch it from. Restore a backup "
           "with `voldctl restore FILE`. If you have no backup, create one from the bricks with `voldctl backup "
           "FILE --from-bricks DIRECTORY...`. To start over without the volumes instead, remove " +
           local_.options().conf_dir + "/bricks and restart voldmgmt.";
  if (known->cluster.is_none())
    return "this server does not have the cluster state, and has not received it from another server yet. Start "
           "voldmgmt on the other servers. If all of them have lost the state, use `voldctl restore`.";
  std::vector<std::string> without_log;
  for (const auto& [id, peer] : known->peers) {
    if (std::find(missing.begin(), missing.end(), peer.name) != missing.end()) continue;
    const auto answer =
        id == me.node ? Explained<Json>(Json{{"blank", log_.is_empty()}}) : peers_.ping(peer, kPingTimeoutMs);
    if (answer && reports_empty_log(*answer)) without_log.push_back(peer.name);
    const std::string trouble = answer ? answer->value("log", Json::object()).value("trouble", "") : "";
    if (!trouble.empty())
      return "peer " + peer.name + " cannot use its cluster log. " + trouble + " Fix this problem first." +
             (missing.empty() ? "" : " These peers do not respond: " + joined(missing) + ".");
  }
  const std::string lost_logs =
      without_log.empty() ? "" : "these peers have lost their cluster logs: " + joined(without_log);
  if (missing.empty())
    return (without_log.empty() ? "no leader has been elected yet"
                                : lost_logs + ". The cluster is searching for the most recent copy") +
           ". Try again in a moment.";
  return "these peers do not respond: " + joined(missing) + (without_log.empty() ? "" : "; " + lost_logs) +
         ". Start voldmgmt on the peers that do not respond. If they are permanently lost, use `voldctl peer "
         "recover`. If their addresses have changed, use `voldctl peer set-address`.";
}

}  // namespace voldfs::mgmt
