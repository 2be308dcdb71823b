#include "mgmt/api/doctor_handler.h"

#include <xxhash.h>

#include <chrono>

#include "brick/base/clock.h"
#include "brick/base/host.h"
#include "mgmt/api/ask_peers.h"
#include "mgmt/api/replies.h"
#include "mgmt/host/access_status.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/examine.h"
#include "mgmt/util/address.h"

namespace voldfs::mgmt {

namespace {

constexpr int kDoctorTimeoutMs = 5000;  // the peer reads its disks
constexpr int kPortTimeoutMs = 1200;    // TCP sends a lost SYN again after a second
constexpr int64_t kClockWarningMs = 1000, kClockErrorMs = 10'000;

int64_t wall_clock_ms() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::system_clock::now().time_since_epoch())
      .count();
}

// Says for each peer, by its name, which of its ports cannot be reached from here: "none", "log" or "both".
auto closed_ports(const ClusterState& state, const Id& me) {
  return ask_peers(state, me, [](const Peer& peer) -> Explained<Json> {
    if (can_connect(peer.address, peer.raft_port, kPortTimeoutMs)) return Json("none");
    return Json(can_connect(peer.address, peer.api_port, kPeerTimeoutMs) ? "log" : "both");
  });
}

// Finds the peers whose API can be reached from here but whose log cannot, as when a firewall opens only one port.
Json unreachable_logs(const ClusterState& state, const std::map<std::string, Json>& closed) {
  Json findings = Json::array();
  for (const auto& [id, peer] : state.peers) {
    const auto found = closed.find(peer.name);
    if (found == closed.end() || found->second != "log" || state.retired.contains(peer.voter)) continue;
    const std::string port = std::to_string(peer.raft_port);
    findings.push_back(
        finding("error", "peers",
                "Port " + port + " of server " + peer.name + " (" + peer.address +
                    "), which replicates the cluster state, is not reachable from this server, although port " +
                    std::to_string(peer.api_port) + " is.",
                "Open port " + port +
                    " between all servers, or configuration changes cannot reach that server. If the port is already "
                    "open, look for the cause by running journalctl -u voldmgmt on " +
                    peer.name + "."));
  }
  return findings;
}

Json unreachable_brick_finding(const std::string& name, const Json& brick) {
  const std::string port = brick.at("port"), path = brick.at("path");
  return finding("error", "ports",
                 "Port " + port + " of server " + name + ", which serves the brick " + path +
                     ", is not reachable from this server.",
                 "Open the brick ports between all servers, not only to the clients. The bricks of a volume connect to "
                 "each other.");
}

// Finds bricks that their peer reports as online but that cannot be reached from here; the first of each peer.
Json unreachable_bricks(const ClusterState& state, const Node& node) {
  const auto closed = ask_peers(state, node.identity().node, [&](const Peer& peer) -> Explained<Json> {
    const auto answer = node.peers().call(peer, "GET", "/v1/local/bricks", nullptr, kPeerTimeoutMs);
    if (!answer) return explain(answer.error());
    const status::Bricks served = answer->value("bricks", Json::object());
    const std::set<Id> self{peer.id};
    for (const BrickContact& contact : contacts_of(state, "all", &self)) {
      const dht::BrickEntry& brick = contact.brick;
      if (served.of(brick.id).online && !can_connect(brick.host, brick.port, kPortTimeoutMs))
        return Json{{"port", std::to_string(brick.port)}, {"path", brick.path}};
    }
    return Json();
  });
  Json findings = Json::array();
  for (const auto& [name, brick] : closed) {
    if (!brick.is_null()) findings.push_back(unreachable_brick_finding(name, brick));
  }
  return findings;
}

// Finds the nodes that answer this one, but do not reach each other. It takes their lists out of `nodes`.
Json cut_links(Json& nodes) {
  Json findings = Json::array();
  for (auto& [name, node] : nodes.items()) {
    for (const Json& other : node.value("unreached", Json::array())) {
      if (!other.is_string() || !nodes.contains(other.get<std::string>())) continue;
      Json found =
          finding("error", "peers",
                  "Server " + other.get<std::string>() + " is running, but is not reachable from " + name + ".",
                  "Check the network and the firewalls between these two servers.");
      found["node"] = name;
      findings.push_back(std::move(found));
    }
    node.erase("unreached");
  }
  return findings;
}

Json silent_peer_finding(const ClusterState& state, const Peer& peer) {
  const bool lost = state.retired.contains(peer.voter);
  return finding(
      "error", "peers",
      "Server " + peer.name + " (" + endpoint_text(peer.address, peer.api_port) + ") does not respond" +
          (lost ? ", and has been declared lost." : "."),
      lost
          ? "To replace it with another server: voldctl peer probe ADDRESS --replace=" + peer.name
          : "Start voldmgmt on that server (systemctl start voldmgmt), and check that its ports " +
                std::to_string(peer.api_port) + " and " + std::to_string(peer.raft_port) +
                " are open. If the server is permanently lost, replace its bricks, and then run: voldctl peer detach " +
                peer.name);
}

}  // namespace

HttpReply DoctorHandler::get_doctor(const ApiRequest&) const {
  const auto state = node_.state();
  Json nodes = Json::object(), findings = Json::array();
  nodes[node_.identity().name] = local_report();
  auto answers = ask_peers(*state, node_.identity().node, [this](const Peer& peer) -> Explained<Json> {
    const int64_t asked = wall_clock_ms(), begun = boottime_ms();
    auto answer = node_.peers().call(peer, "GET", "/v1/local/doctor", nullptr, kDoctorTimeoutMs);
    // The peer's clock is compared with ours at the middle of the round trip.
    if (answer) (*answer)["skew_ms"] = answer->value("clock_ms", int64_t{0}) - asked - (boottime_ms() - begun) / 2;
    return answer;
  });
  for (const auto& [id, peer] : state->peers) {
    const auto answer = answers.find(peer.name);
    if (answer == answers.end()) continue;
    if (answer->second.is_null()) {
      findings.push_back(silent_peer_finding(*state, peer));
      continue;
    }
    nodes[peer.name] = answer->second;
    const int64_t skew = answer->second.value("skew_ms", int64_t{0}), size = skew < 0 ? -skew : skew;
    if (size >= kClockWarningMs)
      findings.push_back(finding(
          size >= kClockErrorMs ? "error" : "warning", "clocks",
          "The clock of " + peer.name + " is " + std::to_string(size / 1000) + "." + std::to_string(size % 1000 / 100) +
              " s " + (skew < 0 ? "behind" : "ahead of") + " this server's clock.",
          "File timestamps will be wrong. Run a time service such as chrony or systemd-timesyncd on all servers."));
    if (answer->second.value("version", "") != version_)
      findings.push_back(finding("warning", "versions",
                                 "Server " + peer.name + " runs voldfs " + answer->second.value("version", "?") +
                                     ", but this server runs " + version_ + ".",
                                 "Update all servers to the same version, one at a time."));
    if (answer->second.value("state_version", uint64_t{0}) == state->version &&
        answer->second.value("state_hash", "") != nodes[node_.identity().name].value("state_hash", ""))
      findings.push_back(finding(
          "error", "state",
          "Server " + peer.name + " and this server have different cluster states with the same version number.",
          "This should never happen. Save the state directories of both servers for a bug report. Then stop "
          "voldmgmt on one of them, move the directory `log` out of its state directory, and start voldmgmt "
          "again. It fetches the configuration from the other servers."));
  }
  if (!node_.knowledge().led)
    findings.push_back(
        finding("error", "state",
                "This server cannot reach a majority of the cluster (no quorum). The configuration cannot be changed, "
                "and the information shown may be out of date.",
                "If voldmgmt has just restarted on a server, try again in a few seconds. Otherwise, bring the "
                "unreachable servers back online. If they are permanently lost, run: voldctl peer recover."));
  for (Json& each : cut_links(nodes)) findings.push_back(std::move(each));
  for (auto& [name, node] : nodes.items()) {
    for (Json& each : node["findings"]) {
      each["node"] = name;
      findings.push_back(std::move(each));
    }
    node.erase("findings");
  }
  AccessReport access = examine_volumes(*state);
  for (Json& each : access.findings) findings.push_back(std::move(each));
  for (Json& each : findings) each.emplace("node", node_.identity().name);
  return json_reply({{"known", known_field(node_)},
                     {"nodes", std::move(nodes)},
                     {"findings", std::move(findings)},
                     {"advice", std::move(access.advice)}});
}

HttpReply DoctorHandler::get_local_doctor(const ApiRequest&) const { return json_reply(local_report()); }

Json DoctorHandler::local_report() const {
  const int64_t begun_ms = wall_clock_ms();
  const auto state = node_.state();
  // The hash omits the results of commands, because a refused command adds one without changing the version.
  const std::string text = state->public_text();
  ExamineOptions options;
  options.state_dir = node_.options().state_dir;
  options.conf_dir = node_.options().conf_dir;
  options.node = node_.identity().node;
  options.address = node_.options().address;
  options.api_port = node_.options().api_port;
  options.raft_port = node_.options().raft_port;
  options.troubles = reconciler_.troubles();
  Json findings = examine_node(*state, options);
  const auto closed = closed_ports(*state, options.node);
  Json unreached = Json::array();
  for (const auto& [name, ports] : closed)
    if (ports == "both") unreached.push_back(name);
  for (Json& each : unreachable_logs(*state, closed)) findings.push_back(std::move(each));
  for (Json& each : unreachable_bricks(*state, node_)) findings.push_back(std::move(each));
  return {{"name", node_.identity().name},
          {"version", version_},
          {"state_version", state->version},
          // A string, because some JSON parsers cannot hold 64 bits.
          {"state_hash", std::to_string(XXH3_64bits(text.data(), text.size()))},
          {"clock_ms", begun_ms + (wall_clock_ms() - begun_ms) / 2},
          {"unreached", std::move(unreached)},
          {"findings", std::move(findings)}};
}

}  // namespace voldfs::mgmt
