#include "mgmt/member/recovery.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <future>
#include <tuple>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

constexpr int64_t kPublishWaitMs = 12'000;  // longer than Applier::caught_up() holds a state back
constexpr int kFetchStateTimeoutMs = 5'000;
constexpr auto kFinishTimeout = std::chrono::seconds(25);  // for the replay and the commit

// Orders nodes by how much they know: whether they have a log, the term and index of its last entry (Raft, section
// 5.4.1), and whether they have a state.
using Rank = std::tuple<bool, uint64_t, uint64_t, bool>;

Rank rank_of(const Json& ping) {
  const Json log = ping.value("log", Json::object());
  return {!reports_empty_log(ping), log.value("last_term", uint64_t{0}), log.value("last_index", uint64_t{0}),
          ping.value("version", uint64_t{0}) > 0};
}

// The peer is replacing its log, perhaps to recover by itself, or cannot open it. Its rank is not known yet.
bool reports_closed_log(const Json& ping) {
  return !reports_empty_log(ping) && ping.value("log", Json::object()).value("last_index", uint64_t{0}) == 0;
}

// Whether `voters` are a majority of the log's configuration.
bool can_elect(const std::set<uint64_t>& voters, const ConsensusStatus& status) {
  size_t all = 0, present = 0;
  for (const Member& member : status.members) {
    if (member.role != MemberRole::kVoter) continue;
    ++all;
    present += voters.contains(member.voter);
  }
  return 2 * present > all;
}

}  // namespace

Explained<Json> Recovery::recover(const std::vector<std::string>& lost_names, const std::string& command_id) {
  const auto id = command_id.empty() ? Id::random() : Id::parse(command_id);
  if (!id) return explain("The recovery id must be a UUID.");
  if (const auto before = local_.result_of(id->uuid())) return *before;
  const Identity me = local_.identity();
  const auto known = local_.state();
  std::set<Id> lost;
  for (const std::string& name : lost_names) {
    const Peer* peer = known->peer_named(name);
    if (!peer) return explain(no_peer(name));
    if (peer->id == me.node) return explain("You listed this server as lost. Run the command on a surviving server.");
    lost.insert(peer->id);
  }
  const std::weak_ptr<Consensus> examined = log_.get();
  const ConsensusStatus status = log_.status();
  if (status.leader != 0)
    return explain(
        "The cluster has a majority, so no recovery is needed. To remove a peer, use `voldctl peer detach`.");
  const Survey survey = survey_peers();
  if (!log_.is_empty() && survey.newest->retired.contains(me.voter))
    return explain(
        "The cluster has continued without this server, and other servers have a newer state. Run the command on "
        "one of them.");
  std::erase_if(lost, [&](const Id& peer) { return !survey.newest->peer(peer); });  // detached meanwhile
  if (auto safe = check_survivors(survey, me.node, status, lost); !safe) return explain(safe.error());
  if (auto begun = begin(examined, *survey.newest, lost, id->uuid()); !begun) return explain(begun.error());
  const std::optional<Json> result = local_.await_result(*id, kFinishTimeout);
  local_.clear_seed_command_id();
  if (!result) return explain("The recovery has started, and continues in the background.");
  return *result;
}

// Refuses a recovery that would split the cluster or lose more than it must. Adds the peers without a log to `lost`.
Explained<void> Recovery::check_survivors(const Survey& survey, const Id& me, const ConsensusStatus& status,
                                          std::set<Id>& lost) const {
  const Rank mine{!log_.is_empty(), status.last_term, status.last_index, true};
  for (const auto& [id, peer] : survey.newest->peers) {
    if (id == me || survey.newest->retired.contains(peer.voter)) continue;
    const auto& ping = survey.pings.at(id);
    const bool is_named = lost.contains(id);
    if (ping && reports_empty_log(*ping)) {
      lost.insert(id);
      continue;
    }
    if (is_named && ping)
      return explain("Peer " + peer.name +
                     " is still responding, so it is not lost. Recovering without it would split the cluster in two.");
    if (is_named || peer.role != PeerRole::kVoter) continue;
    if (!ping)
      return explain(
          "Peer " + peer.name + " is also a voter and does not respond (" + ping.error() +
          "), but you did not list it as lost. Start voldmgmt there, or add it to the list if it is permanently "
          "lost.");
    if (reports_closed_log(*ping))
      return explain(
          "Peer " + peer.name +
          " responds, but its cluster log is not open, so its state cannot be checked. Try again in a moment. If "
          "the problem persists, see the voldmgmt log on that peer.");
    if (rank_of(*ping) > mine)
      return explain(
          "Server " + peer.name +
          " has a newer cluster state than this server. Run the command there, so that its newer changes are not "
          "lost.");
  }
  return {};
}

// All voters compare the same answers, so they choose the same node. The node id breaks a tie.
void Recovery::try_automatic() {
  const Identity me = local_.identity();
  const std::weak_ptr<Consensus> examined = log_.get();
  if (local_.state()->cluster.is_none() || examined.expired()) return;
  const Survey survey = survey_peers();
  fault_point("recover.looked");
  const ConsensusStatus status = log_.status();
  const std::pair mine(Rank{!log_.is_empty(), status.last_term, status.last_index, true}, me.node);
  std::set<uint64_t> intact;
  std::set<Id> lost;
  bool is_voter = false;
  for (const auto& [id, peer] : survey.newest->peers) {
    if (peer.role != PeerRole::kVoter || survey.newest->retired.contains(peer.voter)) continue;
    if (id == me.node) {
      is_voter = true;
      intact.insert(me.voter);
      continue;
    }
    const auto& ping = survey.pings.at(id);
    if (!ping || ping->value("node", Json::object()).value("quorum", false) || reports_closed_log(*ping)) return;
    if (std::pair(rank_of(*ping), id) > mine) return;  // that peer recovers
    if (reports_empty_log(*ping)) lost.insert(id);
    else intact.insert(peer.voter);
  }
  if (!is_voter || log_.status().leader != 0 || (!log_.is_empty() && can_elect(intact, log_.status()))) return;
  if (!log_.is_empty() && lost.size() == 1 && log_.is_pair_with(*survey.newest->peer(*lost.begin())))
    return;  // no entry is lost, and Admission::renew() takes the peer back
  fault_point("recover.decided");
  if (auto begun = begin(examined, *survey.newest, lost, ""); !begun)
    spdlog::warn("did_not_go_on reason=\"{}\"", begun.error());
}

// Pings all peers and fetches the newest state. It repeats that, because a newer state may list more peers.
Recovery::Survey Recovery::survey_peers() const {
  Survey survey{local_.state(), {}};
  const Id me = local_.identity().node;
  for (;;) {
    std::map<Id, std::future<Explained<Json>>> asked;
    for (const auto& [id, peer] : survey.newest->peers) {
      if (id != me && !survey.pings.contains(id))
        asked[id] = std::async(std::launch::async, [this, peer = peer] { return peers_.ping(peer, kPingTimeoutMs); });
    }
    for (auto& [id, ping] : asked) survey.pings[id] = ping.get();
    const Peer* ahead = nullptr;
    uint64_t version = survey.newest->version;
    for (const auto& [id, ping] : survey.pings) {
      const Peer* peer = survey.newest->peer(id);
      if (!peer || !ping || ping->value("version", uint64_t{0}) <= version) continue;
      version = ping->value("version", uint64_t{0});
      ahead = peer;
    }
    if (!ahead) return survey;
    const auto answer = peers_.call(*ahead, "GET", "/v1/local/state", nullptr, kFetchStateTimeoutMs);
    auto theirs = ClusterState::from_json(answer ? answer->value("state", Json()) : Json());
    if (theirs && theirs->cluster == survey.newest->cluster && theirs->version > survey.newest->version)
      survey.newest = std::make_shared<const ClusterState>(std::move(*theirs));
    else survey.pings[ahead->id] = explain("It did not send its cluster state.");
  }
}

// `examined` is the log on which the decision was based. An empty log is replaced, which needs no intent record.
Explained<void> Recovery::begin(const std::weak_ptr<Consensus>& examined, const ClusterState& newest,
                                const std::set<Id>& lost, const std::string& command_id) {
  const auto held = lifecycle_.lock();
  if (!log_.is_still_open(examined) || log_.status().leader != 0)
    return explain("The cluster changed while its servers were being checked. Try again in a moment.");
  const Identity me = local_.identity();
  const bool is_empty = log_.is_empty();
  spdlog::warn("goes_on_without_majority lost={} log={} version={}", lost.size(), is_empty ? "new" : "own",
               newest.version);
  const Peer* const listed = newest.peer(me.node);
  if (is_empty) {
    if (!listed) return explain("This server is no longer a member of the cluster.");
    return lifecycle_.seed(held, newest, *listed, command_id);
  }
  ClusterReplace command{
      .state = newest, .lost = std::vector<Id>(lost.begin(), lost.end()), .incarnation = Id::random()};
  // Only the lost peers may have known this node's present voter number.
  if (listed && listed->voter != me.voter) command.peers.ensure().emplace_back(*listed).voter = me.voter;
  if (auto written = intent_.write(me.voter, new_command(command, command_id)); !written) return written;
  fault_point("recover.noted");
  auto opened = lifecycle_.open_alone(held);
  fault_point("recover.alone");
  return opened;
}

void Recovery::finish() {
  std::optional<Json> ready = command_if_ready();
  if (!ready) return;
  Json& command = *ready;
  // The log may hold more than any node had published. Then the log's own state continues.
  const auto known = local_.state();
  if (local_.is_current() && command.at("state").value("version", uint64_t{0}) <= known->version) {
    command.erase("state");
    Json& lost = command.at("lost");
    lost.erase(std::remove_if(lost.begin(), lost.end(),
                              [&](const Json& id) { return !known->peer(Id::parse(id.get<std::string>()).value()); }),
               lost.end());
  }
  const Json result = proposer_.commit_here(command);
  const bool is_applied = local_.result_of(command.at("id").get<std::string>()).has_value();
  const std::string error = result.value("ok", false) ? "" : result.value("error", "");
  if (!error.empty() && error != last_error_)
    spdlog::error("recovery_not_finished reason=\"{}\" again={}", error, !is_applied);
  last_error_ = error;
  if (is_applied) end();
}

// Returns the command of the intent record if it can be committed now. Drops a record that is obsolete.
std::optional<Json> Recovery::command_if_ready() {
  const auto held = lifecycle_.try_lock();
  if (!held || !log_.is_open()) return std::nullopt;
  const ConsensusStatus status = log_.status();
  const uint64_t me = local_.identity().voter;
  const bool is_alone = status.members.size() == 1 && status.members.front().voter == me;
  if (!is_alone || intent_.voter() != me) {
    end();  // the daemon ended before it changed the log, or it has another log by now
    return std::nullopt;
  }
  if (!status.leading || !applier_.has_replayed()) return std::nullopt;
  // The replayed state should be published first. The wait is limited, because the state is not published without this
  // node's voter number, which may come only with this command.
  if (!local_.is_current()) {
    if (waiting_since_ms_ == 0) waiting_since_ms_ = boottime_ms();
    if (boottime_ms() < waiting_since_ms_ + kPublishWaitMs) return std::nullopt;
  }
  return intent_.command();
}

void Recovery::end() {
  intent_.remove();
  waiting_since_ms_ = 0;
}

}  // namespace voldfs::mgmt
