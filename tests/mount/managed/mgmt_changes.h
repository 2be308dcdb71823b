#pragma once

#include <set>
#include <string>
#include <vector>

#include "mgmt/net/http.h"
#include "tests/lib/mgmt_nodes.h"

namespace voldfs::test {

// The words of a command of voldctl.
// "BRICKn": a brick of that node; "DIRn": its directory; "PEERn": the node's address; "HOSTn": its name; "FILE"
using Line = std::vector<std::string>;

inline const Line kCreate = {"volume", "create", "vol", "BRICK0", "BRICK1", "BRICK2", "force"};
inline const Line kStart = {"volume", "start", "vol"}, kStop = {"volume", "stop", "vol"},
                  kDelete = {"volume", "delete", "vol"};
inline const std::string kTheirSecret(64, 'b');

// Nodes with fault points, for tests that cut a change off and then wait until all nodes agree.
class MgmtChanges : public MgmtNodes {
 protected:
  MgmtChanges() { with_fault_points(); }

  Line filled(Line words) const {
    for (std::string& word : words) {
      const size_t n = word.empty() ? 0 : static_cast<size_t>(word.back() - '0');
      if (word.starts_with("BRICK")) word = spec(nodes_[n], "b" + std::to_string(n));
      if (word.starts_with("DIR")) word = nodes_[n].brick("b" + std::to_string(n));
      if (word.starts_with("PEER")) word = nodes_[n].address;
      if (word.starts_with("HOST")) word = "127.0.0." + std::to_string(n + 2);  // also where it has moved
      if (word == "FILE") word = top_ + "/backup";
    }
    return words;
  }

  // Given again, a command that has happened says so; it is never done twice.
  static bool happened_before(const Output& output) {
    const std::string& said = output.code == 1 ? output.err : output.out;
    for (const char* word : {"already", "no change was needed", "does not exist", "is not started", "is not a peer",
                             "There is no webhook"}) {
      if (said.find(word) != std::string::npos) return true;
    }
    return false;
  }
  static bool happened(const Output& output) {
    return output.code == 0 || output.code == 3 || happened_before(output);  // 3: its bricks are on their way
  }
  // Of an earlier try it may say so, too, and leave open what came of that.
  static bool says_unchanged(const Output& output) {
    return output.err.find("Nothing was changed") != std::string::npos &&
           output.err.find("an earlier attempt") == std::string::npos;
  }
  // Who takes the place of a peer is a new machine, and the peer is lost.
  void prepare(const Line& command) {
    if (!command.back().starts_with("--replace=")) return;
    const size_t fresh = command[2] == "PEER3" ? 3 : 2;
    kill_node(nodes_[5 - fresh]);
    if (nodes_[fresh].pid == 0) reinstall(nodes_[fresh]);
  }
  // A new machine that does not have the cluster's secret.
  void make_stranger(Node& node) {
    kill_node(node);
    std::ofstream(node.conf() + "/secret") << kTheirSecret << "\n";
    reinstall(node);
  }
  void must(const Line& command) {
    ASSERT_NO_FATAL_FAILURE(prepare(command));
    Output last;
    ASSERT_TRUE(eventually([&] { return happened(last = ctl(nodes_[0], filled(command))); }, 60s))
        << command[0] << " " << command[1] << last;
  }

  // The daemon itself is asked, for this is done more often than anything else here.
  static std::string get(const Node& node, const std::string& path) {
    const auto reply = mgmt::http_call({node.dir + "/run/voldmgmt.socket", "", 0, nullptr}, "GET", path, "", 3000);
    return reply ? reply->body : "";
  }
  static bool leads(const Node& node) {
    return get(node, "/metrics?scope=node").find("\nvoldfs_mgmt_leading 1") != std::string::npos;
  }
  // A command that was cut off may have left an entry in one log. That is committed a moment after the majority is back.
  static bool has_applied_its_log(const Node& node) {
    const std::string metrics = get(node, "/metrics?scope=node");
    const auto value_of = [&](const std::string& name) {
      const size_t at = metrics.find("\nvoldfs_mgmt_" + name + " ");
      return at == std::string::npos ? -1 : std::stod(metrics.substr(metrics.find(' ', at)));
    };
    return value_of("log_applied_index") >= 0 && value_of("log_applied_index") == value_of("log_last_index");
  }
  // The state as a node's daemon tells it, null while it has no majority; and what of it a command can have changed.
  static Json state_of(const Node& node) {
    const Json answer = Json::parse(get(node, "/v1/state"), nullptr, false);
    return answer.is_object() && answer.at("known").at("quorum") ? answer.at("state") : Json();
  }
  static Json brief(const Json& state) {
    Json brief = {{"volumes", Json::object()}, {"peers", Json::array()}, {"webhooks", state.at("webhooks")}};
    for (const auto& [name, volume] : state.at("volumes").items())
      brief["volumes"][name] = {volume.at("started"), volume.at("map").value("options", Json::object()),
                                volume.at("map").at("bricks").size()};
    std::set<std::string> peers;
    for (const Json& peer : state.at("peers"))
      peers.insert(peer.at("name").get<std::string>() + " " + peer.at("role").get<std::string>() + " " +
                   peer.at("address").get<std::string>());
    brief["peers"] = peers;
    return brief;
  }

  // Node n is at 127.0.0.(n+2), and at 127.0.1.(n+2) when the cluster looks for it there.
  Node& node_at(const std::string& address) {
    Node& node = nodes_.at(std::stoul(address.substr(address.rfind('.') + 1)) - 2);
    if (node.pid != 0 && node.address != address) {
      kill_node(node);
      node.address = address;
      start_node(node);
    }
    return node;
  }
  // It writes down where its peers are a moment after it shows them.
  static bool has_noted_peers(const Node& node, const Json& state) {
    const Json own = Json::parse(read_text(node.state() + "/node.json"), nullptr, false);
    const auto places = [](const Json& peers) {
      std::set<std::string> all;
      for (const Json& peer : peers) all.insert(peer.at("voter").dump() + peer.at("address").dump());
      return all;
    };
    return own.is_object() && own.at("standing") == "member" && places(own.at("contacts")) == places(state.at("peers"));
  }
  // Of the nodes that are in the cluster and not lost; null: not equal yet, or not at an end. The maps that mounts and
  // bricks are given are equal too. A node that is not in the cluster is one of its own, unless it was handed the place
  // of a lost peer: it waits there for the command to be given again.
  Json common_state() {
    const Json first = state_of(nodes_[0]);
    if (!first.is_object()) return Json();
    std::set<const Node*> members;
    for (const Json& peer : first.at("peers")) {
      Node& node = node_at(peer.at("address"));
      members.insert(&node);
      if (ended(node)) continue;
      if (!has_applied_its_log(node) || state_of(node) != first || !has_noted_peers(node, first)) return Json();
      for (const auto& [name, volume] : first.at("volumes").items()) {
        if (volume.at("started") == true && volume.at("ready").size() != volume.at("owners").size()) return Json();
        // Not !=, which is false as well of what is not there yet.
        if (!(Json::parse(read_text(node.state() + "/maps/" + name + ".json"), nullptr, false) == volume.at("map")))
          return Json();
      }
    }
    for (Node& node : nodes_) {
      if (members.contains(&node) || ended(node)) continue;
      const Json identity = Json::parse(read_text(node.conf() + "/node.json"), nullptr, false);
      if (identity.is_object() && first.at("peers").dump().find(identity.at("node").dump()) != std::string::npos)
        continue;
      const Json own = state_of(node);
      if (!own.is_object() || own.at("peers").size() != 1) return Json();
    }
    return brief(first);
  }
  std::string all_say() const {
    std::string text;
    for (const Node& node : nodes_)
      text += node.address + (leads(node) ? " leads: " : ": ") + get(node, "/v1/state") +
              read_text(node.state() + "/node.json");
    return text;
  }
  Json settled() {
    Json common;
    EXPECT_TRUE(eventually([&] { return !(common = common_state()).is_null(); }, 60s)) << all_say();
    return common;
  }
};

}  // namespace voldfs::test
