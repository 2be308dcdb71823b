#include "mgmt/state/commands.h"

#include "tests/unit/mgmt/state/cluster_state_fixture.h"

namespace voldfs::mgmt {
namespace {

using CommandsTest = ClusterStateTest;

TEST_F(CommandsTest, Rows_HaveDifferentNames) {
  const auto names = [](const char* CommandInfo::*name) {
    return std::apply([=](const auto&... rows) { return std::set<std::string>{rows.info.*name...}; }, kCommands);
  };
  EXPECT_EQ(names(&CommandInfo::op).size(), std::tuple_size_v<decltype(kCommands)>);
  EXPECT_EQ(names(&CommandInfo::request_op).size(), std::tuple_size_v<decltype(kCommands)>);
}

TEST_F(CommandsTest, FieldWithoutAValue_IsLeftOutOfTheLog) {
  EXPECT_EQ(new_command(VolumeDelete{"vol"}, "1").dump(), R"({"id":"1","op":"volume-delete","volume":"vol"})");
  EXPECT_EQ(new_command(VolumeStop{"vol", false}, "1").at("force"), false);
}

// The first release put a user's request into the log without a look at its types.
TEST_F(CommandsTest, OddTypesOfAnOldLog_ReplayAsTheyDid) {
  expect_ok(state_.apply(init()));
  expect_ok(state_.apply(create("vol", 0, "/brick", 1)));
  const auto give = [this](const char* op, Json fields) {
    fields["volume"] = "vol";
    return state_.apply(command(op, fields));
  };
  expect_ok(give("volume-start", {{"force", "yes"}}));
  expect_refused(give("volume-start", {{"force", "yes"}}), "the type string instead of boolean");
  expect_ok(give("volume-set", {{"options", {{"user.a", "1"}, {"user.b", "2"}}}, {"voters", "all"}}));
  expect_ok(give("volume-reset", {{"keys", "user.a"}}));
  EXPECT_EQ(state_.volume("vol")->map.options, (OptionValues{{"user.b", "2"}}));
  expect_ok(give("volume-reset", {{"keys", nullptr}}));
  EXPECT_TRUE(state_.volume("vol")->map.options.empty());
  expect_ok(give("peer-set-address", {{"peer", peer(0).at("id")}, {"api_port", 1234.5}}));
  EXPECT_EQ(state_.peers.begin()->second.api_port, 1234);
  expect_refused(give("volume-rename", Json::object()), "the field \"to\" is missing");
}

}  // namespace
}  // namespace voldfs::mgmt
