#include "mgmt/member/peer_client.h"

#include <future>
#include <map>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/text/json_input.h"

namespace voldfs::mgmt {

namespace {

constexpr int kAwaitVersionMs = 4'000;

}  // namespace

Explained<Json> PeerClient::call(const Peer& peer, const std::string& method, const std::string& path, const Json& body,
                                 int timeout_ms, bool* sent) const {
  const Peer place = local_.locate(peer);
  const HttpTarget target{"", place.address, place.api_port, local_.tls(), nullptr, sent};
  const auto reply = http_call(target, method, path, body.is_null() ? "" : dump_json(body), timeout_ms);
  if (!reply) return explain(reply.error());
  return parse_json(reply->body, kStateJson, "The reply from peer " + peer.name);
}

Explained<Json> PeerClient::ping(const Peer& peer, int timeout_ms) const {
  auto answer = call(peer, "GET", "/v1/local/ping", nullptr, timeout_ms);
  if (answer && answer->value("node", Json::object()).value("node", "") != peer.id.uuid())
    return explain("A different server responds at the address of " + peer.name + ".");
  return answer;
}

std::vector<std::string> PeerClient::find_unreachable() const {
  const auto known = local_.state();
  const Id me = local_.identity().node;
  std::vector<std::pair<std::string, std::future<bool>>> pings;
  for (const auto& [id, peer] : known->peers) {
    if (id == me || known->retired.contains(peer.voter)) continue;
    pings.emplace_back(peer.name, std::async(std::launch::async,
                                             [this, peer = peer] { return ping(peer, kPingTimeoutMs).has_value(); }));
  }
  std::vector<std::string> missing;
  for (auto& [name, answered] : pings) {
    if (!answered.get()) missing.push_back(name);
  }
  return missing;
}

std::string PeerClient::find_older_than(uint32_t commands_format) const {
  const auto known = local_.state();
  const Id me = local_.identity().node;
  for (const auto& [id, peer] : known->peers) {
    if (id == me || known->retired.contains(peer.voter)) continue;
    const auto answer = ping(peer, kPingTimeoutMs);
    if (!answer || answer->value("commands_format", 1u) < commands_format) return peer.name;
  }
  return "";
}

std::vector<std::string> PeerClient::await_version(uint64_t version, const Peer* moving) const {
  const Id me = local_.identity().node;
  const auto known = local_.state();
  std::map<std::string, Peer> behind;
  for (const auto& [id, peer] : known->peers) {
    if (id != me && !known->retired.contains(peer.voter))
      behind[peer.name] = moving && moving->id == id ? *moving : peer;
  }
  const int64_t deadline = boottime_ms() + kAwaitVersionMs;
  for (;;) {
    std::erase_if(behind, [&](const auto& entry) {
      const auto answer = call(entry.second, "GET", "/v1/local/ping", nullptr, kAwaitVersionMs / 4);
      return answer && answer->value("version", uint64_t{0}) >= version;
    });
    if (behind.empty() || boottime_ms() > deadline) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
  std::vector<std::string> names;
  names.reserve(behind.size());
  for (const auto& [name, peer] : behind) names.push_back(name);
  return names;
}

Json PeerClient::fetch_majority_state() const {
  const Identity me = local_.identity();
  std::vector<std::future<Json>> answers;
  answers.reserve(me.contacts.size());
  for (const auto& [voter, endpoint] : me.contacts)
    answers.push_back(std::async(std::launch::async, [this, voter = voter] { return fetch_state_if_led(voter); }));
  Json newest;
  for (std::future<Json>& answer : answers) {
    Json theirs = answer.get();
    if (theirs.is_null()) continue;
    if (newest.is_null() || theirs.value("version", uint64_t{0}) > newest.value("version", uint64_t{0}))
      newest = std::move(theirs);
  }
  return newest;
}

// Returns null if the voter does not answer, has no majority, or is in another cluster.
Json PeerClient::fetch_state_if_led(uint64_t voter) const {
  const Identity me = local_.identity();
  const Peer peer = local_.contact(voter);
  if (peer.api_port == 0 || voter == me.voter) return nullptr;
  const auto answer = call(peer, "GET", "/v1/state?volume=", nullptr, kPingTimeoutMs);
  if (!answer || !answer->contains("known") || !answer->at("known").value("quorum", false)) return nullptr;
  const Json& theirs = answer->at("state");
  return theirs.value("cluster", "") == me.cluster.uuid() ? theirs : Json();
}

}  // namespace voldfs::mgmt
