#include "tests/unit/mgmt/state/cluster_state_fixture.h"

// The commands about peers, and about the cluster as a whole.
namespace voldfs::mgmt {
namespace {

TEST_F(ClusterStateTest, NewVoterNumber_AnotherWasFaster_ThatOneStays) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(1)}})));
  const auto takeover = [&](const char* address, uint64_t voter) {
    Json machine = peer(1);
    machine["address"] = address;
    machine["voter"] = voter;
    return state_.apply(command("peer-takeover", {{"peer", machine}, {"was", 101}}));
  };
  const auto renew = [&](uint64_t was) {
    return state_.apply(command("peer-renew", {{"peer", peer(1).at("id")}, {"voter", 204}, {"was", was}}));
  };
  expect_ok(takeover("127.0.0.8", 201));
  EXPECT_TRUE(takeover("127.0.0.8", 202).value("already", false));
  expect_refused(takeover("127.0.0.9", 203), "the server at 127.0.0.8");
  expect_refused(renew(101), "in the meantime");
  EXPECT_EQ(state_.retired, std::set<uint64_t>{101});
  expect_ok(renew(201));
  EXPECT_EQ(state_.peer(id_of(1'000'001))->voter, 204u);
}

TEST_F(ClusterStateTest, PeerSetAddress_ReaddressesItsBricks) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  expect_refused(
      state_.apply(command("peer-set-address", {{"peer", id_of(1'000'000).uuid()}, {"address", "somewhere"}})),
      "not an IP address");
  expect_ok(state_.apply(command("peer-set-address", {{"peer", id_of(1'000'000).uuid()}, {"address", "127.0.0.9"}})));
  EXPECT_EQ(state_.volume("vol")->map.bricks[0].host, "127.0.0.9");
  EXPECT_EQ(state_.volume("vol")->map.version, 2u);
}

TEST_F(ClusterStateTest, PeerRemove_WithBricks_IsRefused) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(1)}})));
  expect_ok(state_.apply(create("vol", 1, "/data/b1", 1)));
  expect_refused(state_.apply(command("peer-remove", {{"peer", peer(1).at("id")}})), "--replace=node1");
  expect_ok(state_.apply(command("volume-delete", {{"volume", "vol"}})));
  expect_ok(state_.apply(command("peer-remove", {{"peer", peer(1).at("id")}})));
  // The voter number of a detached node never votes again.
  expect_refused(state_.apply(command("peer-add", {{"peer", peer(1)}})), "voter number");
}

TEST_F(ClusterStateTest, PeerAdd_BeyondTheVoters_IsStandbyAndPromotedWhenOneLeaves) {
  expect_ok(state_.apply(init()));
  for (unsigned n = 1; n < 7; ++n) expect_ok(state_.apply(command("peer-add", {{"peer", peer(n)}})));
  EXPECT_EQ(state_.peer(id_of(1'000'005))->role, PeerRole::kStandby);
  expect_ok(state_.apply(command("peer-remove", {{"peer", peer(2).at("id")}})));
  EXPECT_EQ(state_.peer(id_of(1'000'005))->role, PeerRole::kVoter);
  EXPECT_EQ(state_.peer(id_of(1'000'006))->role, PeerRole::kStandby);
}

TEST_F(ClusterStateTest, ClusterReplace_WithNewIncarnation_MakesDescendantMaps) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(1)}})));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  const dht::VolumeMap before = state_.volume("vol")->map;
  ClusterState fresh;
  Json survivor = peer(0);
  survivor["voter"] = 900;
  expect_ok(fresh.apply(command("cluster-replace", {{"state", state_.to_json()},
                                                    {"peers", Json::array({survivor})},
                                                    {"lost", Json::array({peer(1).at("id")})},
                                                    {"incarnation", id_of(502).uuid()}})));
  EXPECT_EQ(dht::compare_maps(before, fresh.volume("vol")->map), MapOrder::kNewer);
  EXPECT_EQ(fresh.retired, (std::set<uint64_t>{100, 101}));
  EXPECT_EQ(fresh.peer(id_of(1'000'001))->role, PeerRole::kStandby);
  // Who was away for many of them knows it still; the map does not grow without end.
  for (uint64_t n = 0; n < 20; ++n) {
    if (n == dht::kIncarnationsKept) {
      EXPECT_EQ(dht::compare_maps(before, fresh.volume("vol")->map), MapOrder::kNewer);
    }
    expect_ok(fresh.apply(command("cluster-replace", {{"incarnation", id_of(600 + n).uuid()}})));
  }
  EXPECT_EQ(fresh.volume("vol")->map.ancestors.size(), dht::kIncarnationsKept);
}

TEST_F(ClusterStateTest, ClusterReplace_AtTheBeginningOfALogAlone_LeavesALogThatHasACluster) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  const Json earlier = state_.to_json();
  expect_ok(state_.apply(command("volume-set", {{"volume", "vol"}, {"options", {{"user.x", "1"}}}})));
  const Json begin =
      command("cluster-replace", {{"state", earlier}, {"incarnation", id_of(502).uuid()}, {"blank", true}});
  const dht::VolumeMap before = state_.volume("vol")->map;
  expect_refused(state_.apply(begin), "already contains a cluster");
  EXPECT_EQ(state_.volume("vol")->map.to_json(), before.to_json());
  ClusterState fresh;
  expect_ok(fresh.apply(begin));
}

// An old log goes on, with a state that another node knew of a later time: the maps in use are that one's.
TEST_F(ClusterStateTest, ClusterReplace_ByALaterState_MakesDescendantsOfItsMaps) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  ClusterState old = state_;
  expect_ok(state_.apply(command("cluster-replace", {{"incarnation", id_of(502).uuid()}})));
  expect_ok(old.apply(command("cluster-replace", {{"state", state_.to_json()}, {"incarnation", id_of(503).uuid()}})));
  EXPECT_EQ(dht::compare_maps(state_.volume("vol")->map, old.volume("vol")->map), MapOrder::kNewer);
  EXPECT_GT(old.version, state_.version);
}

TEST_F(ClusterStateTest, ClusterReplace_NodeBeginsAtAnotherAddress_ItsBricksFollow) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  Json moved = peer(0);
  moved["voter"] = 900;
  moved["address"] = "127.0.9.9";
  ClusterState fresh;
  expect_ok(fresh.apply(
      command("cluster-replace",
              {{"state", state_.to_json()}, {"peers", Json::array({moved})}, {"incarnation", id_of(502).uuid()}})));
  EXPECT_EQ(fresh.volume("vol")->map.bricks[0].host, "127.0.9.9");
}

TEST_F(ClusterStateTest, ClusterReplace_AllVotersLost_StandbysVote) {
  expect_ok(state_.apply(init()));
  Json lost = {peer(0).at("id")};
  for (unsigned n = 1; n <= kVotersMax; ++n) {
    expect_ok(state_.apply(command("peer-add", {{"peer", peer(n)}})));
    if (n < kVotersMax) lost.push_back(peer(n).at("id"));
  }
  expect_ok(state_.apply(command("cluster-replace", {{"lost", lost}, {"incarnation", id_of(502).uuid()}})));
  EXPECT_EQ(state_.peer(id_of(1'000'000 + kVotersMax))->role, PeerRole::kVoter);
  expect_refused(state_.apply(command("peer-set-role", {{"peer", lost[0]}, {"role", "voter"}})), "declared lost");
  lost.push_back(peer(kVotersMax).at("id"));
  expect_refused(state_.apply(command("cluster-replace", {{"lost", lost}, {"incarnation", id_of(503).uuid()}})),
                 "No voter would remain");
}

}  // namespace
}  // namespace voldfs::mgmt
