#pragma once

#include <gtest/gtest.h>

#include <cstring>

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

inline Id id_of(uint64_t number) {
  Id id;
  std::memcpy(id.bytes.data(), &number, 8);
  id.bytes[15] = 7;
  return id;
}

// Commands as a proposer would make them, ids counted up.
class ClusterStateTest : public testing::Test {
 protected:
  Json command(const std::string& op, Json fields = Json::object()) {
    fields["id"] = id_of(++last_).uuid();
    fields["op"] = op;
    return fields;
  }

  static Json peer(unsigned n) {
    Peer peer;
    peer.id = id_of(1'000'000 + n);
    peer.name = "node" + std::to_string(n);
    peer.address = "127.0.0." + std::to_string(n + 2);
    peer.api_port = 24107;
    peer.raft_port = 24106;
    peer.voter = 100 + n;
    return peer_to_json(peer);
  }

  Json init() {
    return command("cluster-init",
                   {{"cluster", id_of(500).uuid()}, {"incarnation", id_of(501).uuid()}, {"peer", peer(0)}});
  }

  Json create(const std::string& name, unsigned node, const std::string& path, uint64_t volume_id) {
    const Json brick = {
        {"id", id_of(volume_id * 1000).uuid()}, {"peer", id_of(1'000'000 + node).uuid()}, {"path", path}};
    return command("volume-create", {{"volume", name},
                                     {"volume_id", id_of(volume_id).uuid()},
                                     {"secret", std::string(64, 'a')},
                                     {"created", 1'700'000'000},
                                     {"bricks", Json::array({brick})}});
  }

  // As a node does that is asked for a change.
  Json propose(const Json& command) {
    ClusterState trial = state_;
    if (trial.apply(command).value("ok", false)) {
      if (const auto within = check_limits(trial, command); !within) return {{"ok", false}, {"error", within.error()}};
    }
    return state_.apply(command);
  }

  void expect_ok(const Json& result) { EXPECT_TRUE(result.at("ok").get<bool>()) << result; }
  void expect_refused(const Json& result, const std::string& word) {
    ASSERT_FALSE(result.at("ok").get<bool>()) << result;
    EXPECT_NE(result.at("error").get<std::string>().find(word), std::string::npos) << result;
  }

  ClusterState state_;
  uint64_t last_ = 0;
};

}  // namespace voldfs::mgmt
