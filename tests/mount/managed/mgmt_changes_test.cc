#include <set>

#include "tests/lib/mgmt_nodes.h"

// What voldctl answers to changes, for people and for programs.

namespace voldfs {
namespace {

using namespace test;

class MgmtChangesTest : public MgmtNodes {
 protected:
  using Keys = std::set<std::string>;

  static Keys keys(const Json& json) {
    Keys all;
    for (const auto& [key, value] : json.items()) all.insert(key);
    return all;
  }
  static Json change(const Node& node, std::vector<std::string> arguments) {
    arguments.push_back("--json");
    const Output output = ctl(node, arguments);
    EXPECT_EQ(output.code, 0) << arguments[1] << output;
    return output.json();
  }
};

TEST_F(MgmtChangesTest, Json_KeepsItsShape) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  const Node &node = nodes_[0], &other = nodes_[1];
  const Keys done = {"ok", "version"};
  Json probed = change(node, {"peer", "probe", other.address});
  EXPECT_EQ(keys(probed), (Keys{"caught_up", "ok", "peer", "version"}));
  const Json created = change(node, {"volume", "create", "vol", spec(node, "b"), "force"});
  EXPECT_EQ(keys(created), (Keys{"result", "volume"}));
  EXPECT_EQ(keys(created.at("result")), (Keys{"ok", "version", "volume", "volume_id"}));
  for (const char* verb : {"start", "stop"}) {
    const Json served = change(node, {"volume", verb, "vol"});
    EXPECT_EQ(keys(served), (Keys{"pending", "result", "volume"})) << verb;
    EXPECT_EQ(keys(served.at("result")), done) << verb;
  }
  const std::vector<std::string> changes[] = {
      {"set", "vol", "user.x", "1"}, {"reset", "vol", "user.x"}, {"rename", "vol", "data"}, {"delete", "data"}};
  for (std::vector<std::string> words : changes) {
    words.insert(words.begin(), "volume");
    const Json changed = change(node, words);
    EXPECT_EQ(keys(changed), (Keys{"result", "volume"})) << words[1];
    EXPECT_EQ(keys(changed.at("result")), done) << words[1];
  }
  for (const char* verb : {"add", "remove"}) {
    const Json changed = change(node, {"webhook", verb, "http://127.0.0.1:9/"});
    EXPECT_EQ(keys(changed), Keys{"result"}) << verb;
    EXPECT_EQ(keys(changed.at("result")), done) << verb;
  }
  EXPECT_EQ(keys(change(node, {"peer", "rename", other.address, "two"})), (Keys{"behind", "ok", "version"}));
  EXPECT_EQ(keys(change(node, {"peer", "set-role", "two", "standby"})), done);
  EXPECT_EQ(keys(change(node, {"peer", "detach", "two"})), done);
  change(node, {"backup", top_ + "/backup"});
  const Json restored = change(node, {"restore", top_ + "/backup"});
  EXPECT_EQ(keys(restored), Keys{"result"});
  EXPECT_EQ(keys(restored.at("result")), done);
}

TEST_F(MgmtChangesTest, GivenTwice_SaysThatItWasSo) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  create_volume("vol");
  const std::pair<std::vector<std::string>, std::string> changes[] = {
      {{"volume", "set", "vol", "user.x", "1"}, "volume set: vol: success"},
      {{"volume", "reset", "vol"}, "volume reset: vol: success"},
      {{"peer", "rename", node.address, "one"}, "peer rename: success"},
      {{"webhook", "add", "http://127.0.0.1:9/"}, "webhook add: success"},
  };
  for (const auto& [words, success] : changes) {
    EXPECT_EQ(run(node, words), success + "\n");
    EXPECT_EQ(run(node, words), success + ": no change was needed\n");
    EXPECT_TRUE(change(node, words).dump().find("\"already\":true") != std::string::npos) << words[1];
  }
}

}  // namespace
}  // namespace voldfs
