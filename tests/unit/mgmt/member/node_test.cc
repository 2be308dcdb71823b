#include "mgmt/member/node.h"

#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <future>

#include "tests/lib/loopback.h"
#include "tests/lib/private_directory.h"
#include "tests/unit/mgmt/state/untyped_command.h"

namespace voldfs::mgmt {
namespace {

namespace fs = std::filesystem;

// A cluster of one.
class NodeTest : public testing::Test {
 protected:
  const test::Loopback raft_port_ = test::bind_loopback();

  NodeTest() { start(); }

  void start() {
    NodeOptions options;
    options.state_dir = top_ + "/state";
    options.conf_dir = top_ + "/conf";
    options.run_dir = top_ + "/run";
    options.name = "node";
    options.address = "127.0.0.1";
    options.raft_port = raft_port_.port;
    options.election_ms = 300;
    auto started = Node::start(options);
    EXPECT_TRUE(started) << (started ? "" : started.error());
    if (started) node_ = std::move(*started);
  }

  void make_volume(const std::string& name) {
    const Json brick = {{"id", Id::random().uuid()},
                        {"peer", node_->identity().node.uuid()},
                        {"path", top_ + "/" + Id::random().uuid()}};
    const Json made = node_->commit(new_command("volume-create", {{"volume", name},
                                                                  {"volume_id", Id::random().uuid()},
                                                                  {"secret", std::string(64, 'a')},
                                                                  {"created", 1},
                                                                  {"bricks", Json::array({brick})}}));
    ASSERT_TRUE(made.value("ok", false)) << made;
  }

  // "a" and "b". What their bricks keep of them, as `voldctl backup --from-bricks` writes it.
  Json delete_two_volumes() {
    for (const char* name : {"a", "b"}) make_volume(name);
    Json backup = node_->backup().value();
    backup["from_bricks"] = true;
    backup["state"]["cluster"] = Id::random().uuid();
    for (const char* name : {"a", "b"})
      EXPECT_TRUE(node_->commit(new_command("volume-delete", {{"volume", name}})).value("ok", false));
    return backup;
  }

  const test::PrivateDirectory directory_;
  const std::string top_ = directory_.path();
  std::unique_ptr<Node> node_;
};

// Whoever is woken by it would try it again.
TEST_F(NodeTest, CommandIsRefused_NobodyIsWoken) {
  ASSERT_TRUE(node_);
  std::atomic<int> woken = 0;
  node_->on_change([&] { ++woken; });
  EXPECT_FALSE(node_->commit(new_command("webhook-remove", {{"url", "http://127.0.0.1/"}})).value("ok", true));
  EXPECT_EQ(woken, 0);
  const Json added = node_->commit(new_command("webhook-add", {{"url", "http://127.0.0.1/"}}));
  EXPECT_TRUE(added.value("ok", false)) << added;
  node_->on_change(nullptr);  // returns when the one that is under way has ended
  EXPECT_EQ(woken, 1);
}

// Its name and address are of today, whatever the backup says.
TEST_F(NodeTest, NodeMovedSinceTheBackup_RestoredVolumesFollowIt) {
  ASSERT_TRUE(node_);
  const std::string me = node_->identity().node.uuid();
  make_volume("vol");
  const auto backup = node_->backup();
  ASSERT_TRUE(backup) << backup.error();
  const Json moved =
      node_->commit(new_command("peer-set-address", {{"peer", me}, {"address", "127.0.0.9"}, {"name", "elsewhere"}}));
  ASSERT_TRUE(moved.value("ok", false)) << moved;
  const auto restored = node_->restore_backup(*backup, "", Id::random().uuid());
  ASSERT_TRUE(restored && restored->value("ok", false)) << (restored ? restored->dump() : restored.error());
  const dht::BrickEntry brick = node_->state()->volume("vol")->map.bricks[0];
  EXPECT_EQ(brick.host, "127.0.0.9");
  EXPECT_EQ(brick.node, "elsewhere");
}

TEST_F(NodeTest, VolumesComeBackFromBricks_OneCannot_NoneDoes) {
  ASSERT_TRUE(node_);
  Json backup = delete_two_volumes();
  make_volume("b");
  const auto refused = node_->restore_backup(backup, "", Id::random().uuid());
  ASSERT_TRUE(refused) << refused.error();
  EXPECT_NE(refused->value("error", "").find("different volume is already named b"), std::string::npos) << *refused;
  EXPECT_FALSE(node_->state()->volume("a"));
  ASSERT_TRUE(node_->commit(new_command("volume-rename", {{"volume", "b"}, {"to", "c"}})).value("ok", false));
  const uint64_t before = node_->state()->version;
  const auto restored = node_->restore_backup(backup, "", Id::random().uuid());
  ASSERT_TRUE(restored && restored->value("ok", false)) << (restored ? restored->dump() : restored.error());
  EXPECT_EQ(node_->state()->volumes.size(), 3u);
  EXPECT_EQ(node_->state()->version, before + 1);
}

// Nodes are updated one after another, and one that does not know a command refuses it alone.
TEST_F(NodeTest, VolumesComeBackFromBricks_APeerMayBeOlder_TheyDoOneByOne) {
  ASSERT_TRUE(node_);
  Json backup = delete_two_volumes();
  Peer peer;
  peer.id = Id::random();
  peer.name = "silent";
  peer.address = "127.0.0.2";
  peer.api_port = peer.raft_port = 9;
  peer.voter = 11;
  ASSERT_TRUE(node_->commit(new_command("peer-add", {{"peer", peer_to_json(peer)}})).value("ok", false));
  const auto refused = node_->restore_backup(backup, "", Id::random().uuid());
  ASSERT_FALSE(refused) << *refused;
  EXPECT_NE(refused.error().find("peer silent does not respond, or runs a release that cannot restore several volumes"), std::string::npos) << refused.error();
  backup["state"]["volumes"].erase("b");
  std::promise<Json> told;
  node_->on_event([&](const std::string& type, const Json& data, bool) {
    if (type == "volume.created") told.set_value(data);
  });
  const auto restored = node_->restore_backup(backup, "", Id::random().uuid());
  ASSERT_TRUE(restored && restored->value("ok", false)) << (restored ? restored->dump() : restored.error());
  auto event = told.get_future();
  ASSERT_EQ(event.wait_for(std::chrono::seconds(30)), std::future_status::ready);
  node_->on_event(nullptr);
  const Json data = event.get();  // which has the command's own fields
  EXPECT_EQ(data.value("volume", ""), "a") << data;
  EXPECT_FALSE(data.contains("volumes")) << data;
}

// It has served bricks, and knows of no cluster any more.
TEST_F(NodeTest, StateIsLost_ProbeSaysThatItWaitsForARestore) {
  ASSERT_TRUE(node_);
  node_.reset();
  for (const char* lost : {"/state", "/conf/state.json", "/conf/node.json"}) fs::remove_all(top_ + lost);
  fs::create_directories(top_ + "/conf/bricks");
  std::ofstream(top_ + "/conf/bricks/brick.conf") << "";
  start();
  ASSERT_TRUE(node_);
  const auto probed = node_->probe({"127.0.0.2", 9, "", "", false});
  ASSERT_FALSE(probed) << *probed;
  EXPECT_NE(probed.error().find("voldctl restore"), std::string::npos) << probed.error();
}

// It has lost its state, and those who know it have not given it back yet. What is made of bricks does not tell which
// cluster it is of.
TEST_F(NodeTest, StateIsLostAndOthersKnowIt_BackupFromBricksIsRefused) {
  ASSERT_TRUE(node_);
  const Json backup = delete_two_volumes();
  Identity me = node_->identity();
  Peer other;
  other.id = Id::random();
  other.name = "other";
  other.address = "127.0.0.1";
  const test::Loopback reserved = test::bind_loopback();
  other.api_port = reserved.port;
  other.raft_port = 9;
  other.voter = 11;
  Json theirs = {{"known", {{"quorum", true}}}, {"state", Json::parse(node_->state()->public_text(""))}};
  theirs["state"]["peers"].push_back(peer_to_json(other));
  auto server = HttpServer::on_tcp(
      other.address, other.api_port, [known = node_->credentials()] { return known; },
      [&](const HttpRequest& request) {
        return HttpReply{200, request.path == "/v1/state" ? theirs.dump() : R"({"ok":false})"};
      });
  ASSERT_TRUE(server) << server.error();
  node_.reset();
  for (const char* lost : {"/state", "/conf/state.json"}) fs::remove_all(top_ + lost);
  fs::create_directories(top_ + "/state");
  ASSERT_TRUE(me.take_contacts(Json::array({peer_to_json(other)})));
  me.standing = Identity::Standing::kJoining;
  ASSERT_TRUE(save_identity(me, top_ + "/conf/node.json", top_ + "/state/node.json"));
  start();
  ASSERT_TRUE(node_);
  const auto refused = node_->restore_backup(backup, "", Id::random().uuid());
  ASSERT_FALSE(refused) << *refused;
  EXPECT_NE(refused.error().find("Other servers still have the cluster state"), std::string::npos) << refused.error();
  server->reset();
  const auto restored = node_->restore_backup(backup, "", Id::random().uuid());
  EXPECT_TRUE(restored && restored->value("ok", false)) << (restored ? restored->dump() : restored.error());
}

// A lost machine that is switched on again after another one has taken its place: its number is refused, and it is not
// told to take a new one, with which it would have the place.
TEST_F(NodeTest, PlaceIsAnothersByNow_OldNumberGetsNoNewOne) {
  ASSERT_TRUE(node_);
  Peer peer;
  peer.id = Id::random();
  peer.name = "replaced";
  peer.address = "127.0.0.2";
  peer.api_port = peer.raft_port = 9;
  constexpr uint64_t kOld = 11, kNew = 12;
  for (const auto& [op, voter] : {std::pair{"peer-add", kOld}, {"peer-takeover", kNew}}) {
    peer.voter = voter;
    const Json done = node_->commit(new_command(op, {{"peer", peer_to_json(peer)}}));
    ASSERT_TRUE(done.value("ok", false)) << done;
  }
  const auto answer = node_->renew_peer({{"peer", peer.id.uuid()}, {"voter", kOld}});
  ASSERT_TRUE(answer) << answer.error();
  EXPECT_FALSE(answer->value("ok", true)) << *answer;
  EXPECT_FALSE(answer->value("retired", false)) << *answer;
  EXPECT_EQ(node_->state()->peer(peer.id)->voter, kNew);
}

// A machine that was handed the place of a lost peer and waits for the takeover looks as one that has lost its log.
// Accepted as that, it would be looked for where the lost one was.
TEST_F(NodeTest, NumberIsNotOfTheNodeAtThePeersAddress_IsNotTaken) {
  ASSERT_TRUE(node_);
  Peer peer;
  peer.id = Id::random();
  peer.name = "lost";
  peer.address = "127.0.0.2";
  peer.api_port = peer.raft_port = 9;
  peer.voter = 11;
  ASSERT_TRUE(node_->commit(new_command("peer-add", {{"peer", peer_to_json(peer)}})).value("ok", false));
  const auto answer = node_->renew_peer({{"peer", peer.id.uuid()}, {"voter", 12}});
  ASSERT_TRUE(answer) << answer.error();
  EXPECT_FALSE(answer->value("ok", true)) << *answer;
  EXPECT_EQ(node_->state()->peer(peer.id)->voter, 11u);
}

}  // namespace
}  // namespace voldfs::mgmt
