#include "tests/unit/mgmt/state/cluster_state_fixture.h"
#include "tests/unit/mgmt/state/untyped_command.h"

namespace voldfs::mgmt {
namespace {

class AccessCommandsTest : public ClusterStateTest {
 protected:
  void SetUp() override {
    expect_ok(state_.apply(init()));
    expect_ok(state_.apply(create("vol", 0, "/brick", 1)));
  }
  Json planned(const std::string& op, Json fields) {
    fields.update({{"volume", "vol"}, {"volume_id", id_of(1).uuid()}, {"voters", state_.voter_numbers()}});
    return command(op, std::move(fields));
  }
  Json rotation(char digit, int64_t now, int64_t until, bool force = false) {
    return planned("volume-rotate-secret",
                   {{"secret", std::string(64, digit)}, {"now", now}, {"until", until}, {"force", force}});
  }
  // The first digits of the current and the previous secret.
  std::string secrets() const {
    return state_.volume("vol")->secret.substr(0, 1) + state_.volume("vol")->previous.secret.substr(0, 1);
  }
};

TEST_F(AccessCommandsTest, OldEntry_WithANewKey_IsRefusedAsBefore) {
  for (const char* key : {"features.read-only", "server.ssl", "performance.io-cache", "write-behind", "all"}) {
    expect_refused(state_.apply(planned("volume-set", {{"options", {{key, "on"}}}})), "no option");
    expect_refused(state_.apply(planned("volume-reset", {{"keys", {key}}})), "no option");
  }
  EXPECT_EQ(state_.commands_format, 0U);
}

TEST_F(AccessCommandsTest, NewEntry_NeverMeetsAnOlderNode) {
  const Json options = {{"options", {{"features.read-only", "on"}}}};
  const Json set = planned("options-set", options), rotate = rotation('b', 10, 20);
  expect_ok(state_.apply(command("peer-add", {{"peer", peer(1)}})));
  for (const Json& overtaken : {set, rotate})
    expect_refused(state_.apply(overtaken), "joined the cluster in the meantime");
  expect_ok(state_.apply(planned("options-set", options)));
  expect_refused(state_.apply(command("peer-add", {{"peer", peer(2)}, {"commands_format", kFormatOfGrowth}})), "older");
}

TEST_F(AccessCommandsTest, OldEntry_AfterAnAlias_DropsIt) {
  expect_ok(state_.apply(planned("options-set", {{"options", {{"cluster.min-free-disk", "9%"}}}})));
  expect_ok(state_.apply(planned("volume-set", {{"options", {{"brick.min-free", "2"}}}})));
  EXPECT_EQ(Json(state_.volume("vol")->map.options), (Json{{"brick.min-free", "2"}}));
}

TEST_F(AccessCommandsTest, Rotation_DuringAPeriod_TakesForce) {
  expect_ok(state_.apply(rotation('b', 10, 20)));
  expect_refused(state_.apply(rotation('c', 19, 30)), "finish");
  EXPECT_EQ(secrets(), "ba");
  expect_ok(state_.apply(rotation('c', 19, 30, true)));
  expect_ok(state_.apply(rotation('d', 30, 40)));
  EXPECT_EQ(secrets(), "dc");
  expect_ok(state_.apply(planned("volume-rotate-secret-finish", Json::object())));
  EXPECT_EQ(secrets(), "d");
  expect_ok(state_.apply(rotation('e', 31, 31)));
  EXPECT_EQ(secrets(), "e");
}

TEST_F(AccessCommandsTest, ServersKey_IsMadeOnce_AndNeverShown) {
  const std::string key(64, 'c');
  expect_ok(state_.apply(planned("options-set", {{"options", {{"features.uss", "Disable"}}}})));
  const Json enable = planned("volume-enable-snapshots", {{"servers_key", key}});
  const Json event = event_of(state_, enable), result = state_.apply(enable);
  EXPECT_EQ((state_.public_text() + event.dump() + result.dump()).find(key), std::string::npos);
  EXPECT_FALSE(kUssOption.in(state_.volume("vol")->map.options));
  expect_ok(state_.apply(planned("volume-enable-snapshots", {{"servers_key", std::string(64, 'd')}})));
  EXPECT_EQ(ClusterState::restore(state_.snapshot()).value().volume("vol")->servers_key, key);
  expect_refused(state_.apply(command("peer-add", {{"peer", peer(1)}, {"commands_format", kFormatOfNesting}})),
                 "older");
}

TEST_F(AccessCommandsTest, NamedKeys_AreLimited_AndLockOlderPeersOut) {
  const auto add = [&](size_t number, const char* right = "full") {
    return state_.apply(planned("volume-add-key", {{"key_name", "key" + std::to_string(number)},
                                                   {"right", right},
                                                   {"salt", id_of(9).uuid()},
                                                   {"servers_key", std::string(64, number == 0 ? 'c' : 'd')}}));
  };
  expect_refused(add(0, "everything"), "right of a key");
  for (size_t number = 0; number < kKeysPerVolumeMax; ++number) expect_ok(add(number));
  expect_refused(add(kKeysPerVolumeMax), "Revoke one first");
  expect_ok(state_.apply(planned("volume-revoke-key", {{"key_name", "key0"}})));
  EXPECT_EQ(add(kKeysPerVolumeMax).at("key_number"), kKeysPerVolumeMax + 1);
  const VolumePtr restored = ClusterState::restore(state_.snapshot()).value().volume("vol");
  EXPECT_EQ(restored->map.keys, state_.volume("vol")->map.keys);
  EXPECT_EQ(restored->servers_key, std::string(64, 'c'));
  EXPECT_FALSE(restored->has_snapshots());
  expect_refused(state_.apply(command("peer-add", {{"peer", peer(1)}, {"commands_format", kFormatOfSnapshots}})),
                 "older");
}

TEST_F(AccessCommandsTest, Secrets_AreInSnapshots_AndNowhereElse) {
  const Json rotate = rotation('b', 10, 20), event = event_of(state_, rotate), result = state_.apply(rotate);
  const Json shown = {Json::parse(state_.public_text()), result, event};
  EXPECT_EQ(shown[2].at("type"), "volume.secret-rotated");
  for (const char digit : {'a', 'b'}) EXPECT_EQ(shown.dump().find(std::string(64, digit)), std::string::npos);
  const Json snapshot = state_.to_json();
  state_ = ClusterState();
  expect_ok(state_.apply(command("cluster-replace", {{"state", snapshot}})));
  EXPECT_EQ(secrets(), "ba");
  EXPECT_EQ(state_.volume("vol")->previous.until, 20);
  EXPECT_EQ(state_.commands_format, kFormatOfAccess);
}

}  // namespace
}  // namespace voldfs::mgmt
