#include <spdlog/spdlog.h>

#include <thread>

#include "brick/base/clock.h"
#include "brick/base/host.h"
#include "brick/base/json_input.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/member/node.h"
#include "mgmt/util/refusals.h"
#include "mgmt/util/secret.h"

// How a node comes into a cluster: `voldctl peer probe`, what the other side does, and how one comes back that has lost
// its log.

namespace voldfs::mgmt {

namespace {

constexpr int kProbeTimeoutMs = 3000;
constexpr int kJoinTimeoutMs = 15'000;
constexpr int64_t kBusyPatienceMs = 10'000;  // with nodes that are being taken into a cluster

// Who votes, and where: for a node that does not have the state yet.
Json contacts_in(const ClusterState& state) {
  Json contacts = Json::array();
  for (const auto& [id, peer] : state.peers) {
    if (!state.retired.contains(peer.voter)) contacts.push_back(peer_to_json(peer));
  }
  return contacts;
}

// A voice to the node that is probed. `tls` is made of its own secret, for it may not have the cluster's yet: so it
// proves to be the node whose token was given, before it is told anything, and this one that it was given the token.
// `foreign`, if not null: whether it has another secret than that.
Explained<Json> ask_probed(const Node::Probe& probe, const std::shared_ptr<const Tls>& tls, const Json& body,
                           bool* foreign = nullptr) {
  auto verdict = Tls::Other::Verdict::kUnknown;
  const auto reply = http_call({"", probe.address, probe.port, tls, &verdict}, "POST", "/v1/local/probe", body.dump(),
                               kProbeTimeoutMs);
  if (foreign) *foreign = verdict == Tls::Other::Verdict::kForeign;
  if (verdict == Tls::Other::Verdict::kForeign && !probe.token.empty())
    return explain("This is not the token of the node at " + endpoint_text(probe.address, probe.port) +
                   ": `voldctl peer token` prints it there. (Or somebody else answers in its place.)");
  if (verdict == Tls::Other::Verdict::kForeign)
    return explain("The node at " + endpoint_text(probe.address, probe.port) +
                   " does not know this cluster's secret: run `voldctl peer token` there, and " +
                   "`voldctl peer probe " + probe.address + " --token=TOKEN` here, or copy /etc/voldfs/secret to it.");
  if (!reply) return explain(reply.error());
  const Json json = parse_json_or_null(reply->body, kStateJson);
  if (!json.is_object()) return explain("The node at " + probe.address + " did not answer as a voldmgmt does.");
  if (json.contains("error")) return explain(json.value("error", ""));
  return json;
}

}  // namespace

// What a probe is to commit, tried first, so that the node is not torn from its own cluster for nothing.
Explained<Json> Node::plan_probe(const Probe& probe, Peer& peer) const {
  const auto known = state();
  Json command;
  if (probe.replace.empty()) {
    command = new_command("peer-add", {{"peer", peer_to_json(peer)}});
  } else {
    const Peer* old = known->peer_named(probe.replace);
    if (!old) return explain(no_peer(probe.replace));
    if (old->id == identity().node) return explain("Peer " + probe.replace + " is this node itself.");
    if (!known->retired.contains(old->voter) && ping(*old, kProbeTimeoutMs))
      return explain("Peer " + probe.replace +
                     " answers, so it is not lost. Stop it for good before another takes its place.");
    const Peer there = peer;
    peer = *old;
    peer.address = there.address;
    peer.api_port = there.api_port;
    peer.raft_port = there.raft_port;
    peer.voter = there.voter;
    command = new_command("peer-takeover", {{"peer", peer_to_json(peer)}, {"was", old->voter}});
  }
  ClusterState trial = *known;
  if (const Json tried = trial.apply(command); !tried.value("ok", false)) return explain(tried.value("error", ""));
  if (auto within = check_limits(trial, command); !within) return explain(within.error());
  return command;
}

// While this node takes another in, it is not taken in itself: three that probe each other would each give up their own
// cluster for one that is no more.
class Node::Probing {
 public:
  explicit Probing(Node& node) : node_(node) {
    const std::lock_guard change(node.change_log_);
    can_ = node.identity().standing != Identity::Standing::kJoining;
    node.probing_ += can_;
  }
  ~Probing() {
    const std::lock_guard change(node_.change_log_);
    node_.probing_ -= can_;
  }
  Probing(const Probing&) = delete;
  Probing& operator=(const Probing&) = delete;
  explicit operator bool() const { return can_; }

 private:
  Node& node_;
  bool can_ = false;
};

// Nodes that probe each other at once, as a script does that runs on all of them, come to one cluster one after the
// other.
Explained<Json> Node::probe(const Probe& probe) {
  const Identity me = identity();
  if (me.standing == Identity::Standing::kJoining &&
      me.contacts.empty())  // nobody is taking it in: it waits for a person
    return explain("Nothing was changed: " + why_nobody_leads({}));
  const int64_t deadline = boottime_ms() + kBusyPatienceMs;
  for (;;) {
    auto result = try_probe(probe);
    if (!result || !result->value("busy", false)) return result;
    if (boottime_ms() > deadline)
      return explain("Nothing was changed: this node or the one at " + probe.address +
                     " is just being taken into a cluster. Try again in a moment.");
    std::this_thread::sleep_for(std::chrono::milliseconds(50 + random_voter() % 500));
  }
}

// The peer that answers at this address as the node that it is known for.
std::optional<Peer> Node::member_at(const std::string& address, uint16_t port) const {
  const auto known = state();
  for (const auto& [id, peer] : known->peers) {
    if (peer.address != address || peer.api_port != port || known->retired.contains(peer.voter)) continue;
    if (ping(peer, kProbeTimeoutMs)) return peer;
  }
  return std::nullopt;
}

// Until the new member is up to date, and has its vote if it is to have one: before that it does not count when another
// is lost. False: that takes long.
bool Node::await_member(const Peer& peer, uint64_t version) const {
  const auto known = state();
  const Peer* added = known->peer(peer.id);
  const bool to_vote = added && added->role == PeerRole::kVoter;
  const int64_t deadline = boottime_ms() + kJoinTimeoutMs;
  while (boottime_ms() < deadline) {
    const auto ping = call_peer(peer, "GET", "/v1/local/ping", nullptr, kProbeTimeoutMs);
    if (ping && ping->value("version", uint64_t{0}) >= version && (!to_vote || ping->value("votes", false)))
      return true;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  return false;
}

// What a probe says of a node that is a peer already. It may not have the log yet: an earlier probe was told so, or
// ended before.
Json Node::already(const Peer& peer) const {
  return {{"ok", true},
          {"already", true},
          {"peer", peer_to_json(peer)},
          {"caught_up", await_member(peer, state()->version)}};
}

// Probe, of this side: ask the node who it is, hand it the cluster's secret and its place, then commit. A node that was
// handed a place that was never committed waits, and takes another.
Explained<Json> Node::try_probe(const Probe& probe) {
  const Probing probing(*this);
  if (!probing) return Json{{"busy", true}};
  const auto given = from_hex(probe.token);
  if (!probe.token.empty() && (!given || given->size() != kClusterSecretSize))
    return explain("The token has 64 hexadecimal digits: `voldctl peer token` prints it on the node that is to join.");
  // Also with the token that it had before it joined.
  if (const auto member = member_at(probe.address, probe.port)) return already(*member);
  const Identity me = identity();
  const std::string secret = this->secret();
  auto tls = probe.token.empty() ? credentials().tls : tls_of(*given);
  const Json who = {{"step", "who"}, {"cluster", me.cluster.uuid()}};
  bool foreign = false;
  auto there = ask_probed(probe, tls, who, &foreign);
  if (foreign && !probe.token.empty()) {
    // An earlier probe that was cut off has given it this cluster's secret.
    auto joining = ask_probed(probe, credentials().tls, who, &foreign);
    if (!foreign) {
      there = std::move(joining);
      tls = credentials().tls;
    }
  }
  if (!there) return explain(there.error());
  auto peer = peer_from_json(there->value("peer", Json()));
  if (!peer) return explain(peer.error());
  peer->address = probe.address;
  peer->api_port = probe.port;
  peer->witness = probe.witness;
  const auto known = state();
  if (const Peer* old = known->peer(peer->id); old && old->voter == peer->voter) {
    // It answers here, and the others look for it elsewhere: a probe does not change that.
    if (old->address != probe.address)
      return explain(
          "The node at " + probe.address + " is the peer " + old->name + " already, which the cluster looks for at " +
          old->address + ". If it has moved: voldctl peer set-address " + old->name + " " + probe.address +
          ". If it is a copy of that machine: voldmgmt(8), \"FILES\", says how it becomes a node of its own.");
    return already(*old);
  }
  Json contacts = contacts_in(*known);
  if (contacts.empty()) return explain("This node's own cluster is not ready yet. Try again in a moment.");
  // One that was a member once, and is none any more, begins anew; its old vote is refused.
  const Peer* member = known->peer(peer->id);
  const bool anew = !member || known->retired.contains(member->voter);
  peer->voter = random_voter();  // for the plan; it says itself which one it takes
  auto command = plan_probe(probe, *peer);
  if (!command) return explain(command.error());
  // From here on the node gives up its own cluster for this one.
  if (const auto led = await_leader(); !led) return explain(led.error());
  auto joined = ask_probed(probe, tls,
                           {{"step", "join"},
                            {"anew", anew},
                            {"cluster", me.cluster.uuid()},
                            {"incarnation", me.incarnation.uuid()},
                            {"secret", to_hex(secret)},
                            {"contacts", std::move(contacts)},
                            {"peer", peer_to_json(*peer)}});
  if (!joined || joined->value("busy", false)) return joined;
  fault_point("probe.joined");
  peer->voter = joined->at("voter").get<uint64_t>();
  (*command)["peer"] = peer_to_json(*peer);
  Json result = commit(*command);
  if (!result.value("ok", false)) return explain(result.value("error", ""));
  result["peer"] = peer_to_json(*peer);
  result["caught_up"] = await_member(*peer, result.value("version", uint64_t{0}));
  return result;
}

// Probe, of the other side.
Explained<Json> Node::answer_probe(const Json& body) {
  const auto cluster = Id::parse(body.at("cluster").get<std::string>());
  if (!cluster) return explain("The probe names no cluster.");
  const std::lock_guard change(change_log_);
  Identity me = identity();
  const auto known = state();
  const bool member =
      me.cluster == *cluster && me.standing == Identity::Standing::kMember && !body.value("anew", false);
  const bool left = !known->cluster.is_none() && !known->peer(me.node);  // it was detached, and knows
  if (!member && !left && me.cluster != *cluster) {
    const bool waiting = me.standing == Identity::Standing::kJoining && known->peers.empty();
    if (!waiting && (known->peers.size() > 1 || !known->volumes.empty()))
      return explain(
          "The node " + me.name + " is part of another cluster, with " + std::to_string(known->peers.size()) +
          " peers and " + std::to_string(known->volumes.size()) +
          " volumes. To join that one, run `voldctl peer probe` there, and name this node; to take it into this one, delete its volumes and detach it there first.");
  }
  if (body.at("step") == "who" || member) return Json{{"peer", peer_to_json(self(me))}, {"voter", me.voter}};

  // Whoever has handed it a place is about to commit it.
  const bool promised = me.standing == Identity::Standing::kJoining && me.cluster != *cluster &&
                        boottime_ms() < joined_ms_ + kBusyPatienceMs / 2;
  if (probing_ > 0 || promised) return Json{{"busy", true}};
  const auto secret = from_hex(body.at("secret").get<std::string>());
  const auto incarnation = Id::parse(body.at("incarnation").get<std::string>());
  if (!secret || secret->size() != kClusterSecretSize || !incarnation) return explain("The probe carries no secret.");
  const auto place = peer_from_json(body.at("peer"));
  if (!place) return explain(place.error());
  me.node = place->id;  // its own, or that of the peer whose place it takes
  me.name = place->name;
  me.cluster = *cluster;
  me.incarnation = *incarnation;
  me.voter = random_voter();
  me.standing = Identity::Standing::kJoining;
  if (auto taken = me.take_contacts(body.at("contacts")); !taken) return explain(taken.error());
  fault_point("join.begin");
  // Before the place: a node that has that alone cannot ask the others what has become of it, and would wait for ever.
  if (auto saved = save_secret(*secret); !saved) return explain(saved.error());
  fault_point("join.secret");
  joined_ms_ = boottime_ms();
  close_log();
  if (auto aside = set_log_aside("former"); !aside) return explain(aside.error());
  fault_point("join.aside");
  if (auto saved = save(me); !saved) return explain(saved.error());
  fault_point("join.saved");
  {
    const std::lock_guard lock(mutex_);
    identity_ = me;
    take_secret(*secret);
    state_ = std::make_shared<const ClusterState>();
  }
  if (auto opened_log = open_log(); !opened_log) return explain(opened_log.error());
  spdlog::info("joining cluster={} voter={}", me.cluster.uuid(), me.voter);
  return Json{{"peer", peer_to_json(self(me))}, {"voter", me.voter}};
}

Explained<Json> Node::renew_peer(const Json& request) {
  const auto id = Id::parse(request.at("peer").get<std::string>());
  fault_point("renew.asked");
  const auto known = state();
  const Peer* peer = id ? known->peer(*id) : nullptr;
  if (!peer) return explain("This node is not a peer of the cluster any more.");
  const auto voter = request.at("voter").get<uint64_t>();
  // The cluster had taken it, and has given it up before the peer had the log: it was as good as lost. (With another
  // number in that place it is another machine's by now.)
  if (peer->voter == voter && known->retired.contains(voter)) return Json{{"ok", false}, {"retired", true}};
  // Whoever leads may have another number than the one that asks knows, and it could not answer that one.
  if (peer->voter == voter) return Json{{"ok", true}, {"contacts", contacts_in(*known)}};
  // A machine that was handed the place of a lost peer asks too, before the takeover is committed. With its number
  // alone it would be looked for where the lost one was. And a request may be older than the number that the node has
  // now, which it would retire.
  if (request.value("raft_port", peer->raft_port) != peer->raft_port) return Json{{"ok", false}};
  const auto there = ping(*peer, kProbeTimeoutMs);
  if (!there || there->value("voter", voter) != voter) return Json{{"ok", false}};
  fault_point("renew.begin");
  const std::weak_ptr<Consensus> looked_at = log();
  const ConsensusStatus status = log_status();
  if (log_is_empty()) return explain("This node waits for the others itself.");
  if ((status.leader == 0 || status.leader == peer->voter) && is_other_of_two(*peer)) {
    const std::lock_guard change(change_log_);
    if (is_still_open(looked_at)) {
      spdlog::warn("goes_on_alone lost={} reason=\"the other of two voters lost its memory\"", peer->name);
      if (auto opened = open_log_alone(); !opened) return explain(opened.error());
    }
  }
  Json result = commit(new_command("peer-renew", {{"peer", id->uuid()}, {"voter", voter}, {"was", peer->voter}}));
  if (result.value("ok", false)) result["contacts"] = contacts_in(*state());
  return result;
}

}  // namespace voldfs::mgmt
