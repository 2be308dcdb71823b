#include <gtest/gtest.h>
#include <xxhash.h>

#include "mgmt/state/cluster_state.h"

// A log that was written before the limits of check_limits() were set, with what they refuse today, and what the
// program of that time made of it. Nodes that are not updated yet, or that have a snapshot of it, go on with that.
namespace voldfs::mgmt {
namespace {

constexpr const char* kLog[] = {
    R"({"id":"00000000-0000-0000-0000-000000000001","op":"cluster-init",
        "cluster":"00000000-0000-0000-0000-0000000000c1","incarnation":"00000000-0000-0000-0000-0000000000c2",
        "peer":{"id":"00000000-0000-0000-0000-0000000000a1","name":"one","address":"127.0.0.2","api_port":24107,
                "raft_port":24106,"brick_port_first":24200,"voter":1,"role":"voter","witness":false}})",
    R"({"id":"00000000-0000-0000-0000-000000000002","op":"peer-add",
        "peer":{"id":"00000000-0000-0000-0000-0000000000a2","name":"two","address":"127.0.0.3","api_port":25107,
                "raft_port":25106,"brick_port_first":24200,"voter":2,"role":"voter","witness":false}})",
    R"({"id":"00000000-0000-0000-0000-000000000003","op":"volume-create","volume":"vol",
        "volume_id":"00000000-0000-0000-0000-0000000000d1","created":1700000000,
        "secret":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
        "bricks":[{"id":"00000000-0000-0000-0000-0000000000b1","peer":"00000000-0000-0000-0000-0000000000a1","path":"/data/b1"}]})",
    R"({"id":"00000000-0000-0000-0000-000000000004","op":"volume-create","volume":"other",
        "volume_id":"00000000-0000-0000-0000-0000000000d2","created":1700000001,
        "secret":"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb",
        "bricks":[{"id":"00000000-0000-0000-0000-0000000000b2","peer":"00000000-0000-0000-0000-0000000000a2","path":"/data/b2"}]})",
    // Both volumes' bricks have the port 24200, at one address.
    R"({"id":"00000000-0000-0000-0000-000000000005","op":"peer-set-address",
        "peer":"00000000-0000-0000-0000-0000000000a2","address":"127.0.0.2"})",
    R"({"id":"00000000-0000-0000-0000-000000000006","op":"volume-start","volume":"vol"})",
};

// Further ones, too long to be written down: options, and bricks of a new volume, of more than a volume takes today.
Json long_options() {
  Json set = {{"id", "00000000-0000-0000-0000-000000000007"}, {"op", "volume-set"}, {"volume", "vol"}};
  for (int i = 0; i < 70; ++i) set["options"]["user." + std::to_string(i)] = std::string(4096, 'x');
  return set;
}

Json long_map() {
  Json create = {
      {"id", "00000000-0000-0000-0000-000000000008"},        {"op", "volume-create"}, {"volume", "large"},
      {"volume_id", "00000000-0000-0000-0000-0000000000d3"}, {"created", 1700000002}, {"secret", std::string(64, 'c')}};
  for (int i = 100; i < 650; ++i)
    create["bricks"].push_back({{"id", "00000000-0000-0000-0001-000000000" + std::to_string(i)},
                                {"peer", "00000000-0000-0000-0000-0000000000a1"},
                                {"path", "/" + std::string(1000, 'p') + std::to_string(i)}});
  return create;
}

TEST(OldLogTest, ReadAgain_GivesTheStateThatItGaveThen) {
  std::vector<Json> log;
  for (const char* entry : kLog) log.push_back(Json::parse(entry));
  log.push_back(long_options());
  log.push_back(long_map());
  ClusterState state;
  for (const Json& entry : log) {
    const Json result = state.apply(entry);
    EXPECT_TRUE(result.at("ok").get<bool>()) << entry.at("op") << ": " << result;
  }
  // As `voldctl doctor` compares the states of nodes.
  const std::string text = state.public_text();
  EXPECT_EQ(XXH3_64bits(text.data(), text.size()), 6273321532563276183u);
}

}  // namespace
}  // namespace voldfs::mgmt
