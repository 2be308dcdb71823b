#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>

#include "brick/base/config/ports.h"
#include "brick/base/host.h"
#include "brick/base/id.h"
#include "brick/base/text/user_text.h"
#include "mgmt/util/address.h"
#include "mgmt/util/refusals.h"
#include "tools/ctl/brick_spec.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/peer_names.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/progress.h"
#include "tools/ctl/table.h"
#include "tools/ctl/verb.h"

// voldctl peer, pool and get-state.
namespace voldfs::ctl {
namespace {

constexpr int kProbeTimeoutMs = 40'000;
constexpr int kConnectTimeoutMs = 1'000;

// Given up as lost.
bool is_retired(const Reading& reading, const Json& peer) {
  return std::ranges::any_of(reading.state.value("retired", Json::array()),
                             [&](const Json& voter) { return voter == peer.at("voter"); });
}

std::string state_text(const Reading& reading, const Json& peer) {
  const std::string id = peer.at("id");
  if (is_retired(reading, peer)) return "Lost, its vote is refused";
  return !reading.status->peers.contains(id) ? "Unknown"
         : reading.status->is_connected(id)  ? "Connected"
                                             : "Disconnected";
}

struct ProbeWords {
  std::string host, token, replace;
  bool witness = false;
};

std::string state_coloured(const Reading& reading, const Json& peer) {
  const std::string text = state_text(reading, peer);
  return coloured(text, text == "Connected" ? Colour::kGood : text == "Unknown" ? Colour::kWarning : Colour::kBad);
}

// The daemon compares addresses as text. Returns the spelling that the cluster has for an IPv6 address of a peer, and
// any other host as it is.
std::string as_stored(const Place& place, const std::string& host) {
  if (!is_ipv6_address(canonical_host(host))) return host;
  const auto reading = read_peers(place, false);
  const Json* const peer = reading ? peer_of(place, *reading, host) : nullptr;
  return peer ? peer->at("address").get<std::string>() : host;
}

// Whether the peer that is to be replaced is back itself: given up, it takes its own place again, and nobody loses
// anything.
bool comes_back(const Place& place, const std::string& name, const std::string& address, uint16_t port) {
  const auto reading = read_peers(place, false);
  return reading && std::ranges::any_of(reading->state.at("peers"), [&](const Json& peer) {
           return (peer.at("name") == name || peer.at("address") == name || peer.at("id") == name) &&
                  peer.at("address") == address && peer.at("api_port") == port && is_retired(*reading, peer);
         });
}

// The first address of a host that takes connections; where none does, the first: the probe says what is wrong with it.
// Of this node itself, by a name that has a loopback address, its own.
Explained<std::string> resolve_listening(const Place& place, const HostPort& there) {
  const auto addresses = resolve_all(there.host);
  if (!addresses) return explain(addresses.error());
  for (const std::string& address : *addresses) {
    if (mgmt::can_connect(address, there.port, kConnectTimeoutMs)) return address;
  }
  if (is_this_machine(there.host)) {
    const auto reading = read_peers(place, false);
    if (const Json* const self = reading ? peer_of(place, *reading, there.host) : nullptr)
      return self->at("address").get<std::string>();
  }
  return addresses->front();
}

Explained<Report> probe(const Place& place, const ProbeWords& words) {
  const std::string& host = words.host;
  const HostPort there = parse_host(host, kApiPort);
  auto address = resolve_listening(place, there);
  if (!address) return explain("peer probe: failed: " + address.error());
  if (const std::string stored = as_stored(place, *address); canonical_host(stored) == *address) address = stored;
  const std::string replace = as_stored(place, words.replace);
  if (!replace.empty() && !comes_back(place, replace, *address, there.port) &&
      !confirm(place,
               "Peer " + words.replace + " will be permanently replaced by " + host +
                   ", which takes over its name, its bricks and its vote. Is the old peer permanently lost, and not "
                   "just offline?"))
    return declined("peer probe");
  const Progress progress(place.quiet(), [&] {
    const auto reading = read_cluster(place, false, "");
    if (!reading || reading->from_files) return "peer probe: waiting for voldmgmt on " + node_text(place);
    const bool in = std::ranges::any_of(reading->state.at("peers"), [&](const Json& peer) {
      return peer.at("address") == *address && peer.at("api_port") == there.port;
    });
    return "peer probe: " + host +
           (in ? " has joined, waiting until it has received the cluster state" : " is joining the cluster");
  });
  const auto result = change_by(place, "/v1/peers/probe",
                                {{"address", *address},
                                 {"port", there.port},
                                 {"token", words.token},
                                 {"replace", replace},
                                 {"witness", words.witness}},
                                kProbeTimeoutMs);
  if (!result) return explain("peer probe: failed: " + result.error());
  std::string text = "peer probe: success.";
  const auto reading = read_cluster(place, false, "");
  if (reading && result->value("already", false) && result->at("peer").at("id") == reading->self)
    text += " That host is " + node_text(place) + " itself.";
  else if (result->value("already", false))
    text += " Host " + host + " is already a peer" + (words.token.empty() ? "." : "; its token was not needed.");
  else if (!result->value("caught_up", true)) text += " The new peer has not received the cluster state yet.";
  Report report{text + "\n", *result};
  if (!result->value("caught_up", true)) {
    report.note = host + " has not received the cluster state yet. Check that its port " +
                  std::to_string(result->at("peer").at("raft_port").get<int>()) +
                  " is reachable from all peers, or run `voldctl doctor`.";
    report.exit_code = kExitPartial;
  }
  return report;
}

Explained<Report> change_peer(const Place& place, const std::string& verb, const std::string& host, auto command) {
  const auto reading = read_peers(place, false);
  if (!reading) return explain(reading.error());
  const Json* const peer = peer_of(place, *reading, host);
  if (!peer) return explain("peer " + verb + ": failed: " + mgmt::no_peer(host));
  command.peer = mgmt::decode<Id>(peer->at("id"));
  const auto result = change_cluster(place, command);
  if (!result) return explain("peer " + verb + ": failed: " + result.error());
  Report report{"peer " + verb + ": " + success_text(*result) + "\n", *result};
  const std::string behind = joined(result->value("behind", Arguments()));
  if (behind.empty()) return report;
  report.note = "These peers have not received the change yet: " + behind + ".";
  report.exit_code = kExitPartial;
  return report;
}

// ADDRESS or ADDRESS:PORT; the log's port goes with the other, as that of the daemon does.
Explained<Report> set_address(const Place& place, const std::string& host, const std::string& where,
                              uint16_t raft_port) {
  mgmt::PeerSetAddress command{.address = canonical_host(where)};
  if (const auto with_port = parse_host_port(where))
    command = {.address = with_port->host, .api_port = Json(with_port->port), .raft_port = Json(with_port->port - 1)};
  if (raft_port != 0) command.raft_port = Json(raft_port);
  auto report = change_peer(place, "set-address", host, command);
  if (report && report->json.value("pending", false)) {
    report->text = "peer set-address: noted\n";
    report->note =
        "The change takes effect as soon as a majority of the voters can reach each other. If other peers have moved "
        "too, run set-address for them here next.";
    report->exit_code = kExitPartial;
  } else if (report && !report->note.empty()) {
    report->note +=
        " Do not move the peer until they have received it; check with `voldctl pool list` on each of them. If they "
        "have moved too, set their addresses next.";
  }
  return report;
}

Explained<Report> detach(const Place& place, const std::string& host) {
  if (!confirm(place, "The peer will leave the cluster. Do you want to continue?")) return declined("peer detach");
  return change_peer(place, "detach", host, mgmt::PeerRemove{});
}

Explained<Report> status(const Place& place) {
  const auto reading = read_peers(place, true);
  if (!reading) return explain(reading.error());
  std::string text;
  size_t others = 0;
  for (const Json& peer : reading->state.at("peers")) {
    if (peer.at("id") == reading->self) continue;
    ++others;
    const std::string name = peer.at("name"), address = peer.at("address");
    text += "\nHostname: " + name + "\n" + (name == address ? "" : "Address: " + address + "\n") +
            "Uuid: " + peer.at("id").get<std::string>() + "\nState: Peer in Cluster (" +
            state_coloured(*reading, peer) + ")\n" +
            (peer.value("witness", false) ? "Witness: holds no bricks\n" : "") +
            (peer.value("role", "") == to_string(mgmt::PeerRole::kStandby) ? "Role: stand-by, without a vote\n" : "");
  }
  return report_of(*reading, "Number of Peers: " + std::to_string(others) + "\n" + text,
                   {{"peers", reading->state.at("peers")}, {"status", reading->status->peers}});
}

Explained<Report> pool_list(const Place& place) {
  const auto reading = read_peers(place, true);
  if (!reading) return explain(reading.error());
  Table table({"UUID", "Hostname", "State"});
  for (const Json& peer : reading->state.at("peers")) {
    const bool self = peer.at("id") == reading->self;
    const std::string state = self && !reading->from_files ? "Connected" : state_text(*reading, peer);
    table.add({peer.at("id").get<std::string>(),
               self && !place.remote ? "localhost" : peer.at("name").get<std::string>(),
               {state, state == "Connected" ? Colour::kGood
                       : state == "Unknown" ? Colour::kWarning
                                            : Colour::kBad}});
  }
  return report_of(*reading, table.text(), {{"peers", reading->state.at("peers")}, {"status", reading->status->peers}});
}

Explained<Report> token(const Place& place) {
  const auto reading = mgmt_token(place);
  if (!reading) return explain(reading.error());
  return Report{reading->at("token").get<std::string>() + "\n", *reading};
}

Explained<Report> recover(const Place& place, const std::vector<std::string>& lost) {
  const std::string names = joined(lost);
  if (!confirm(
          place,
          "This server will continue with its own copy of the cluster state, and " + names +
              " will never vote again.\n"
              "- Changes to volumes, options and servers that were made after this server lost contact will "
              "be undone.\n"
              "- If a lost server is still running and makes changes, there will be two clusters, and mounts will "
              "refuse one of them.\n"
              "Continue only if the lost servers will not return, and stop voldmgmt on them first if you can. Files on "
              "the bricks are not changed.\n"
              "Are they permanently lost, and do you want to continue?"))
    return declined("peer recover");
  const Progress progress(place.quiet(), [&] { return "peer recover: " + what_holds_up(place); });
  std::vector<std::string> stored;
  for (const std::string& host : lost) stored.push_back(as_stored(place, host));
  const auto result = change_by(place, "/v1/peers/recover", {{"lost", stored}}, kProbeTimeoutMs);
  if (!result) return explain("peer recover: failed: " + result.error());
  return Report{"peer recover: success\n", *result};
}

Explained<Report> get_state(const Place& place) {
  auto reading = read_cluster(place, true);
  if (!reading) return explain(reading.error());
  Report report = report_of(*reading, "", Json::object());  // while the state is in it
  report.json["state"] = std::move(reading->state);         // of thousands of volumes every copy takes its time
  report.json["status"] = *reading->status;
  if (place.json) return report;
  report.json.erase("about");
  report.text = report.json.dump(2) + "\n";
  return report;
}

}  // namespace

void add_peer_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  struct Flags {
    uint16_t raft_port = 0;
    ProbeWords probe;
  };
  const auto flags = std::make_shared<Flags>();
  const auto probe_flags = [=](CLI::App& verb) {
    verb.add_option("--token", flags->probe.token,
                     "Output of `voldctl peer token` on HOST; not needed if both have the same secret")
        ->type_name("TOKEN");
    verb.add_flag("--witness", flags->probe.witness, "Add a server that votes but has no bricks");
    verb.add_option("--replace", flags->probe.replace, "Take over the name and the bricks of this lost server")
        ->type_name("NODE");
  };
  const auto address_flags = [=](CLI::App& verb) {
    verb.add_option("--raft-port", flags->raft_port, "The server's --raft_port (default: the port in ADDRESS minus 1)")
        ->type_name("PORT")
        ->check(CLI::Range(1, 65535));
  };
  add_verbs(add_noun(app, "peer", "Manage the servers of the cluster"), chosen, place, {
    {.name = "probe", .summary = "Add a server to the cluster",
     .forms = {"HOST"}, .example = "server2",
     .run = [=](const Place& p, const VerbLine& line) {
       flags->probe.host = line["HOST"];
       return probe(p, flags->probe);
     },
     .add_flags = probe_flags, .note = "HOST may end in :PORT.", .new_names = {"HOST"}},
    {.name = "detach", .summary = "Remove a server that has no bricks",
     .forms = {"HOST [force]"}, .example = "server2",
     .run = [](const Place& p, const VerbLine& line) { return detach(p, line["HOST"]); },
     .force = "is accepted for compatibility with gluster, and has no effect."},
    {.name = "set-address", .summary = "Record a server's new address or ports",
     .forms = {"HOST ADDRESS"}, .example = "server2 192.0.2.7",
     .run = [=](const Place& p, const VerbLine& line) {
       return set_address(p, line["HOST"], line["ADDRESS"], flags->raft_port);
     },
     .add_flags = address_flags,
     .note = "ADDRESS is an IP address. Append :PORT if the port of voldmgmt's --listen changes."},
    {.name = "rename", .summary = "Rename a server",
     .forms = {"HOST NAME"}, .example = "server2 store2",
     .run = [](const Place& p, const VerbLine& line) {
       return change_peer(p, "rename", line["HOST"], mgmt::PeerSetAddress{.name = line["NAME"]});
     },
     .new_names = {"NAME"}},
    {.name = "set-role", .summary = "Make a server a voter, or a standby without a vote",
     .forms = {"HOST voter|standby"}, .example = "server4 standby",
     .run = [](const Place& p, const VerbLine& line) {
       const OpenEnum<mgmt::PeerRole> role(line.keywords[0]);
       return change_peer(p, "set-role", line["HOST"], mgmt::PeerSetRole{.role = role});
     }},
    {.name = "recover", .summary = "Regain quorum after voters are permanently lost",
     .forms = {"HOST..."}, .example = "server2 server3",
     .run = [](const Place& p, const VerbLine& line) { return recover(p, line.all("HOST")); }},
    {.name = "status", .summary = "List the other servers, and show whether they are connected",
     .run = [](const Place& p, const VerbLine&) { return status(p); }},
    {.name = "token", .summary = "Print the secret that lets this server join a cluster",
     .run = [](const Place& p, const VerbLine&) { return token(p); }},
  });
  add_verbs(add_noun(app, "pool", "Show the servers of the cluster"), chosen, place, {
    {.name = "list", .summary = "List all servers, including this one",
     .run = [](const Place& p, const VerbLine&) { return pool_list(p); }},
  });
  add_verbs(app, chosen, place, {
    {.name = "get-state", .summary = "Print the cluster's state and status as JSON",
     .run = [](const Place& p, const VerbLine&) { return get_state(p); }},
  }, kWatchGroup);
}

}  // namespace voldfs::ctl
