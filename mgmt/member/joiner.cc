#include "mgmt/member/joiner.h"

#include <algorithm>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace {

constexpr int kRenewalTimeoutMs = 12'000;
// A probe is committed within this number of election timeouts after its step "join".
constexpr int64_t kProbeCommitElections = 20;

bool has_retired(const Json& majority_state, uint64_t voter) {
  if (majority_state.is_null()) return false;
  const Json& retired = majority_state.at("retired");
  return std::find(retired.begin(), retired.end(), Json(voter)) != retired.end();
}

}  // namespace

Explained<Json> Joiner::answer_probe(const Json& request) {
  const auto cluster = Id::parse(request.at("cluster").get<std::string>());
  if (!cluster) return explain("The probe request does not specify a cluster.");
  const auto held = lifecycle_.lock();
  const Identity me = local_.identity();
  const auto known = local_.state();
  const bool is_member =
      me.cluster == *cluster && me.standing == Identity::Standing::kMember && !request.value("anew", false);
  const bool is_detached = !known->cluster.is_none() && !known->peer(me.node);
  if (!is_member && !is_detached && me.cluster != *cluster) {
    const bool is_waiting = me.standing == Identity::Standing::kJoining && known->peers.empty();
    if (!is_waiting && (known->peers.size() > 1 || !known->volumes.empty()))
      return explain(
          "Server " + me.name + " is a member of another cluster, which has " + std::to_string(known->peers.size()) +
          " servers and " + std::to_string(known->volumes.size()) +
          " volumes. To join that cluster, run `voldctl peer probe` there with the address of this server. To add "
          "that server to this cluster, first delete its volumes and detach it from its cluster.");
  }
  if (request.at("step") == "who" || is_member) return describe(me);

  // Another cluster has just probed this node, and is about to commit that.
  const bool is_promised = me.standing == Identity::Standing::kJoining && me.cluster != *cluster &&
                           boottime_ms() < joined_ms_ + kProbeBusyTimeoutMs / 2;
  if (blockers_ > 0 || is_promised) return Json{{"busy", true}};
  return join(held, request, *cluster, me);
}

Explained<Json> Joiner::join(const LogLifecycle::Lock& held, const Json& request, const Id& cluster, Identity me) {
  const auto secret = from_hex(request.at("secret").get<std::string>());
  const auto incarnation = Id::parse(request.at("incarnation").get<std::string>());
  if (!secret || secret->size() != kClusterSecretSize || !incarnation)
    return explain("The probe request does not contain a valid secret.");
  const auto entry = peer_from_json(request.at("peer"));
  if (!entry) return explain(entry.error());
  me.node = entry->id;  // its own id, or that of the peer that it replaces
  me.name = entry->name;
  me.cluster = cluster;
  me.incarnation = *incarnation;
  me.voter = random_voter();
  me.standing = Identity::Standing::kJoining;
  if (auto taken = me.take_contacts(request.at("contacts")); !taken) return explain(taken.error());
  fault_point("join.begin");
  // The secret is written first. With the new identity alone, the node could ask no peer and would wait for ever.
  if (auto written = local_.write_secret(*secret); !written) return explain(written.error());
  fault_point("join.secret");
  joined_ms_ = boottime_ms();
  if (auto joined = lifecycle_.join(held, me, *secret); !joined) return explain(joined.error());
  return describe(me);
}

Json Joiner::describe(const Identity& me) const {
  return {{"peer", peer_to_json(local_.as_peer(me))}, {"voter", me.voter}, {"commands_format", kCommandsFormat}};
}

bool Joiner::block_joining() {
  const auto held = lifecycle_.lock();
  if (local_.identity().standing == Identity::Standing::kJoining) return false;
  ++blockers_;
  return true;
}

void Joiner::allow_joining() {
  const auto held = lifecycle_.lock();
  --blockers_;
}

void Joiner::request_renewal() {
  const NodeOptions& options = local_.options();
  const Identity me = local_.identity();
  const Json request = {{"peer", me.node.uuid()}, {"voter", me.voter}, {"raft_port", options.raft_port}};
  for (const auto& [voter, endpoint] : me.contacts) {
    const Peer peer = local_.contact(voter);
    if (peer.api_port == 0 || (peer.address == options.address && peer.api_port == options.api_port)) continue;
    const auto answer = peers_.call(peer, "POST", "/v1/local/renew", request, kRenewalTimeoutMs);
    if (answer && answer->value("retired", false)) return lifecycle_.renumber(me.voter);
    if (!answer || !answer->value("ok", false)) continue;
    Identity renewed = me;
    if (renewed.take_contacts(answer->value("contacts", Json::array()))) return local_.copy_contacts(renewed);
  }
}

bool Joiner::is_left_out(const Json& majority_state) const {
  const Identity me = local_.identity();
  const auto known = local_.state();
  // A detach retires the node's voter number. If the others neither list nor have retired a node that holds bricks,
  // they have gone back to a backup, and its bricks must not be given up.
  const Peer* const self = known->peer(me.node);
  const bool is_retired = self != nullptr && has_retired(majority_state, self->voter);
  for (const auto& [name, volume] : known->volumes) {
    for (const auto& [brick, owner] : volume->owners) {
      if (owner == me.node && !is_retired) return false;
    }
  }
  // A node that is detached right after its probe has never recorded that it was a member.
  const bool was_member = me.standing == Identity::Standing::kMember || known->retired.contains(me.voter);
  if (was_member && !known->cluster.is_none() && !known->peer(me.node)) return true;  // it has applied its own removal
  // Only a newer state proves a removal. An equal one suffices for a node that has applied its removal and then lost
  // its log, which has given it another voter number.
  const uint64_t version_min = known->peer(me.node) ? known->version + 1 : known->version;
  if (majority_state.is_null() || majority_state.value("version", uint64_t{0}) < version_min) return false;
  const Json& peers = majority_state.at("peers");
  return std::none_of(peers.begin(), peers.end(),
                      [&](const Json& each) { return each.value("id", "") == me.node.uuid(); });
}

// A retired voter does not rejoin by itself. It may have gone on with other voters, and an administrator has decided
// against that history.
bool Joiner::is_retired_standby(const Json& majority_state) const {
  const Identity me = local_.identity();
  const auto known = local_.state();
  const Peer* const self = known->peer(me.node);
  if (!self || self->role != PeerRole::kStandby || me.standing != Identity::Standing::kMember) return false;
  const Json& peers = majority_state.at("peers");
  // If the peer has another voter number there, another machine has replaced this one.
  const bool is_peer = std::any_of(peers.begin(), peers.end(), [&](const Json& each) {
    return each.value("id", "") == me.node.uuid() && each.value("voter", uint64_t{0}) == me.voter;
  });
  return is_peer && has_retired(majority_state, me.voter);
}

void Joiner::leave() {
  const auto held = lifecycle_.lock();
  const Identity me = local_.identity();
  if (me.standing == Identity::Standing::kJoining && !local_.state()->retired.contains(me.voter) &&
      boottime_ms() < joined_ms_ + kProbeCommitElections * local_.options().election_ms)
    return;
  lifecycle_.leave(held);
}

}  // namespace voldfs::mgmt
