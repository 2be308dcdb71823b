#include "mgmt/member/local_state.h"

#include <gtest/gtest.h>

#include "tests/lib/private_directory.h"

namespace voldfs::mgmt {
namespace {

// A node that knows one other peer. No log is open, and nothing is sent.
class LocalStateTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(local_.load());
    other_.id = Id::random();
    other_.name = "other";
    other_.address = "127.0.0.2";
    other_.api_port = 10;
    other_.raft_port = 9;
    other_.voter = 11;
    publish(1);
  }

  NodeOptions options() const {
    return {directory_ / "state", directory_ / "conf", directory_ / "run", "node", "127.0.0.1"};
  }

  void publish(uint64_t version) {
    const Identity me = local_.identity();
    auto state = std::make_shared<ClusterState>();
    state->cluster = me.cluster;
    state->incarnation = me.incarnation;
    state->version = version;
    state->peers = {{me.node, local_.as_peer(me)}, {other_.id, other_}};
    local_.publish(std::move(state));
  }

  // The public state of a peer that has the other node at 127.0.0.3.
  Json state_after_move(uint64_t version) const {
    Peer moved = other_;
    moved.address = "127.0.0.3";
    const Identity me = local_.identity();
    return {{"cluster", me.cluster.uuid()},
            {"incarnation", me.incarnation.uuid()},
            {"version", version},
            {"peers", Json::array({peer_to_json(moved)})}};
  }

  std::string address_of_other() const { return local_.resolve(other_.voter).value_or(Endpoint{}).address; }

  const test::PrivateDirectory directory_;
  LocalState local_{options()};
  Peer other_;
};

TEST_F(LocalStateTest, AdoptContacts_NewerState_HoldsUntilTheNextPublish) {
  local_.adopt_contacts(state_after_move(2));
  EXPECT_EQ(address_of_other(), "127.0.0.3");
  EXPECT_FALSE(local_.refresh_identity());
  other_.address = "127.0.0.4";
  publish(3);
  EXPECT_EQ(address_of_other(), "127.0.0.4");
  EXPECT_TRUE(local_.refresh_identity());
  EXPECT_EQ(local_.contact(other_.voter).address, "127.0.0.4");
}

TEST_F(LocalStateTest, AdoptContacts_SameVersion_IsIgnored) {
  local_.adopt_contacts(state_after_move(1));
  EXPECT_EQ(address_of_other(), "127.0.0.2");
}

TEST_F(LocalStateTest, MarkLogLost_WaitsForPeersOnlyIfThereAreAny) {
  const uint64_t voter = local_.identity().voter;
  const Identity waiting = local_.mark_log_lost();
  EXPECT_NE(waiting.voter, voter);
  EXPECT_EQ(waiting.standing, Identity::Standing::kJoining);
  auto alone = std::make_shared<ClusterState>(*local_.state());
  alone->retired.insert(other_.voter);
  local_.publish(std::move(alone));
  EXPECT_EQ(local_.mark_log_lost().standing, Identity::Standing::kNew);
}

}  // namespace
}  // namespace voldfs::mgmt
