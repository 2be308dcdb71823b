#include "tests/mount/managed/mgmt_words.h"

// `voldctl backup` and `voldctl restore`.

namespace voldfs::test {
namespace {

class MgmtBackupTest : public MgmtWords {};

TEST_F(MgmtBackupTest, Backup_RestoredInPlace_BringsVolumesBackInANewIncarnation) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"volume", "set", "vol", "user.owner", "me"});
  const Json before = json_of(nodes_[0], {"volume", "map", "vol"});
  run(nodes_[1], {"backup", top_ + "/backup"});
  EXPECT_EQ(fs::status(top_ + "/backup").permissions() & fs::perms(0777), fs::perms(0600));
  run(nodes_[0], {"volume", "delete", "vol"});
  run(nodes_[0], {"volume", "create", "later", spec(nodes_[0], "later"), "force"});
  run(nodes_[1], {"restore", top_ + "/backup"});
  EXPECT_TRUE(eventually([&] { return all_see("vol\n"); }));
  const Json after = json_of(nodes_[1], {"volume", "map", "vol"});
  EXPECT_NE(after.at("incarnation"), before.at("incarnation"));
  EXPECT_EQ(after.at("parent_incarnation"), before.at("incarnation"));
  EXPECT_EQ(after.at("options"), before.at("options"));
  // Again, from a backup that is a former incarnation by now: the maps in use are the parents.
  run(nodes_[0], {"restore", top_ + "/backup"});
  const Json again = json_of(nodes_[0], {"volume", "map", "vol"});
  EXPECT_EQ(again.at("parent_incarnation"), after.at("incarnation"));
  EXPECT_GT(again.at("version"), after.at("version"));

  std::ofstream(top_ + "/backup", std::ios::app) << " ";
  EXPECT_EQ(ctl(nodes_[0], {"restore", top_ + "/backup"}).code, 0) << "space behind the document does no harm";
  std::string damaged = read_text(top_ + "/backup");
  damaged[damaged.find("\"version\"") + 2] = 'X';
  std::ofstream(top_ + "/backup") << damaged;
  const Output refused = ctl(nodes_[0], {"restore", top_ + "/backup"});
  EXPECT_EQ(refused.code, 1);
  EXPECT_TRUE(has(refused.err, "damaged")) << refused.err;
}

TEST_F(MgmtBackupTest, Restore_DirectoryIsAnotherBrickByNow_ChangesNothing) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const std::string brick = spec(nodes_[1], "brick"), backup = top_ + "/backup";
  const auto make = [&](const std::string& volume) {
    run(nodes_[0], {"volume", "create", volume, brick, "force"});
    run(nodes_[0], {"volume", "start", volume});
    ASSERT_TRUE(eventually([&] {
      return json_of(nodes_[0], {"volume", "info", volume}).at("volumes").at(volume).at("ready").size() == 1;
    }));
  };
  const auto remove = [&](const std::string& volume) {
    run(nodes_[0], {"volume", "stop", volume});
    run(nodes_[0], {"volume", "delete", volume});
    ASSERT_TRUE(eventually([&] { return brick_pid(nodes_[1].brick("brick")) == 0; }));
    fs::remove_all(nodes_[1].brick("brick"));
  };
  ASSERT_NO_FATAL_FAILURE(make("vol"));
  run(nodes_[0], {"backup", backup});
  run(nodes_[1], {"backup", backup + ".bricks", "--from-bricks", nodes_[1].brick("brick")});
  ASSERT_NO_FATAL_FAILURE(remove("vol"));
  ASSERT_NO_FATAL_FAILURE(make("other"));
  for (const std::string& file : {backup, backup + ".bricks"}) {
    const Output refused = ctl(nodes_[0], {"restore", file});
    EXPECT_EQ(refused.code, 1) << refused;
    EXPECT_TRUE(has(refused.err, "Nothing was changed") && has(refused.err, brick)) << refused;
    EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "other\n");
  }
  // A missing one may be a disk that is not mounted.
  ASSERT_NO_FATAL_FAILURE(remove("other"));
  const Output restored = ctl(nodes_[0], {"restore", backup});
  EXPECT_EQ(restored.code, 0) << restored;
  EXPECT_TRUE(has(restored.err, "Are their disks mounted? " + brick)) << restored;
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "vol\n");
}

TEST_F(MgmtBackupTest, Backup_AllNodesLost_ClusterBeginsAnewAndOthersTakeTheirPlaces) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  run(nodes_[0], {"backup", top_ + "/backup"});
  const Json before = json_of(nodes_[0], {"volume", "map", "vol"});
  const std::string second = nodes_[1].address;
  for (Node& node : nodes_) {
    kill_node(node);
    fs::remove_all(node.state());
    fs::remove_all(node.dir + "/etc");
    fs::create_directories(node.dir + "/etc");
    std::ofstream(node.dir + "/etc/secret") << std::string(64, 'c') << "\n";
    fs::permissions(node.dir + "/etc/secret", fs::perms::owner_read | fs::perms::owner_write);
    ASSERT_NO_FATAL_FAILURE(start_node(node));
  }
  const Output unnamed = ctl(nodes_[0], {"restore", top_ + "/backup", "--as=nobody"});
  EXPECT_EQ(unnamed.code, 1);
  EXPECT_TRUE(has(unnamed.err, second)) << unnamed.err;
  run(nodes_[0], {"restore", top_ + "/backup"});
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "vol\n");
  EXPECT_EQ(json_of(nodes_[0], {"volume", "map", "vol"}).at("parent_incarnation"), before.at("incarnation"));
  const std::string probed = second + ":" + std::to_string(nodes_[1].api_port);
  const Output taken = ask(nodes_[0], {"peer", "probe", probed, "--replace=" + second});  // where it was: no question
  EXPECT_EQ(taken.code, 0) << taken;
  EXPECT_TRUE(eventually([&] { return all_see("vol\n"); }));
  // Its bricks are its own again.
  run(nodes_[1], {"volume", "start", "vol"});
  EXPECT_TRUE(
      eventually([&] { return brick_pid(nodes_[0].brick("vol-brick")) && brick_pid(nodes_[1].brick("vol-brick")); }));
  EXPECT_EQ(run(nodes_[0], {"volume", "set", "vol", "user.x", "y"}), "volume set: vol: success\n");
}

}  // namespace
}  // namespace voldfs::test
