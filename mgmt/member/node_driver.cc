#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <future>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/member/node.h"

// The driver: a thread that wakes a few times a second. It makes the members of the log those of the state (leader
// alone), finds out that the log's directory has been touched, and looks for a place among the others where this node
// has lost its own.

namespace voldfs::mgmt {

namespace {

constexpr auto kDrivePeriod = std::chrono::milliseconds(200);
constexpr int64_t kLeftOutMs = 2'000;  // without a leader: the others are asked whether they have one
// Election times, above what a probe takes to commit the place that it has handed out.
constexpr int64_t kPlaceElections = 20;
constexpr int kDriverTimeoutMs = 700;
// For a change of the log's members. libraft gives up itself on one that does not take the log, after 5 s without a
// sign of it, and takes no other change before.
constexpr auto kMembersTimeout = std::chrono::seconds(6);

// Starts a change, and waits for it. Whether it is agreed on.
template <class Start>
bool is_done(Start start) {
  auto done = std::make_shared<std::promise<Outcome>>();
  auto future = done->get_future();
  start([done](Outcome outcome) { done->set_value(outcome); });
  return future.wait_for(kMembersTimeout) == std::future_status::ready && future.get() == Outcome::kCommitted;
}

}  // namespace

void Node::drive() {
  int64_t next_look_ms = boottime_ms() + kLeftOutMs;
  for (;;) {
    {
      std::unique_lock lock(mutex_);
      wake_.wait_for(lock, kDrivePeriod);
      if (stopping_) return;
    }
    mend_log();
    const ConsensusStatus status = log_status();
    if (identity().standing == Identity::Standing::kJoining) fault_point("join.waiting");
    note_membership();
    mend_secret();
    if (recovering()) finish_recovery();
    else if (status.leading) drive_members(status);
    if (identity().standing == Identity::Standing::kJoining) ask_for_renewal();
    if (status.leader != 0) next_look_ms = boottime_ms() + kLeftOutMs;
    if (boottime_ms() < next_look_ms) continue;
    if (!log()) reopen_log();
    else look_for_others();
    next_look_ms = boottime_ms() + kLeftOutMs;
  }
}

// Nobody leads this node, and perhaps the others.
void Node::look_for_others() {
  const uint64_t voter = identity().voter;
  const Json theirs = ask_majority();
  if (is_left_out(theirs)) leave_cluster();
  else if (theirs.is_null()) recover_by_itself();
  else if (is_refused_standby(theirs)) take_new_number(voter);
  else take_contacts(theirs);
}

// What others do to its files is noticed at once, not only when it is read the next time, which all nodes may do
// together. One that has closed itself, for its disk fails, is opened again by drive().
void Node::mend_log() {
  const std::unique_lock change(change_log_, std::try_to_lock);  // whoever has it is changing the log itself
  if (!change) return;
  if (log_touched()) {
    close_log();
    if (auto begun = replace_lost_log("its files were touched"); !begun)
      spdlog::error("log_not_begun_again reason=\"{}\"", begun.error());
  } else if (const std::string trouble = log_status().trouble; !trouble.empty()) {
    close_log();
    const std::lock_guard lock(mutex_);
    log_trouble_ = trouble;
  }
}

// After one that could not be opened, or has closed itself: the disk fails or was full, or another program had its
// port.
void Node::reopen_log() {
  const std::lock_guard change(change_log_);
  if (log()) return;
  const auto opened = open_log();
  if (opened) return;
  spdlog::error("log_not_opened reason=\"{}\"", opened.error());
  const std::lock_guard lock(mutex_);
  log_trouble_ = opened.error();
}

// REQUIRES: change_log_ is held.
bool Node::log_touched() {
  if (!log()) return false;
  if (log_hands_.seen()) return true;
  struct stat st {};
  if (::stat(log_dir().c_str(), &st) != 0 || st.st_ino != log_inode_) return true;
  // libraft keeps two files of term and vote, of which there is at least one once it has promised anything.
  return log_status().term > 0 && ::stat((log_dir() + "/metadata1").c_str(), &st) != 0 &&
         ::stat((log_dir() + "/metadata2").c_str(), &st) != 0;
}

void Node::drive_members(const ConsensusStatus& status) {
  // A leader that has just been started has applied nothing yet of what its log holds, and knows the past from its
  // files alone: it would begin anew what is there, or undo what has been changed since.
  if (!log_is_replayed_) return;
  const auto known = state();
  const Identity me = identity();
  if (has_no_cluster_) {
    const Json peer = peer_to_json(self(me));
    if (known->cluster.is_none()) {
      commit_here(new_command(
          "cluster-init", {{"cluster", me.cluster.uuid()}, {"incarnation", me.incarnation.uuid()}, {"peer", peer}}));
    } else {
      // A new log in place of a lost one. The last entries may be missing from what is known: another incarnation.
      std::string id;
      {
        const std::lock_guard lock(mutex_);
        id = begun_by_;
      }
      commit_here(new_command("cluster-replace",
                              {{"state", known->to_json()},
                               {"peers", Json::array({peer})},
                               {"incarnation", Id::random().uuid()},
                               {"blank", true}},
                              id));
    }
    return;
  }
  const auto running = log();
  if (running && state_is_current_) place_peers(*running, status, *known);
}

// One step at a time: the log takes one change of its members at a time. A peer that does not take the log holds up no
// other: next is the turn of those behind it.
void Node::place_peers(Consensus& running, const ConsensusStatus& status, const ClusterState& known) {
  const uint64_t mine = identity().voter;
  std::map<uint64_t, MemberRole> members;
  for (const Member& member : status.members) members[member.voter] = member.role;
  for (const auto& [voter, role] : members) {
    if (known.peer_of_voter(voter) && !known.retired.contains(voter)) continue;
    if (voter == mine) running.transfer(0);
    else is_done([&, voter = voter](auto done) { running.remove(voter, done); });
    return;
  }
  const auto role_of = [](const Peer& peer) {
    return peer.role == PeerRole::kVoter ? MemberRole::kVoter : MemberRole::kStandby;
  };
  const Peer* next = nullptr;
  bool is_to_hand_over = false;
  for (const auto& [id, peer] : known.peers) {
    if (known.retired.contains(peer.voter)) continue;
    const auto member = members.find(peer.voter);
    const bool is_placed = member != members.end() && member->second == role_of(peer);
    // Who is looked for elsewhere, until it moves there, cannot be answered by a node that starts meanwhile.
    if (peer.voter == mine) is_to_hand_over = !is_placed || peer.address != options_.address;
    else if (!is_placed && (!next || (next->id <= not_placed_ && not_placed_ < id))) next = &peer;
  }
  bool is_placed = false;
  if (next && members.contains(next->voter)) {
    fault_point("members.assign");
    is_placed = is_done([&](auto done) { running.assign(next->voter, role_of(*next), done); });
  } else if (next) {
    is_placed = is_done([&](auto done) { running.add(next->voter, done); });
  }
  if (next && !is_placed) not_placed_ = next->id;
  // When the others are in their places, for before there may be nobody to take it; or one of them does not get there.
  if (is_to_hand_over && !is_placed) running.transfer(0);
}

// Keeps the way to the peers where it survives the loss of the log.
void Node::note_membership() {
  const std::unique_lock change(change_log_, std::try_to_lock);  // whoever has it may be saving another identity
  if (!change) return;
  Identity changed;
  {
    const std::lock_guard lock(mutex_);
    changed = identity_;
    const Peer* me = state_->peer(identity_.node);
    if (state_->cluster != identity_.cluster || !me || me->voter != identity_.voter) return;
    if (state_ == outdated_.lock()) return;
    changed.standing = Identity::Standing::kMember;
    changed.incarnation = state_->incarnation;
    changed.name = me->name;
    changed.contacts.clear();
    changed.contact_api_ports.clear();
    for (const auto& [id, peer] : state_->peers) {
      if (state_->retired.contains(peer.voter)) continue;
      changed.contacts[peer.voter] = {peer.address, peer.raft_port};
      changed.contact_api_ports[peer.voter] = peer.api_port;
    }
    if (log_ && identity_.standing == Identity::Standing::kJoining && log_->status().applied == 0) return;
    identity_ = changed;
  }
  // Unchanged files are left alone; touched ones are mended.
  if (auto saved = save(changed); !saved) spdlog::warn("identity_not_saved reason=\"{}\"", saved.error());
}

Peer Node::contact(uint64_t voter) const {
  const std::lock_guard lock(mutex_);
  Peer peer;
  const auto endpoint = identity_.contacts.find(voter);
  const auto port = identity_.contact_api_ports.find(voter);
  if (endpoint == identity_.contacts.end() || port == identity_.contact_api_ports.end()) return peer;
  peer.address = endpoint->second.address;
  peer.api_port = port->second;
  peer.voter = voter;
  return peer;
}

// Any peer passes it on; until one can, this node waits without a vote.
void Node::ask_for_renewal() {
  const Identity me = identity();
  const Json request = {{"peer", me.node.uuid()}, {"voter", me.voter}, {"raft_port", options_.raft_port}};
  for (const auto& [voter, endpoint] : me.contacts) {
    const Peer peer = contact(voter);
    if (peer.api_port == 0 || (peer.address == options_.address && peer.api_port == options_.api_port)) continue;
    const auto answer = call_peer(peer, "POST", "/v1/local/renew", request, 12'000);
    if (answer && answer->value("retired", false)) return take_new_number(me.voter);
    if (!answer || !answer->value("ok", false)) continue;
    Identity renewed = me;
    if (!renewed.take_contacts(answer->value("contacts", Json::array()))) continue;
    const std::lock_guard lock(mutex_);
    if (identity_.voter != me.voter) return;
    identity_.contacts = renewed.contacts;
    identity_.contact_api_ports = renewed.contact_api_ports;
    return;
  }
}

// The others go on, and this node was away while they moved: any of them that it still finds knows where they are.
void Node::take_contacts(const Json& theirs) {
  const std::lock_guard lock(mutex_);
  // The log may have brought as much while they were asked; that state would count as outdated until the next change.
  const bool is_same_incarnation = theirs.value("incarnation", "") == state_->incarnation.uuid();
  if (is_same_incarnation && theirs.value("version", uint64_t{0}) <= state_->version) return;
  if (theirs.value("cluster", "") != identity_.cluster.uuid() || !identity_.take_contacts(theirs.at("peers"))) return;
  outdated_ = state_;
}

// The state of this node's cluster, as one of those who were its peers tells it that has a majority; null: none has.
Json Node::ask_majority() const {
  std::vector<std::future<Json>> asked;
  for (const auto& [voter, endpoint] : identity().contacts)
    asked.push_back(std::async(std::launch::async, [this, voter = voter] { return ask_with_majority(voter); }));
  Json newest;
  for (std::future<Json>& answer : asked) {
    Json theirs = answer.get();
    if (theirs.is_null()) continue;
    if (newest.is_null() || theirs.value("version", uint64_t{0}) > newest.value("version", uint64_t{0}))
      newest = std::move(theirs);
  }
  return newest;
}

// As one of them tells it; null: it does not answer, or has no majority.
Json Node::ask_with_majority(uint64_t voter) const {
  const Identity me = identity();
  const Peer peer = contact(voter);
  if (peer.api_port == 0 || voter == me.voter) return nullptr;
  const auto answer = call_peer(peer, "GET", "/v1/state?volume=", nullptr, kDriverTimeoutMs);
  if (!answer || !answer->contains("known") || !answer->at("known").value("quorum", false)) return nullptr;
  const Json& theirs = answer->at("state");
  return theirs.value("cluster", "") == me.cluster.uuid() ? theirs : Json();
}

// Whether the others go on without this node: it was detached, or handed a place that was never committed. One that
// knows less than this node does not tell, nor one without a majority. A node that holds bricks is never detached: if
// it is missing there (they went back to a backup), its bricks are not to be given up.
bool Node::is_left_out(const Json& theirs) const {
  const Identity me = identity();
  const auto known = state();
  for (const auto& [name, volume] : known->volumes) {
    for (const auto& [brick, owner] : volume->owners) {
      if (owner == me.node) return false;
    }
  }
  // A node that is detached right after the probe has never noted that it was a member.
  const bool was_member = me.standing == Identity::Standing::kMember || known->retired.contains(me.voter);
  if (was_member && !known->cluster.is_none() && !known->peer(me.node)) return true;  // it has seen it happen
  // One that has seen it and lost its log since has another number, and knows as much as they do.
  const uint64_t telling = known->peer(me.node) ? known->version + 1 : known->version;
  if (theirs.is_null() || theirs.value("version", uint64_t{0}) < telling) return false;
  const Json& peers = theirs.at("peers");
  return std::none_of(peers.begin(), peers.end(),
                      [&](const Json& each) { return each.value("id", "") == me.node.uuid(); });
}

// Whether the others have begun the log anew and have no use for the one that this node has. A stand-by alone: a voter
// that was given up may have gone on with others, and an administrator has decided against that.
bool Node::is_refused_standby(const Json& theirs) const {
  const Identity me = identity();
  const auto known = state();
  const Peer* const self = known->peer(me.node);
  if (!self || self->role != PeerRole::kStandby || me.standing != Identity::Standing::kMember) return false;
  const Json &peers = theirs.at("peers"), &retired = theirs.at("retired");
  // With another number there, it is another machine that has taken this one's place.
  const bool is_peer = std::any_of(peers.begin(), peers.end(), [&](const Json& each) {
    return each.value("id", "") == me.node.uuid() && each.value("voter", uint64_t{0}) == me.voter;
  });
  return is_peer && std::find(retired.begin(), retired.end(), Json(me.voter)) != retired.end();
}

// A cluster of one again, without volumes.
void Node::leave_cluster() {
  const std::lock_guard change(change_log_);
  const Identity before = identity();
  if (before.standing == Identity::Standing::kJoining && !state()->retired.contains(before.voter) &&
      boottime_ms() < joined_ms_ + kPlaceElections * options_.election_ms)
    return;
  spdlog::warn("left_out cluster={} next=\"a cluster of its own\"", before.cluster.uuid());
  close_log();
  if (auto aside = set_log_aside("former"); !aside) spdlog::error("log_not_set_aside reason=\"{}\"", aside.error());
  fault_point("leave.aside");
  {
    const std::lock_guard lock(mutex_);
    identity_ = Identity::make(before.name);
    identity_.node = before.node;
    state_ = std::make_shared<const ClusterState>();
  }
  if (auto opened = open_log(); !opened) spdlog::error("log_not_begun reason=\"{}\"", opened.error());
}

}  // namespace voldfs::mgmt
