#include "mgmt/member/relocator.h"

#include <future>
#include <vector>

namespace voldfs::mgmt {

namespace {

constexpr int kTellAddressesMs = 3'000;

bool lacks_majority(const Json& result) { return result.contains("missing") && !result.value("in_doubt", false); }

}  // namespace

Json Relocator::set_address(const Json& command) const {
  const auto before = local_.state();
  const Peer* const listed = before->peer(Id::parse(command.value("peer", "")).value_or(Id{}));
  Json result = proposer_.commit(command);
  if (!result.value("ok", false) && !lacks_majority(result)) return result;
  const auto moved = listed && command.contains("address") ? find_moved(*listed, command) : std::nullopt;
  if (moved && lacks_majority(result) && !is_same_place(*listed, *moved)) {
    local_.add_detour({*listed, *moved, command});
    tell_addresses(*moved);
    result = proposer_.commit(command);
    if (lacks_majority(result)) return {{"ok", true}, {"pending", true}, {"behind", result.at("missing")}};
  } else if (moved) {
    tell_addresses(*moved);
  }
  if (!result.value("ok", false)) return result;
  // The administrator may move the peer next, and a node that has not heard of the new address then cannot find it.
  // With two nodes, no third one could pass it on.
  result["behind"] = peers_.await_version(result.value("version", uint64_t{0}), moved ? &*moved : listed);
  return result;
}

// The sender's state may be older than this node's, so each address is tried first.
void Relocator::learn_addresses(const Json& peers) const {
  const auto known = local_.state();
  for (const Json& entry : peers) {
    const auto told = peer_from_json(entry);
    const Peer* const listed = told ? known->peer(told->id) : nullptr;
    if (!listed || is_same_place(*listed, *told) || is_same_place(local_.locate(*listed), *told)) continue;
    if (const auto moved = find_moved(*listed, entry)) local_.add_detour({*listed, *moved, nullptr});
  }
}

void Relocator::step() const {
  std::vector<std::future<void>> steps;
  for (const Detour& each : local_.detours()) {
    steps.push_back(std::async(std::launch::async, [this, detour = each] {
      ClusterState trial = *local_.state();
      const Peer* const listed = trial.peer_of_voter(detour.from.voter);
      if (!listed || !is_same_place(*listed, detour.from) || answers_at(detour.from)) return local_.drop_detour(detour);
      if (detour.command.is_null() || !quorum_.knowledge().led) return;
      // The state may still have another peer at the new address.
      if (trial.apply(detour.command).value("ok", false) && check_limits(trial, detour.command))
        proposer_.commit(detour.command);
    }));
  }
}

bool Relocator::answers_at(Peer place) const {
  place.voter = 0;  // so that no detour applies
  return peers_.ping(place, kPingTimeoutMs).has_value();
}

// Returns the peer with the address and ports of `fields`, if it answers there.
std::optional<Peer> Relocator::find_moved(const Peer& listed, const Json& fields) const {
  Json entry = peer_to_json(listed);
  for (const char* key : {"address", "api_port", "raft_port"}) entry[key] = fields.value(key, entry.at(key));
  const auto moved = peer_from_json(entry);
  return moved && answers_at(*moved) ? std::optional(*moved) : std::nullopt;
}

void Relocator::add_own_detour() const {
  const auto known = local_.state();
  const Peer here = local_.as_peer(local_.identity());
  const Peer* const listed = known->peer(here.id);
  if (listed && !is_same_place(local_.locate(*listed), here)) local_.add_detour({*listed, here, nullptr});
}

// Tells `moved` and the peers with a detour, because the log may not reach them. An older release ignores it.
void Relocator::tell_addresses(const Peer& moved) const {
  add_own_detour();
  const auto known = local_.state();
  Json body;
  std::vector<Peer> receivers;
  for (const auto& [id, peer] : known->peers) {
    const Peer place = id == moved.id ? moved : local_.locate(peer);
    body["peers"].push_back(peer_to_json(place));
    if (id == moved.id || !is_same_place(peer, place)) receivers.push_back(place);
  }
  std::vector<std::future<Explained<Json>>> calls;
  calls.reserve(receivers.size());
  for (const Peer& receiver : receivers) {
    calls.push_back(std::async(std::launch::async, [this, receiver, &body] {
      return peers_.call(receiver, "POST", "/v1/local/addresses", body, kTellAddressesMs);
    }));
  }
}

}  // namespace voldfs::mgmt
