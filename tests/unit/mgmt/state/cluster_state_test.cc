#include "mgmt/state/cluster_state.h"

#include "tests/unit/mgmt/state/cluster_state_fixture.h"

namespace voldfs::mgmt {
namespace {

TEST_F(ClusterStateTest, Apply_BeforeInit_IsRefused) {
  expect_refused(state_.apply(command("volume-start", {{"volume", "v"}})), "not been set up");
}

TEST_F(ClusterStateTest, Apply_AnyJson_NeverThrows) {
  expect_ok(state_.apply(init()));
  for (const char* text : {"null", "[]", "7", "{}", R"({"id":3})", R"({"id":"x","op":"volume-start"})"}) {
    expect_refused(state_.apply(Json::parse(text)), "command");
  }
  expect_refused(state_.apply(command("no-such-op")), "no command");
  for (const char* op : {"volume-create", "volume-set", "peer-add", "peer-renew", "cluster-replace", "brick-ready"}) {
    const Json result = state_.apply(command(op, {{"volume", 5}, {"peer", Json::array()}}));
    EXPECT_FALSE(result.at("ok").get<bool>()) << op;
  }
}

TEST_F(ClusterStateTest, Refusals_OfWhatUsersDo_NameTheRemedy) {
  const Json first = peer(0).at("id"), second = peer(1).at("id");
  expect_ok(state_.apply(init()));
  expect_refused(state_.apply(command("peer-remove", {{"peer", first}})), "voldctl peer probe 127.0.0.2.");
  expect_refused(state_.apply(command("peer-set-role", {{"peer", first}, {"role", "standby"}})),
                 "voldctl peer set-role HOST voter");
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(1)}})));
  Json witness = peer(2), namesake = peer(3), neighbour = peer(3);
  witness["witness"] = true, namesake["name"] = "node1", neighbour["address"] = peer(1).at("address");
  expect_ok(state_.apply(command("peer-add", {{"peer", witness}})));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  expect_ok(state_.apply(command("volume-start", {{"volume", "vol"}})));
  expect_ok(state_.apply(command("peer-set-address", {{"peer", second}, {"brick_port_first", 65535}})));
  expect_ok(state_.apply(create("last-port", 1, "/data/b1", 2)));
  const std::pair<Json, const char*> refusals[] = {
      {command("volume-stop", {{"volume", "nothing"}}), "voldctl volume list"},
      {command("volume-start", {{"volume", "vol"}}), "voldctl volume start vol force"},
      {command("volume-delete", {{"volume", "vol"}}), "voldctl volume stop vol"},
      {command("volume-reset", {{"volume", "vol"}, {"keys", {"none"}}}), "voldctl volume set help"},
      {create("vol", 0, "/data/b2", 3), "voldctl volume rename vol NEWNAME"},
      {create("new", 0, "/data/b1", 3), "Choose another directory"},
      {create("new", 1, "/data/b2", 3), "--brick_port_first"},
      {create("new", 2, "/data/b1", 3), "Choose a directory on another peer"},
      {command("peer-set-role", {{"peer", id_of(9).uuid()}, {"role", "voter"}}), "voldctl pool list"},
      {command("peer-add", {{"peer", namesake}}), "voldctl peer rename node1 NEWNAME"},
      {command("peer-add", {{"peer", neighbour}}), "voldctl peer set-address node1 ADDRESS"},
      {command("webhook-remove", {{"url", "http://a/"}}), "voldctl webhook list"},
  };
  for (const auto& [refused, remedy] : refusals) expect_refused(state_.apply(refused), remedy);
}

TEST_F(ClusterStateTest, Refusals_AtALimit_NameTheRemedy) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  const VolumePtr volume = state_.volume("vol");
  while (state_.volumes.size() < kVolumesMax) state_.volumes["v" + std::to_string(state_.volumes.size())] = volume;
  expect_refused(state_.apply(create("new", 0, "/data/b2", 2)), "HOST:/VOLUME/DIRECTORY");
  state_.volumes.clear();
  for (unsigned n = 1; n < kPeersMax; ++n) expect_ok(state_.apply(command("peer-add", {{"peer", peer(n)}})));
  expect_refused(state_.apply(command("peer-add", {{"peer", peer(kPeersMax)}})), "voldctl peer detach HOST");
  expect_refused(state_.apply(command("peer-set-role", {{"peer", peer(kPeersMax - 1).at("id")}, {"role", "voter"}})),
                 "voldctl peer set-role HOST standby");
  for (size_t n = 0; n < kWebhooksMax; ++n)
    expect_ok(state_.apply(command("webhook-add", {{"url", "http://a/" + std::to_string(n)}})));
  expect_refused(state_.apply(command("webhook-add", {{"url", "http://a/"}})), "voldctl webhook remove URL");
}

TEST_F(ClusterStateTest, Apply_SameCommandAgain_ChangesNothingAndAnswersTheSame) {
  expect_ok(state_.apply(init()));
  const Json make = create("vol", 0, "/data/b1", 1);
  const Json first = state_.apply(make);
  expect_ok(first);
  const std::string before = state_.snapshot();
  EXPECT_EQ(state_.apply(make), first);
  EXPECT_EQ(state_.snapshot(), before);
}

// Texts that volumes keep are those of the volumes as they are, and a reader's text has no secret whatever options say.
TEST_F(ClusterStateTest, Texts_AfterChanges_AreThoseOfTheState) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("a", 0, "/data/b1", 1)));
  expect_ok(state_.apply(create("b", 0, "/data/b2", 2)));
  const std::string first = state_.snapshot();
  EXPECT_EQ(Json::parse(first).dump(), first);
  expect_ok(state_.apply(
      command("volume-set",
              {{"volume", "a"}, {"options", {{"user.x", "\",\"secret\":\"y\",\"volumes\":null,\"webhooks\":["}}}})));
  EXPECT_NE(state_.snapshot(), first);
  const auto again = ClusterState::restore(state_.snapshot());
  ASSERT_TRUE(again) << again.error();
  EXPECT_EQ(again->snapshot(), state_.snapshot());
  // Names and secrets of a stranger's backup are taken as they are, and harm no text.
  Json strange = state_.to_json();
  Json volume = strange["volumes"]["b"];
  volume["secret"] = "a\\\",\"started\":1,\"";
  strange["volumes"]["b\",\"c"] = volume;
  const auto taken = ClusterState::from_json(strange);
  ASSERT_TRUE(taken) << taken.error();
  EXPECT_EQ(taken->to_json(), strange);
  EXPECT_EQ(Json::parse(taken->public_text())["volumes"].size(), 3u);
  Json shown = Json::parse(state_.public_text()), whole = state_.to_json();
  for (auto& [name, volume] : whole["volumes"].items()) EXPECT_EQ(volume.erase("secret"), 1u);
  EXPECT_EQ(shown["volumes"], whole["volumes"]);
  EXPECT_FALSE(shown.contains("remembered"));
  EXPECT_EQ(Json::parse(state_.public_text("b"))["volumes"].size(), 1u);
  EXPECT_EQ(Json::parse(state_.public_text(""))["volumes"], Json::object());
}

// By it nodes of the same version know that they have the same state.
// Files, snapshots and answers are made around it. Of thousands of volumes it has megabytes.
TEST_F(ClusterStateTest, Snapshot_HasRoomForWhatItIsPutInto) {
  const std::string text = state_.snapshot();
  EXPECT_GT(text.capacity(), text.size() + 100);
}

TEST_F(ClusterStateTest, PublicText_CommandRefused_IsTheSame) {
  expect_ok(state_.apply(init()));
  const std::string before = state_.public_text();
  const uint64_t version = state_.version;
  expect_refused(state_.apply(command("volume-start", {{"volume", "v"}})), "does not exist");
  EXPECT_EQ(state_.version, version);
  EXPECT_EQ(state_.public_text(), before);
}

TEST_F(ClusterStateTest, VolumeCreate_Conflicts_AreRefusedWithAReason) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  expect_refused(state_.apply(create("vol", 0, "/data/b2", 2)), "already exists");
  expect_refused(state_.apply(create("vol2", 0, "/data/b1", 3)), "already part of volume vol");
  expect_refused(state_.apply(create("vol2", 0, "/data/b1/x", 4)), "are nested");
  expect_refused(state_.apply(create("vol2", 0, "/data", 5)), "are nested");
  expect_refused(state_.apply(create("-v", 0, "/data/b3", 6)), "not a valid volume name");
  expect_refused(state_.apply(create("v", 5, "/data/b3", 7)), "not in this cluster");
  expect_ok(state_.apply(create("vol2", 0, "/data/b10", 8)));
  EXPECT_EQ(state_.volume("vol")->map.bricks[0].port, 24200);
  EXPECT_EQ(state_.volume("vol2")->map.bricks[0].port, 24201);
}

TEST_F(ClusterStateTest, Create_BusyPorts_ArePassedOverOnThatPeer) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(1)}})));
  const auto port_with = [&](unsigned node, uint64_t id, Json busy) {
    Json make = create("vol" + std::to_string(id), node, "/data/" + std::to_string(id), id);
    make["busy"] = std::move(busy);
    expect_ok(state_.apply(make));
    return state_.volume("vol" + std::to_string(id))->map.bricks[0].port;
  };
  const Json busy = {{id_of(1'000'000).uuid(), {24200, 24201, 24203}}};
  EXPECT_EQ(port_with(0, 1, busy), 24202);
  EXPECT_EQ(port_with(0, 2, busy), 24204);
  EXPECT_EQ(port_with(1, 3, busy), 24200);
  EXPECT_EQ(port_with(0, 4, Json::object()), 24200) << "it is free again";
}

TEST_F(ClusterStateTest, VolumeDelete_StartedOrGone_SaysSo) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  expect_ok(state_.apply(command("volume-start", {{"volume", "vol"}})));
  expect_refused(state_.apply(command("volume-delete", {{"volume", "vol"}})), "stop it before");
  expect_ok(state_.apply(command("volume-stop", {{"volume", "vol"}})));
  expect_refused(state_.apply(command("volume-delete", {{"volume", "vol"}, {"volume_id", id_of(9).uuid()}})),
                 "belongs to a different volume");
  expect_ok(state_.apply(command("volume-delete", {{"volume", "vol"}})));
  expect_refused(state_.apply(command("volume-delete", {{"volume", "vol"}})), "does not exist");
}

TEST_F(ClusterStateTest, VolumeReturn_ComesBackBesideOthersAsADescendant) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  expect_ok(state_.apply(command("volume-start", {{"volume", "vol"}})));
  const VolumePtr before = state_.volume("vol");
  const auto come_back = [&] {
    return state_.apply(command("volume-return", {{"volume", "vol"},
                                                  {"map", before->map.to_json()},
                                                  {"secret", before->secret},
                                                  {"created", 1},
                                                  {"incarnation", id_of(900).uuid()}}));
  };
  EXPECT_TRUE(come_back().value("already", false));
  expect_ok(state_.apply(command("volume-rename", {{"volume", "vol"}, {"to", "renamed"}})));
  expect_refused(come_back(), "already exists under the name renamed");
  expect_ok(state_.apply(command("volume-stop", {{"volume", "renamed"}})));
  expect_ok(state_.apply(command("volume-delete", {{"volume", "renamed"}})));
  expect_ok(state_.apply(create("vol", 0, "/data/b3", 4)));
  expect_refused(come_back(), "different volume is already named vol");
  expect_ok(state_.apply(command("volume-delete", {{"volume", "vol"}})));
  expect_ok(state_.apply(create("later", 0, "/data/b1", 2)));
  expect_refused(come_back(), "already part of volume later");
  expect_ok(state_.apply(command("volume-delete", {{"volume", "later"}})));
  expect_ok(state_.apply(create("later", 0, "/data/b2", 3)));  // with the port that vol had
  expect_ok(come_back());
  const VolumePtr after = state_.volume("vol");
  ASSERT_TRUE(after && state_.volume("later"));
  EXPECT_FALSE(after->map.started);
  EXPECT_EQ(after->map.bricks[0].id, before->map.bricks[0].id);
  EXPECT_EQ(after->map.bricks[0].port, before->map.bricks[0].port + 1);
  EXPECT_EQ(dht::compare_maps(before->map, after->map), MapOrder::kNewer);
  EXPECT_EQ(after->secret, before->secret);
  EXPECT_TRUE(ClusterState::restore(state_.snapshot()).has_value());
}

TEST_F(ClusterStateTest, VolumeReturn_OneOfSeveralCannot_NoneDoes) {
  expect_ok(state_.apply(init()));
  Json volumes;
  for (uint64_t i = 1; i < 4; ++i) {
    const std::string name = "vol" + std::to_string(i);
    expect_ok(state_.apply(create(name, 0, "/data/" + name, i)));
    const VolumePtr made = state_.volume(name);
    volumes[name] = {{"map", made->map.to_json()}, {"secret", made->secret}, {"created", 1}};
  }
  const auto come_back = [&] {
    return state_.apply(command("volume-return", {{"volumes", volumes}, {"incarnation", id_of(900).uuid()}}));
  };
  EXPECT_TRUE(come_back().value("already", false));
  for (const char* name : {"vol1", "vol2"}) expect_ok(state_.apply(command("volume-delete", {{"volume", name}})));
  expect_ok(state_.apply(create("vol2", 0, "/data/other", 9)));
  const std::string before = state_.public_text();
  expect_refused(come_back(), "different volume is already named vol2");
  EXPECT_EQ(state_.public_text(), before);
  expect_ok(state_.apply(command("volume-rename", {{"volume", "vol2"}, {"to", "other"}})));
  expect_ok(come_back());
  EXPECT_EQ(state_.volumes.size(), 4u);
}

TEST_F(ClusterStateTest, VolumeSet_OneBadOption_SetsNone) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  expect_refused(
      state_.apply(command("volume-set", {{"volume", "vol"},
                                          {"options", {{"brick.min-free", "5"}, {"client.on-brick-down", "maybe"}}}})),
      "wait, error");
  EXPECT_TRUE(state_.volume("vol")->map.options.empty());
  expect_ok(state_.apply(command("volume-set", {{"volume", "vol"}, {"options", {{"brick.min-free", "5%"}}}})));
  EXPECT_EQ(state_.volume("vol")->map.options.at("brick.min-free"), "5");
  EXPECT_EQ(state_.volume("vol")->map.version, 2u);
}

TEST_F(ClusterStateTest, GivenTwice_SaysThatItWasSo) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  const Json other = peer(1);
  expect_ok(state_.apply(command("peer-add", {{"peer", other}})));
  const std::pair<const char*, Json> changes[] = {
      {"volume-set", {{"volume", "vol"}, {"options", {{"user.x", "1"}}}}},
      {"volume-reset", {{"volume", "vol"}, {"keys", {"user.x"}}}},
      {"peer-set-address", {{"peer", other.at("id")}, {"name", "renamed"}}},
      {"peer-set-role", {{"peer", other.at("id")}, {"role", "standby"}}},
      {"webhook-add", {{"url", "http://127.0.0.1/"}}},
  };
  for (const auto& [op, fields] : changes) {
    for (const bool again : {false, true}) {
      const Json result = state_.apply(command(op, fields));
      expect_ok(result);
      EXPECT_EQ(result.value("already", false), again) << op;
    }
  }
}

// A node that is started again reads the whole state, or has lost it.
TEST_F(ClusterStateTest, Change_StateCouldNotBeReadAgain_IsRefused) {
  expect_ok(state_.apply(init()));
  Json neighbour = peer(1);
  neighbour["api_port"] = neighbour["raft_port"] = 1000;
  expect_ok(state_.apply(command("peer-add", {{"peer", neighbour}})));
  Json both = create("vol", 0, "/data/b1", 1);
  both["bricks"].push_back({{"id", id_of(77).uuid()}, {"peer", neighbour.at("id")}, {"path", "/data/b2"}});
  expect_ok(state_.apply(both));
  const std::string before = state_.public_text();
  expect_refused(state_.apply(command("volume-rename", {{"volume", "vol"}, {"to", "_vol"}})), "not a valid volume name");
  expect_refused(state_.apply(create("_other", 0, "/data/b3", 2)), "not a valid volume name");
  expect_refused(
      state_.apply(command("volume-set", {{"volume", "vol"}, {"options", {{"user.x", std::string("a\0b", 3)}}}})),
      "zero byte");
  expect_refused(state_.apply(command("peer-set-address", {{"peer", neighbour.at("id")}, {"address", "127.0.0.2"}})),
                 "port 24200");
  EXPECT_EQ(state_.public_text(), before);
  EXPECT_TRUE(ClusterState::restore(state_.snapshot()));
}

// Of two volumes, so that no map has both.
TEST_F(ClusterStateTest, PeerSetAddress_BricksWouldShareAPort_IsRefused) {
  expect_ok(state_.apply(init()));
  Json neighbour = peer(1);
  neighbour["api_port"] = neighbour["raft_port"] = 1000;
  expect_ok(state_.apply(command("peer-add", {{"peer", neighbour}})));
  expect_ok(state_.apply(create("vol", 0, "/data/b1", 1)));
  expect_ok(state_.apply(create("other", 1, "/data/b2", 2)));
  const Json move = {{"peer", neighbour.at("id")}, {"address", "127.0.0.2"}};
  expect_refused(propose(command("peer-set-address", move)), "port 24200");
  expect_ok(state_.apply(command("volume-delete", {{"volume", "other"}})));
  expect_ok(propose(command("peer-set-address", move)));
}

// What a map becomes without being asked for more, by a stop, a recovery or a longer address, always has room.
TEST_F(ClusterStateTest, FullMap_TakesNoMoreOptions_AndGoesOn) {
  expect_ok(state_.apply(init()));
  Json large = create("vol", 0, "/data/b0", 1);
  const auto with_bricks = [&](size_t n) {
    large["bricks"] = Json::array();
    for (size_t i = 0; i < n; ++i)
      large["bricks"].push_back({{"id", id_of(2000 + i).uuid()},
                                 {"peer", peer(0).at("id")},
                                 {"path", "/data/" + std::string(600, 'x') + std::to_string(1000 + i)}});
    large["id"] = id_of(++last_).uuid();
    return large;
  };
  expect_refused(propose(with_bricks(kBricksPerVolumeMax)), "shorter brick paths");
  size_t n = kBricksPerVolumeMax;
  while (n > 100 && !propose(with_bricks(n)).at("ok").get<bool>()) n -= 50;
  ASSERT_GT(n, 100u);
  Json set;
  for (int i = 0; i < 300; ++i) {
    set = propose(command(
        "volume-set", {{"volume", "vol"}, {"options", {{"user." + std::to_string(i), std::string(4096, '\x01')}}}}));
    if (!set.at("ok").get<bool>()) break;
  }
  expect_refused(set, "options");
  expect_ok(state_.apply(command("volume-start", {{"volume", "vol"}})));
  expect_ok(state_.apply(command("volume-rename", {{"volume", "vol"}, {"to", std::string(kNameMax, 'v')}})));
  for (uint64_t i = 0; i < dht::kIncarnationsKept + 1; ++i)
    expect_ok(state_.apply(command("cluster-replace", {{"incarnation", id_of(600 + i).uuid()}})));
  expect_ok(state_.apply(command("peer-set-address", {{"peer", peer(0).at("id")},
                                                      {"address", "2001:0db8:1111:2222:3333:4444:5555:6666"},
                                                      {"name", std::string(kNameMax, 'n')}})));
  expect_ok(state_.apply(command("volume-stop", {{"volume", std::string(kNameMax, 'v')}})));
  EXPECT_TRUE(ClusterState::restore(state_.snapshot()));
}

}  // namespace
}  // namespace voldfs::mgmt
