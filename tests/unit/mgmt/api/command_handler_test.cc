#include "mgmt/api/command_handler.h"

#include <gtest/gtest.h>

#include "tests/lib/loopback.h"
#include "tests/lib/private_directory.h"
#include "tests/unit/mgmt/state/untyped_command.h"

namespace voldfs::mgmt {
namespace {

// A cluster of one with the volume "vol". No brick is made.
class CommandHandlerTest : public testing::Test {
 protected:
  void SetUp() override {
    NodeOptions options{directory_ / "state", directory_ / "conf", directory_ / "run", "node", "127.0.0.1"};
    options.raft_port = raft_port_.port;
    auto started = Node::start(options);
    ASSERT_TRUE(started) << started.error();
    node_ = std::move(*started);
    const Json brick = {{"id", Id::random().uuid()}, {"peer", node_->identity().node.uuid()}, {"path", "/brick"}};
    const Json made = node_->commit(new_command("volume-create", {{"volume", "vol"},
                                                                  {"volume_id", Id::random().uuid()},
                                                                  {"secret", std::string(64, 'a')},
                                                                  {"created", 1},
                                                                  {"bricks", Json::array({brick})}}));
    ASSERT_TRUE(made.value("ok", false)) << made;
  }

  Json post(const Json& command) {
    const HttpRequest http;
    return Json::parse(CommandHandler(*node_).post_command({http, command, ""}).body);
  }

  const test::PrivateDirectory directory_;
  const test::Loopback raft_port_ = test::bind_loopback();
  std::unique_ptr<Node> node_;
};

TEST_F(CommandHandlerTest, VolumeSet_StoresThePlainSpelling) {
  const Json options = {{"brick.min-free", "7.0"}, {"user.note", "7.0"}};
  const Json result = post(new_command("volume-set", {{"volume", "vol"}, {"options", options}}));
  ASSERT_TRUE(result.value("ok", false)) << result;
  const VolumePtr volume = node_->state()->volume("vol");
  EXPECT_EQ(volume->map.options.at("brick.min-free"), "7");
  EXPECT_EQ(volume->map.options.at("user.note"), "7.0");
}

TEST_F(CommandHandlerTest, Throttle_CanBeSetAndReset) {
  const Json set =
      post(new_command("volume-set", {{"volume", "vol"}, {"options", {{"cluster.rebal-throttle", "Lazy"}}}}));
  ASSERT_TRUE(set.value("ok", false)) << set;
  EXPECT_EQ(node_->state()->volume("vol")->map.options.at("cluster.rebal-throttle"), "lazy");
  const Json reset = post(new_command("volume-reset", {{"volume", "vol"}, {"keys", {"cluster.rebal-throttle"}}}));
  ASSERT_TRUE(reset.value("ok", false)) << reset;
  EXPECT_TRUE(node_->state()->volume("vol")->map.options.empty());
}

TEST_F(CommandHandlerTest, VolumeSet_OnlyANewKey_RaisesTheFormat) {
  const auto set = [this](const char* key, const char* value) {
    return post(new_command("volume-set", {{"volume", "vol"}, {"options", {{key, value}}}}));
  };
  EXPECT_EQ(set("MIN-FREE", "3").at("ok"), true);
  EXPECT_EQ(set("auth.allow", "no address").at("ok"), false);
  EXPECT_EQ(node_->state()->commands_format, 0U);
  const std::string notes = set("server.ssl", "on").at("notes").dump();
  EXPECT_NE(notes.find("that do not support TLS cannot connect"), std::string::npos);
  EXPECT_EQ(notes.find("can no longer"), std::string::npos) << "this cluster has no older program";
  EXPECT_EQ(node_->state()->commands_format, kFormatOfAccess);
  EXPECT_EQ(post(new_command("volume-reset", {{"volume", "vol"}, {"keys", {"all"}}})).at("notes"),
            Json::array({"This removes the access rule transport.encryption required."}));
  EXPECT_EQ(post(new_command("options-set")).at("error"), "There is no command \"options-set\".");
}

TEST_F(CommandHandlerTest, RotateSecret_Retried_RotatesOnce) {
  for (const int64_t period_s : {int64_t{-1}, INT64_MAX})
    EXPECT_EQ(post(new_command("volume-rotate-secret", {{"volume", "vol"}, {"period_s", period_s}})).at("ok"), false);
  const Json command = new_command("volume-rotate-secret", {{"volume", "vol"}, {"force", true}});
  EXPECT_EQ(post(command).at("secret_id"), post(command).at("secret_id"));
  EXPECT_EQ(node_->state()->volume("vol")->previous.secret, std::string(64, 'a'));
}

TEST_F(CommandHandlerTest, Tasks_OfAStoppedVolume_AreRefusedWithASentence) {
  const auto error_of = [this](const std::string& op, const Json& bricks) {
    return post(new_command("volume-" + op, {{"volume", "vol"}, {"bricks", bricks}, {"to", "node:/new"}}))
        .value("error", "");
  };
  for (const char* op : {"rebalance-start", "remove-brick-start", "remove-brick-commit", "remove-brick-stop",
                         "replace-brick-start", "replace-brick-force"})
    EXPECT_NE(error_of(op, {"node:/brick"}).find("not started"), std::string::npos) << op;
  EXPECT_NE(error_of("remove-brick-force", {"node:/brick"}).find("last brick"), std::string::npos);
  EXPECT_NE(error_of("remove-brick-start", {"node:/other"}).find("has no brick"), std::string::npos);
  EXPECT_NE(error_of("replace-brick-force", Json::array()).find("exactly one old brick and one new brick"),
            std::string::npos);
  EXPECT_FALSE(node_->state()->volume("vol")->map.task);
}

TEST_F(CommandHandlerTest, CommandOfNodes_IsRefused) {
  EXPECT_EQ(post(new_command("cluster-replace")).value("error", ""), "There is no command \"cluster-replace\".");
}

}  // namespace
}  // namespace voldfs::mgmt
