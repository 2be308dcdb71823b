#include <gtest/gtest.h>

#include <string>

#include "tests/lib/mgmt_nodes.h"

// What administrators of GlusterFS type out of habit.
namespace voldfs {
namespace {

using namespace test;

class GlusterWordsTest : public MgmtNodes {
 protected:
  static bool has(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }
};

TEST_F(GlusterWordsTest, VerbsThatAreNotNeeded_SayWhatIsInTheirPlace) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  for (const char* verb : {"statedump", "sync", "clear-locks"}) {
    const Output output = ctl(nodes_[0], {"volume", verb, "vol", "info"});
    EXPECT_EQ(output.code, 1);
    EXPECT_TRUE(has(output.err, std::string("volume ") + verb + ": ")) << output.err;
    EXPECT_FALSE(has(run(nodes_[0], {"volume", "--help"}), std::string("\n  ") + verb + " "));
  }
  EXPECT_EQ(ctl(nodes_[0], {"volume", "nonsense"}).code, 2);
}

TEST_F(GlusterWordsTest, Status_OfOneBrick_ShowsItAlone) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  run(nodes_[0], {"peer", "rename", nodes_[1].address, "two"});
  for (const std::string& host : {std::string("two"), nodes_[1].address}) {
    const std::string brick = ":" + nodes_[1].brick("vol-brick");
    const std::string text = run(nodes_[0], {"volume", "status", "vol", host + brick, "detail"});
    EXPECT_TRUE(has(text, "two" + brick)) << text;
    EXPECT_FALSE(has(text, nodes_[0].brick("vol-brick"))) << text;
  }
  EXPECT_EQ(ctl(nodes_[0], {"volume", "status", "vol", nodes_[1].address + ":/elsewhere"}).code, 1);
}

TEST_F(GlusterWordsTest, OpVersion_OfAVolume_IsThatOfTheCluster) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Node& node = nodes_[0];
  ASSERT_EQ(shell("ln -s \"$(command -v voldctl)\" " + top_ + "/gluster").code, 0);
  const std::string get = "VOLDFS_RUN_DIR=" + node.dir + "/run VOLDFS_STATE_DIR=" + node.state() +
                          " VOLDFS_CONF_DIR=" + node.conf() + " " + top_ + "/gluster --xml volume get ";
  EXPECT_TRUE(has(shell(get + "vol cluster.op-version").out, "<Value>100000<"));
  EXPECT_TRUE(has(shell(get + "vol cluster.max-op-version").out, "<Value>100000<"));
  EXPECT_TRUE(has(shell(get + "other cluster.op-version").out, "<opRet>-1<"));
}

TEST_F(GlusterWordsTest, Detach_Force_DetachesTheSame) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  EXPECT_TRUE(has(run(nodes_[0], {"peer", "detach", nodes_[1].address, "force"}), "success"));
}

TEST_F(GlusterWordsTest, Reset_Force_ResetsTheSame) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"volume", "set", "vol", "user.a", "x", "user.b", "y"});
  run(nodes_[0], {"volume", "reset", "vol", "user.a", "force"});
  EXPECT_TRUE(has(run(nodes_[0], {"volume", "get", "vol", "all"}), "user.b"));
  run(nodes_[0], {"volume", "reset", "vol", "force"});
  EXPECT_FALSE(has(run(nodes_[0], {"volume", "get", "vol", "all"}), "user.b"));
}

TEST_F(GlusterWordsTest, Options_WorkOrAreKeptOrRefused) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Node& node = nodes_[0];
  const auto get = [&](const char* key) { return Json::parse(ctl(node, {"--json", "volume", "get", "vol", key}).out); };
  const Output set = ctl(node, {"volume", "set", "vol", "cluster.min-free-disk", "10%", "cache-size", "1GB"});
  EXPECT_EQ(set.code, 0);
  EXPECT_TRUE(has(set.err, "performance.cache-size is stored, but has no effect")) << set;
  EXPECT_TRUE(has(run(node, {"volume", "info"}), "cluster.min-free-disk: 10%\nperformance.cache-size: 1GB\n"));
  EXPECT_EQ(get("brick.min-free").at("options").front(), "10");
  EXPECT_EQ(get("all").at("without_effect"), Json::array({"performance.cache-size"}));
  EXPECT_EQ(ctl(node, {"volume", "set", "vol", "user.a", "x", "server.root-squash", "on"}).code, 1);
  EXPECT_TRUE(get("user.a").contains("error"));
  run(node, {"volume", "reset", "vol", "all"});
  EXPECT_FALSE(has(run(node, {"volume", "info"}), "Options"));
  EXPECT_EQ(get("cluster.min-free-disk").at("options").front(), "1%");
}

}  // namespace
}  // namespace voldfs
