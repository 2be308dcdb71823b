#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <future>
#include <tuple>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/files.h"
#include "mgmt/member/node.h"
#include "mgmt/util/refusals.h"

// Going on where a majority of the voters is lost: by an administrator's word, or, where every voter can be asked and
// says itself what it has lost, without.
//
// A voter that has lost its log has forgotten its votes, and what it had acknowledged. If so many have that there is no
// majority of the others, nobody can tell any more what was agreed on last. What can be done is to lose nothing that
// somebody still knows: the newest log that is left goes on, or, where none is left, a new one begins; and if the state
// that a node kept beside its log is a later one, that is taken. It may all the same be behind what the lost ones had
// agreed on, so it is a new incarnation.
//
// go_on() -> the command of the recovery is in a file -> the log has this node as its only member -> it leads itself ->
// finish_recovery() commits the command -> the file goes. Until then the node takes no other change, and a daemon that
// ends in between goes on from the file: a log that has lost its other members does not tell that it has also lost
// something else.

namespace voldfs::mgmt {

namespace {

constexpr int64_t kShownFirstMs = 12'000;  // above what a log that is read again may lag, Node::caught_up()
constexpr int kPingTimeoutMs = 700;
constexpr int kStateTimeoutMs = 5'000;
constexpr auto kFinishTimeout = std::chrono::seconds(25);  // to read the log to its end, and to commit

// Who knows more has the higher one: a log at all, its last entry (Raft, 5.4.1), a state at all.
using Rank = std::tuple<bool, uint64_t, uint64_t, bool>;

bool says_blank(const Json& ping) { return ping.value("blank", false); }

// It has no log open: it is just changing it, perhaps to go on alone, or it cannot open it. What it knows and becomes,
// it tells later.
bool cannot_tell(const Json& ping) {
  return !says_blank(ping) && ping.value("log", Json::object()).value("last_index", uint64_t{0}) == 0;
}

Rank rank_of(const Json& ping) {
  const Json log = ping.value("log", Json::object());
  return {!says_blank(ping), log.value("last_term", uint64_t{0}), log.value("last_index", uint64_t{0}),
          ping.value("version", uint64_t{0}) > 0};
}

std::string joined(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
  return text;
}

}  // namespace

// What is left of the cluster, by the word of those who answer.
struct Node::Remains {
  std::shared_ptr<const ClusterState> newest;  // that any of them knows; it tells who the peers are
  std::map<Id, Explained<Json>> answers;       // of the other peers, to a ping
};

Node::Remains Node::look_for_remains() const {
  Remains left{state(), {}};
  const Id me = identity().node;
  for (;;) {
    std::map<Id, std::future<Explained<Json>>> asked;
    for (const auto& [id, peer] : left.newest->peers) {
      if (id != me && !left.answers.contains(id))
        asked[id] = std::async(std::launch::async, [this, peer = peer] { return ping(peer, kPingTimeoutMs); });
    }
    for (auto& [id, answer] : asked) left.answers[id] = answer.get();
    const Peer* ahead = nullptr;
    uint64_t version = left.newest->version;
    for (const auto& [id, answer] : left.answers) {
      const Peer* peer = left.newest->peer(id);
      if (!peer || !answer || answer->value("version", uint64_t{0}) <= version) continue;
      version = answer->value("version", uint64_t{0});
      ahead = peer;
    }
    if (!ahead) return left;
    const auto told = call_peer(*ahead, "GET", "/v1/local/state", nullptr, kStateTimeoutMs);
    auto theirs = ClusterState::from_json(told ? told->value("state", Json()) : Json());
    if (theirs && theirs->cluster == left.newest->cluster && theirs->version > left.newest->version)
      left.newest = std::make_shared<const ClusterState>(std::move(*theirs));
    else left.answers[ahead->id] = explain("It does not tell its state.");
  }
}

// Of two voters, the one that has its memory holds every committed entry: each was acknowledged by both. Not where a
// third is a member without a vote: the entry that gives it one is agreed on by the new voters (libraft), so that it
// and the lost one may have gone on without this node, whose log does not tell.
bool Node::is_other_of_two(const Peer& peer) const {
  const uint64_t mine = identity().voter;
  const ConsensusStatus status = log_status();
  return status.members.size() == 2 && std::ranges::all_of(status.members, [&](const Member& member) {
           return member.role == MemberRole::kVoter && (member.voter == mine || member.voter == peer.voter);
         });
}

// Whether these can choose a leader among them, by the members that this node's log knows.
bool Node::can_lead(const std::set<uint64_t>& voters) const {
  size_t all = 0, there = 0;
  for (const Member& member : log_status().members) {
    if (member.role != MemberRole::kVoter) continue;
    ++all;
    there += voters.contains(member.voter);
  }
  return 2 * there > all;
}

// By the driver, when nobody has led for a while. All voters come to the same one of them, for they ask the same.
void Node::recover_by_itself() {
  const Identity me = identity();
  const std::weak_ptr<Consensus> looked_at = log();
  if (state()->cluster.is_none() || looked_at.expired()) return;
  const Remains left = look_for_remains();
  fault_point("recover.looked");
  const ConsensusStatus status = log_status();
  const std::pair mine(Rank{!log_is_empty(), status.last_term, status.last_index, true}, me.node);
  std::set<uint64_t> intact;
  std::set<Id> lost;
  bool votes = false;
  for (const auto& [id, peer] : left.newest->peers) {
    if (peer.role != PeerRole::kVoter || left.newest->retired.contains(peer.voter)) continue;
    if (id == me.node) {
      votes = true;
      intact.insert(me.voter);
      continue;
    }
    const auto& answer = left.answers.at(id);
    if (!answer || answer->value("node", Json::object()).value("quorum", false) || cannot_tell(*answer)) return;
    if (std::pair(rank_of(*answer), id) > mine) return;  // that one goes on
    if (says_blank(*answer)) lost.insert(id);
    else intact.insert(peer.voter);
  }
  if (!votes || log_status().leader != 0 || (!log_is_empty() && can_lead(intact))) return;
  if (!log_is_empty() && lost.size() == 1 && is_other_of_two(*left.newest->peer(*lost.begin())))
    return;  // renew_peer() takes it back, and nothing was lost
  fault_point("recover.decided");
  if (auto begun = go_on(looked_at, *left.newest, lost, ""); !begun)
    spdlog::warn("did_not_go_on reason=\"{}\"", begun.error());
}

// As the only voter at first: with everything that is in this node's log, or with a new one if it is empty; without the
// lost, and with what is known of a later time elsewhere. A new incarnation of the maps, so that a lost peer that comes
// back after all is recognized. `looked_at`: the log by which it was decided.
Explained<void> Node::go_on(const std::weak_ptr<Consensus>& looked_at, const ClusterState& newest,
                            const std::set<Id>& lost, const std::string& command) {
  const std::lock_guard change(change_log_);
  if (!is_still_open(looked_at) || log_status().leader != 0)
    return explain("The cluster has changed while its nodes were asked. Try again in a moment.");
  const Identity me = identity();
  const bool anew = log_is_empty();
  spdlog::warn("goes_on_without_majority lost={} log={} version={}", lost.size(), anew ? "new" : "own", newest.version);
  if (anew) {
    const Peer* const self = newest.peer(me.node);
    if (!self) return explain("This node is not a peer of the cluster any more.");
    return begin_log_from(newest, *self, command);
  }
  Json ids = Json::array();
  for (const Id& id : lost) ids.push_back(id.uuid());
  Json fields = {{"lost", std::move(ids)}, {"incarnation", Id::random().uuid()}, {"state", newest.to_json()}};
  // Those who knew this node's latest number may be the lost ones.
  if (const Peer* const there = newest.peer(me.node); there && there->voter != me.voter) {
    Peer self = *there;
    self.voter = me.voter;
    fields["peers"] = Json::array({peer_to_json(self)});
  }
  Json recovery = {{"voter", me.voter}, {"command", new_command("cluster-replace", std::move(fields), command)}};
  if (auto noted = write_document(recovery_path(), recovery, 0600); !noted) return noted;
  {
    const std::lock_guard lock(mutex_);
    recovery_ = std::move(recovery);
  }
  fault_point("recover.noted");
  auto opened = open_log_alone();
  fault_point("recover.alone");
  return opened;
}

bool Node::recovering() const {
  const std::lock_guard lock(mutex_);
  return !recovery_.is_null();
}

void Node::end_recovery() {
  ::unlink(recovery_path().c_str());
  recovery_waits_since_ms_ = 0;
  const std::lock_guard lock(mutex_);
  recovery_ = nullptr;
}

// By the driver, again and again until it is done.
void Node::finish_recovery() {
  Json command;
  {
    const std::unique_lock change(change_log_, std::try_to_lock);
    if (!change || !log()) return;
    const ConsensusStatus status = log_status();
    const uint64_t me = identity().voter;
    std::unique_lock lock(mutex_);
    const bool alone = status.members.size() == 1 && status.members.front().voter == me;
    if (!alone || recovery_.value("voter", uint64_t{0}) != me) {
      lock.unlock();
      return end_recovery();  // the daemon ended before the log was changed, or has another one by now
    }
    if (!status.leading || !log_is_replayed_) return;
    // What the log holds is shown first; unless that waits for this command, which brings this node's number.
    if (!state_is_current_ && recovery_waits_since_ms_ == 0) recovery_waits_since_ms_ = boottime_ms();
    if (!state_is_current_ && boottime_ms() < recovery_waits_since_ms_ + kShownFirstMs) return;
    command = recovery_.at("command");
  }
  // The log itself may hold more than anybody had shown.
  const auto known = state();
  if (state_is_current_ && command.at("state").value("version", uint64_t{0}) <= known->version) {
    command.erase("state");
    Json& lost = command.at("lost");
    lost.erase(std::remove_if(lost.begin(), lost.end(),
                              [&](const Json& id) { return !known->peer(Id::parse(id.get<std::string>()).value()); }),
               lost.end());
  }
  const Json result = commit_here(command);
  const bool done = result_of(command.at("id").get<std::string>()).has_value();
  const std::string trouble = result.value("ok", false) ? "" : result.value("error", "");
  if (!trouble.empty() && trouble != recovery_trouble_)
    spdlog::error("recovery_not_finished reason=\"{}\" again={}", trouble, !done);
  recovery_trouble_ = trouble;
  if (done) end_recovery();
}

Explained<Json> Node::recover(const std::vector<std::string>& names, const std::string& given_id) {
  const auto id = given_id.empty() ? Id::random() : Id::parse(given_id);
  if (!id) return explain("The id of a recovery is a UUID.");
  const std::string command = id->uuid();
  if (const auto before = result_of(command)) return *before;
  const Identity me = identity();
  const auto known = state();
  std::set<Id> lost;
  for (const std::string& name : names) {
    const Peer* peer = known->peer_named(name);
    if (!peer) return explain(no_peer(name));
    if (peer->id == me.node) return explain("Run this on a node that is not lost.");
    lost.insert(peer->id);
  }
  const std::weak_ptr<Consensus> looked_at = log();
  const ConsensusStatus status = log_status();
  if (status.leader != 0)
    return explain("The cluster has a majority: nothing needs to be recovered. To remove a peer: voldctl peer detach.");
  const Remains left = look_for_remains();
  if (!log_is_empty() && left.newest->retired.contains(me.voter))
    return explain("The cluster went on without this node, and other nodes know more of it: run this there.");
  std::erase_if(lost, [&](const Id& id) { return !left.newest->peer(id); });  // detached meanwhile
  const Rank mine{!log_is_empty(), status.last_term, status.last_index, true};
  for (const auto& [id, peer] : left.newest->peers) {
    if (id == me.node || left.newest->retired.contains(peer.voter)) continue;
    const auto& answer = left.answers.at(id);
    const bool named = lost.contains(id);
    if (answer && says_blank(*answer)) {
      lost.insert(id);
    } else if (named && answer) {
      return explain("Peer " + peer.name +
                     " answers, so it is not lost. Recovering without it would split the cluster in two.");
    } else if (named || peer.role != PeerRole::kVoter) {
      continue;
    } else if (!answer) {
      return explain("Peer " + peer.name + " is a voter too, does not answer (" + answer.error() +
                     ") and was not named as lost: start voldmgmt there, or name it as well if it is lost for good.");
    } else if (cannot_tell(*answer)) {
      return explain(
          "Peer " + peer.name +
          " answers, and has no log open, so that it cannot tell what it knows. Try again in a moment; if it "
          "stays so, its daemon's log says why.");
    } else if (rank_of(*answer) > mine) {
      return explain(
          "Peer " + peer.name +
          ", which is not lost, knows more than this node: run this there, so that nothing is undone that need not be.");
    }
  }
  if (auto begun = go_on(looked_at, *left.newest, lost, command); !begun) return explain(begun.error());
  std::optional<Json> result;
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, kFinishTimeout, [&] {
    const Json* found = state_->result_of(*id);
    if (found) result = *found;
    return found != nullptr;
  });
  begun_by_.clear();
  if (!result) return explain("The recovery was begun and is not finished yet: it goes on by itself.");
  return *result;
}

// Behind "a change needs a majority of the voters, and".
std::string Node::why_nobody_leads(const std::vector<std::string>& missing) const {
  if (const std::string trouble = log_trouble(); !trouble.empty())
    return "this node's own log is closed: " + trouble + " Mend that, or give the command to another node.";
  const auto known = state();
  const Identity me = identity();
  if (known->cluster.is_none() && me.standing == Identity::Standing::kJoining && me.contacts.empty())
    return "this node has lost the cluster's state, and has no peers that could know it. Bring it back: voldctl restore "
           "FILE, with a backup, or with one made of the bricks (voldctl backup FILE --from-bricks). To begin without "
           "its volumes instead, remove " +
           options_.conf_dir + "/bricks and start voldmgmt again.";
  if (known->cluster.is_none())
    return "this node does not know the cluster's state, and no other node has told it yet. Start voldmgmt on the others; "
           "if all of them have lost it: voldctl restore.";
  std::vector<std::string> blank_ones;
  for (const auto& [id, peer] : known->peers) {
    if (std::find(missing.begin(), missing.end(), peer.name) != missing.end()) continue;
    const auto answer = id == me.node ? Explained<Json>(Json{{"blank", log_is_empty()}}) : ping(peer, kPingTimeoutMs);
    if (answer && says_blank(*answer)) blank_ones.push_back(peer.name);
    const std::string trouble = answer ? answer->value("log", Json::object()).value("trouble", "") : "";
    if (!trouble.empty())
      return "the log of " + peer.name + " is closed: " + trouble + " Mend that." +
             (missing.empty() ? "" : " These peers do not answer: " + joined(missing) + ".");
  }
  const std::string blank_text = blank_ones.empty() ? "" : "these have lost their logs: " + joined(blank_ones);
  if (missing.empty())
    return (blank_ones.empty() ? "they have not agreed on a leader yet"
                               : blank_text + ", and the newest is being looked for") +
           ". Try again in a moment.";
  return "these peers do not answer: " + joined(missing) + (blank_ones.empty() ? "" : "; " + blank_text) +
         ". Start voldmgmt where it does not answer; if they are lost for good: voldctl peer recover.";
}

}  // namespace voldfs::mgmt
