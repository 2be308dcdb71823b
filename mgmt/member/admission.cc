#include "mgmt/member/admission.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <thread>

#include "brick/base/clock.h"
#include "brick/base/host.h"
#include "brick/base/text/json_input.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/refusals.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace {

constexpr int kProbeTimeoutMs = 3000;
constexpr int kCatchUpTimeoutMs = 15'000;

// The peers that are not retired, for a node that does not have the state yet.
Json contacts_in(const ClusterState& state) {
  Json contacts = Json::array();
  for (const auto& [id, peer] : state.peers) {
    if (!state.retired.contains(peer.voter)) contacts.push_back(peer_to_json(peer));
  }
  return contacts;
}

// Sends one step of a probe. `tls` is made from the probed node's own secret, so the handshake proves to both sides
// that they share the token before anything is sent. `foreign`, if not null, reports that the node has another secret.
Explained<Json> send_probe_step(const Probe& probe, const std::shared_ptr<const Tls>& tls, const Json& body,
                                bool* foreign = nullptr) {
  auto verdict = Tls::Other::Verdict::kUnknown;
  const auto reply = http_call({"", probe.address, probe.port, tls, &verdict}, "POST", "/v1/local/probe", body.dump(),
                               kProbeTimeoutMs);
  if (foreign) *foreign = verdict == Tls::Other::Verdict::kForeign;
  if (verdict == Tls::Other::Verdict::kForeign && !probe.token.empty())
    return explain("The token does not match the server at " + endpoint_text(probe.address, probe.port) +
                   ". Run `voldctl peer token` there to print its token, and check that the address is correct.");
  if (verdict == Tls::Other::Verdict::kForeign)
    return explain("The server at " + endpoint_text(probe.address, probe.port) +
                   " does not have this cluster's secret. Run `voldctl peer token` there, and then " +
                   "`voldctl peer probe " + probe.address +
                   " --token=TOKEN` here. Alternatively, copy /etc/voldfs/secret to that server.");
  if (!reply) return explain(reply.error());
  const Json json = parse_json_or_null(reply->body, kStateJson);
  if (!json.is_object()) return explain("The program at " + probe.address + " did not send a valid voldmgmt reply.");
  if (json.contains("error")) return explain(json.value("error", ""));
  return json;
}

// For a new node that has the name or the address of a silent peer.
std::string successor_advice(const Peer& silent, const Peer& node) {
  const bool has_its_name = silent.name == node.name;
  return fmt::format(
      "The server at {0} is new, but has the same {1} as server {2}, which does not respond. If {2} was "
      "reinstalled or replaced, run this command again with --replace={2}. If it still exists, first run: "
      "voldctl peer {3} {2} {4}.",
      node.address, has_its_name ? "name" : "address", silent.name, has_its_name ? "rename" : "set-address",
      has_its_name ? "NEWNAME" : "ADDRESS");
}

// Holds Joiner::block_joining() for a scope.
class JoinBlocker {
 public:
  explicit JoinBlocker(Joiner& joiner) : joiner_(joiner), is_held_(joiner.block_joining()) {}
  ~JoinBlocker() {
    if (is_held_) joiner_.allow_joining();
  }
  JoinBlocker(const JoinBlocker&) = delete;
  JoinBlocker& operator=(const JoinBlocker&) = delete;
  explicit operator bool() const { return is_held_; }

 private:
  Joiner& joiner_;
  const bool is_held_;
};

}  // namespace

// Nodes may probe each other at the same time, as when one script runs on all of them. A random backoff lets them join
// one after another.
Explained<Json> Admission::probe(const Probe& probe) {
  const Identity me = local_.identity();
  if (me.standing == Identity::Standing::kJoining && me.contacts.empty())  // it waits for `voldctl restore`
    return explain("Nothing was changed: " + quorum_.why_nobody_leads({}));
  const int64_t deadline = boottime_ms() + kProbeBusyTimeoutMs;
  for (;;) {
    auto result = try_probe(probe);
    if (!result || !result->value("busy", false)) return result;
    if (boottime_ms() > deadline)
      return explain("Nothing was changed: this server or the one at " + probe.address +
                     " is currently joining a cluster. Try again in a moment.");
    std::this_thread::sleep_for(std::chrono::milliseconds(50 + random_voter() % 500));
  }
}

Explained<Json> Admission::try_probe(const Probe& probe) {
  const JoinBlocker blocker(joiner_);
  if (!blocker) return Json{{"busy", true}};
  const auto token_secret = from_hex(probe.token);
  if (!probe.token.empty() && (!token_secret || token_secret->size() != kClusterSecretSize))
    return explain(
        "The token must have 64 hexadecimal digits. To print it, run `voldctl peer token` on the server that you "
        "want to add.");
  // A repeated probe succeeds even with the token that the node had before it joined.
  if (const auto member = find_member(probe.address, probe.port)) return already_member(*member);
  const Identity me = local_.identity();
  const std::string secret = local_.secret();
  auto candidate = identify(probe, token_secret.value_or(""), me.cluster);
  if (!candidate) return explain(candidate.error());
  Peer& peer = candidate->peer;
  const auto known = local_.state();
  const Peer* const listed = known->peer(peer.id);
  if (listed && listed->voter == peer.voter) {
    if (listed->address != probe.address)
      return explain("The server at " + probe.address + " is already in the cluster as " + listed->name +
                     ", with the address " + listed->address +
                     ". If its address has changed, run: voldctl peer set-address " + listed->name + " " +
                     probe.address +
                     ". If it is a clone of that server, reset its identity as described under FILES in voldmgmt(8).");
    return already_member(*listed);
  }
  Json contacts = contacts_in(*known);
  if (contacts.empty()) return explain("The cluster on this server is not ready yet. Try again in a moment.");
  // A former member must drop its log, because its old voter number is refused.
  const bool anew = !listed || known->retired.contains(listed->voter);
  peer.voter = random_voter();  // a placeholder; the node chooses its own number
  auto command = plan_command(probe, peer, candidate->commands_format);
  if (!command) return explain(command.error());
  // The next step makes the node give up its own cluster, so the commit must be possible.
  if (const auto led = quorum_.await_leader(); !led) return explain(led.error());
  auto joined = send_probe_step(probe, candidate->tls,
                                {{"step", "join"},
                                 {"anew", anew},
                                 {"cluster", me.cluster.uuid()},
                                 {"incarnation", me.incarnation.uuid()},
                                 {"secret", to_hex(secret)},
                                 {"contacts", std::move(contacts)},
                                 {"peer", peer_to_json(peer)}});
  if (!joined || joined->value("busy", false)) return joined;
  fault_point("probe.joined");
  peer.voter = joined->at("voter").get<uint64_t>();
  (*command)["peer"] = peer_to_json(peer);
  Json result = proposer_.commit(*command);
  if (!result.value("ok", false)) return explain(result.value("error", ""));
  result["peer"] = peer_to_json(peer);
  result["caught_up"] = await_caught_up(peer, result.value("version", uint64_t{0}));
  return result;
}

// Returns the peer that the state has at this address, if it answers there.
std::optional<Peer> Admission::find_member(const std::string& address, uint16_t port) const {
  const auto known = local_.state();
  for (const auto& [id, peer] : known->peers) {
    if (peer.address != address || peer.api_port != port || known->retired.contains(peer.voter)) continue;
    if (peers_.ping(peer, kProbeTimeoutMs)) return peer;
  }
  return std::nullopt;
}

// Sends the step "who".
Explained<Admission::Candidate> Admission::identify(const Probe& probe, const std::string& token_secret,
                                                    const Id& cluster) const {
  auto tls = probe.token.empty() ? local_.tls() : local_.make_tls(token_secret);
  const Json who = {{"step", "who"}, {"cluster", cluster.uuid()}};
  bool foreign = false;
  auto answer = send_probe_step(probe, tls, who, &foreign);
  if (foreign && !probe.token.empty()) {
    // An interrupted probe may have given the node this cluster's secret already.
    auto second = send_probe_step(probe, local_.tls(), who, &foreign);
    if (!foreign) {
      answer = std::move(second);
      tls = local_.tls();
    }
  }
  if (!answer) return explain(answer.error());
  auto peer = peer_from_json(answer->value("peer", Json()));
  if (!peer) return explain(peer.error());
  peer->address = probe.address;
  peer->api_port = probe.port;
  peer->witness = probe.witness;
  return Candidate{std::move(*peer), std::move(tls), answer->value("commands_format", 0u)};
}

// Returns the command that admits `peer`, after a dry run, so that the node does not leave its own cluster in vain. For
// a takeover, `peer` becomes the entry of the lost peer, at the new address.
Explained<Json> Admission::plan_command(const Probe& probe, Peer& peer, uint32_t commands_format) const {
  const auto known = local_.state();
  Json command;
  if (probe.replace.empty()) {
    for (const auto& [id, other] : known->peers) {
      const bool has_its_address = other.address == peer.address && other.api_port == peer.api_port;
      if (id != peer.id && (has_its_address || other.name == peer.name) && !peers_.ping(other, kProbeTimeoutMs))
        return explain(successor_advice(other, peer));
    }
    command = new_command(PeerAdd{peer, commands_format});
  } else {
    const Peer* old = known->peer_named(probe.replace);
    if (!old) return explain(no_peer(probe.replace));
    if (old->id == local_.identity().node)
      return explain("Server " + probe.replace + " is the local server, and cannot be replaced from here.");
    if (!known->retired.contains(old->voter) && peers_.ping(*old, kProbeTimeoutMs))
      return explain("Server " + probe.replace +
                     " is still responding, so it cannot be replaced. Shut it down permanently first.");
    const Peer probed = peer;
    peer = *old;
    peer.address = probed.address;
    peer.api_port = probed.api_port;
    peer.raft_port = probed.raft_port;
    peer.voter = probed.voter;
    command = new_command(PeerTakeover{{peer, commands_format}, old->voter});
  }
  ClusterState trial = *known;
  if (const Json tried = trial.apply(command); !tried.value("ok", false)) return explain(tried.value("error", ""));
  if (auto within = check_limits(trial, command); !within) return explain(within.error());
  return command;
}

// The peer may not have the log yet, if the probe that admitted it did not wait long enough.
Json Admission::already_member(const Peer& peer) const {
  return {{"ok", true},
          {"already", true},
          {"peer", peer_to_json(peer)},
          {"caught_up", await_caught_up(peer, local_.state()->version)}};
}

// Waits until the peer has this version and, if it is to be a voter, its vote. Until then it does not help when another
// voter is lost. Returns false on a timeout.
bool Admission::await_caught_up(const Peer& peer, uint64_t version) const {
  const auto known = local_.state();
  const Peer* added = known->peer(peer.id);
  const bool needs_vote = added && added->role == PeerRole::kVoter;
  const int64_t deadline = boottime_ms() + kCatchUpTimeoutMs;
  while (boottime_ms() < deadline) {
    const auto ping = peers_.call(peer, "GET", "/v1/local/ping", nullptr, kProbeTimeoutMs);
    if (ping && ping->value("version", uint64_t{0}) >= version && (!needs_vote || ping->value("votes", false)))
      return true;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  return false;
}

Explained<Json> Admission::renew(const Json& request) {
  const auto id = Id::parse(request.at("peer").get<std::string>());
  fault_point("renew.asked");
  const auto known = local_.state();
  const Peer* peer = id ? known->peer(*id) : nullptr;
  if (!peer) return explain("This server is no longer a member of the cluster.");
  const auto voter = request.at("voter").get<uint64_t>();
  // The cluster accepted this number, and retired it before the peer had the log. The peer needs another one. That does
  // not hold if its entry has a different number, because then another machine has replaced it.
  if (peer->voter == voter && known->retired.contains(voter)) return Json{{"ok", false}, {"retired", true}};
  // The peer needs the contacts, because it cannot answer a leader whose number it does not know.
  if (peer->voter == voter) return Json{{"ok", true}, {"contacts", contacts_in(*known)}};
  // The number must be that of the node at the peer's address now. A machine that takes over a lost peer also asks,
  // before the takeover is committed, and it has another address. A delayed request would retire a newer number.
  if (request.value("raft_port", peer->raft_port) != peer->raft_port) return Json{{"ok", false}};
  const auto ping = peers_.ping(*peer, kProbeTimeoutMs);
  if (!ping || ping->value("voter", voter) != voter) return Json{{"ok", false}};
  if (ping->value("commands_format", 1u) < known->commands_format)
    return explain("Peer " + peer->name +
                   " runs an older release, which cannot read this cluster's log. Update voldfs there.");
  fault_point("renew.begin");
  const std::weak_ptr<Consensus> examined = log_.get();
  const ConsensusStatus status = log_.status();
  if (log_.is_empty()) return explain("This server is itself still waiting for the other servers.");
  if ((status.leader == 0 || status.leader == peer->voter) && log_.is_pair_with(*peer)) {
    const auto held = lifecycle_.lock();
    if (log_.is_still_open(examined)) {
      spdlog::warn("goes_on_alone lost={} reason=\"the other of two voters lost its memory\"", peer->name);
      if (auto opened = lifecycle_.open_alone(held); !opened) return explain(opened.error());
    }
  }
  Json result = proposer_.commit(new_command(PeerRenew{*id, voter, peer->voter}));
  if (result.value("ok", false)) result["contacts"] = contacts_in(*local_.state());
  return result;
}

}  // namespace voldfs::mgmt
