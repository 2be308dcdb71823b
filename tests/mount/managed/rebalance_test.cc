#include <gmock/gmock.h>
#include <signal.h>

#include <string>
#include <vector>

#include "brick/base/disk/brick_processes.h"
#include "tests/lib/managed_volume.h"

namespace voldfs::test {
namespace {

using testing::HasSubstr;
using testing::Not;
using CtlWords = std::vector<std::string>;

// The volume "vol" on two nodes, mounted over TCP, with a tree of files.
class RebalanceFault : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ManagedVolume::SetUp());
    make_volume("vol");
    mnt_ = mount("vol", "transport=tcp");
    in(mnt_,
       "chown 12:34 .; chmod 2750 .; for d in . a a/b c; do mkdir -p $d; for i in $(seq 30); do "
       "seq $i 900 > $d/f$i; done; done; ln a/f1 c/link; ln -s f2 a/symlink; mv a/f3 c/renamed; "
       "truncate -s 9M a/sparse; setfattr -n user.x -v y a/f4");
    tree_ = tree(mnt_);
    run(nodes_[0], {"volume", "set", "vol", "cluster.rebal-throttle", "aggressive"});
  }

  static std::string in(const fs::path& directory, const std::string& line) {
    const Output output = shell("set -e; cd " + directory.string() + "; " + line);
    EXPECT_EQ(output.code, 0) << line << "\n" << output;
    return output.out;
  }
  static std::string tree(const fs::path& mount) {
    return in(mount,
              "find . -printf '%p %y %i %n %m %U %T@\\n' | sort; find . -type f | sort | xargs md5sum; "
              "getfattr -d a/f4");
  }
  // The files that hold data on a brick.
  static std::string files_on(const fs::path& brick) {
    return in(brick, "find . -name .voldfs -prune -o -type f -size +0 -print | sort");
  }
  static CtlWords volume_words(const std::string& verb, CtlWords words) {
    words.insert(words.begin(), {"volume", verb, "vol"});
    return words;
  }
  std::string volume(const std::string& verb, const CtlWords& words = {}) const {
    return run(nodes_[0], volume_words(verb, words));
  }
  Json map() const { return ctl(nodes_[0], {"--json", "volume", "map", "vol"}).json(); }
  std::string old_brick(size_t node) const { return spec(nodes_[node], "vol-brick"); }
  void add() const { volume("add-brick", {spec(nodes_[1], "added"), "force"}); }

  Json await_task() const {
    const Output output = ctl(nodes_[0], {"--json", "volume", "rebalance", "vol", "status", "--watch"});
    EXPECT_EQ(output.json().at("task").at("state"), "completed") << output;
    return output.json().at("task");
  }
  void expect_refused(const std::string& verb, const CtlWords& words, const std::string& sentence) const {
    const Json before = map();
    const Output output = ctl(nodes_[0], volume_words(verb, words));
    EXPECT_EQ(output.code, 1) << output;
    EXPECT_THAT(output.err, HasSubstr(sentence));
    EXPECT_EQ(map(), before);
  }
  // Only a node with a brick tells the map, and the first may have none any more.
  fs::path mount_by_either(const std::string& cache) {
    return mount("vol", "backup-volfile-servers=" + nodes_[1].address, cache);
  }
  void expect_tree() {
    EXPECT_EQ(tree(mnt_), tree_);
    EXPECT_EQ(tree(mount_by_either("fresh")), tree_);
  }
  void expect_event(const std::string& type) const {
    EXPECT_TRUE(eventually([&] { return run(nodes_[0], {"events"}).find(type) != std::string::npos; })) << type;
  }
  // The brick's disk goes away, so that it is not started again.
  fs::path lose(size_t node) const {
    fs::path away = top_ + "/lost" + std::to_string(node);
    const pid_t server = pid(node);
    take_brick_away(brick(node, "vol"), away);
    EXPECT_TRUE(server != 0 && ::kill(server, SIGKILL) == 0);
    EXPECT_TRUE(eventually([&] { return !process_of_brick(away); }));
    return away;
  }
  // A removed brick is stopped, and has no files. It is put where the fixture does not check it.
  void expect_removed(const fs::path& brick) const {
    EXPECT_TRUE(eventually([&] { return brick_pid(brick) == 0; }));
    EXPECT_EQ(files_on(brick), "");
    EXPECT_THAT(volume("info") + volume("status") + run(nodes_[0], {"doctor"}), Not(HasSubstr(brick.string() + "\n")));
    fs::rename(brick, top_ + "/removed");
  }
  // After the first brick was lost: the files of the second are whole, and the volume takes new ones.
  void expect_survivors(const std::string& kept) {
    const fs::path fresh = mount_by_either("fresh");
    EXPECT_EQ(in(fresh, "stat -c '%a %u %g' ."), "2750 12 34\n");
    EXPECT_EQ(in(fresh, "echo '" + kept + "' | cut -c35- | xargs md5sum"), kept);
    EXPECT_EQ(in(fresh, "mkdir a/new; for i in $(seq 20); do echo > a/new/$i; echo > new$i; done; ls a/new | wc -l"),
              "20\n");
  }
  std::string sums_on(size_t node) const {
    return in(brick(node, "vol"), "find . -name .voldfs -prune -o -type f -name 'f*' -size +0 -print | xargs md5sum");
  }

  std::string tree_;
};

TEST_F(RebalanceFault, AddedBrick_GetsItsShare_AfterFixLayoutGetsNewFiles) {
  expect_refused("rebalance", {"status"}, "not started");
  add();
  const Output first = ctl(nodes_[0], volume_words("rebalance", {"fix-layout", "start"}));
  EXPECT_EQ(first.code, 0) << first;
  EXPECT_EQ(first.err, "");
  EXPECT_EQ(await_task().at("files"), 0);
  EXPECT_EQ(files_on(nodes_[1].brick("added")), "");
  expect_tree();

  EXPECT_EQ(ctl(nodes_[0], volume_words("rebalance", {"start"})).err, "");
  const Json task = await_task();
  EXPECT_GT(task.at("files"), 10);
  EXPECT_LT(task.at("files"), 70);
  EXPECT_NE(files_on(nodes_[1].brick("added")), "");
  expect_tree();
  EXPECT_THAT(volume("rebalance", {"status"}), HasSubstr("Rebalanced-files"));
  EXPECT_THAT(volume("status", {"tasks"}), HasSubstr(task.at("id").get<std::string>()));
  expect_event("volume.task-completed");

  volume("set-weight", {old_brick(0), "1"});
  EXPECT_EQ(map().at("task").at("running"), false);
  EXPECT_EQ(map().at("task").at("base_epoch"), 2);
  EXPECT_EQ(await_task().at("id"), task.at("id"));
}

TEST_F(RebalanceFault, EveryDaemonDeadAfterTheStart_TheTaskEnds_AndItsStatusIsRead) {
  add();
  volume("remove-brick", {old_brick(0), "start"});
  const std::string task = map().at("task").at("id");
  const auto has_task = [&](const fs::path& file) { return read_text(file).find(task) != std::string::npos; };
  for (const fs::path& each : {brick(0, "vol"), brick(1, "vol"), fs::path(nodes_[1].brick("added"))})
    ASSERT_TRUE(eventually([&] { return has_task(each / ".voldfs/map.json"); }));
  ASSERT_TRUE(eventually([&] { return has_task(nodes_[0].state() + "/state.json"); }));
  for (Node& node : nodes_) kill_node(node);
  EXPECT_EQ(await_task().at("id"), task);
  EXPECT_EQ(files_on(brick(0, "vol")), "");
  EXPECT_EQ(tree(mnt_), tree_);
}

TEST_F(RebalanceFault, RemovedBrick_OfTheRootsHome_IsForgotten_AlsoAfterARestore) {
  const std::string backup = top_ + "/backup";
  run(nodes_[0], {"backup", backup});
  const fs::path conf = brick_conf(0, "vol");
  volume("remove-brick", {old_brick(0), "start"});
  EXPECT_THAT(run(nodes_[0], {"doctor"}), HasSubstr("is being removed from the volume"));
  EXPECT_THAT(volume("remove-brick", {old_brick(0), "status", "--watch"}), HasSubstr("completed"));
  expect_refused("rebalance", {"start"}, "are being removed");
  volume("remove-brick", {old_brick(0), "commit"});
  expect_removed(brick(0, "vol"));
  EXPECT_TRUE(eventually([&] { return !fs::exists(conf); }));
  expect_event("volume.bricks-removed");
  expect_tree();
  expect_refused("remove-brick", {old_brick(1), "start"}, "last brick");

  const Json before = map();
  volume("stop");
  volume("delete");  // now only the remaining brick knows
  run(nodes_[0], {"restore", backup});
  for (const char* key : {"format", "bricks", "layouts", "task", "root_home"}) EXPECT_EQ(map().at(key), before.at(key));
  volume("start", {"force"});
  EXPECT_EQ(tree(mount_by_either("restored")), tree_);
  run(nodes_[1], {"peer", "detach", nodes_[0].address});
}

TEST_F(RebalanceFault, BrickDown_RefusesAStartAndACommit_ButNotAStop) {
  expect_refused("remove-brick", {old_brick(1), "force"}, "is online");
  volume("remove-brick", {old_brick(0), "start"});
  const fs::path away = lose(1);
  expect_refused("remove-brick", {old_brick(0), "commit"},
                 nodes_[1].brick("vol-brick") + " is offline or does not respond");
  EXPECT_THAT(ctl(nodes_[0], volume_words("rebalance", {"status"})).out, HasSubstr(" down "));
  volume("remove-brick", {old_brick(0), "stop"});
  expect_refused("rebalance", {"start"}, "does not respond");
  fs::rename(away, brick(1, "vol"));
  ASSERT_TRUE(eventually([&] { return ctl(nodes_[0], volume_words("rebalance", {"start", "force"})).code == 0; }));
  await_task();
  EXPECT_NE(files_on(brick(0, "vol")), "");
  expect_tree();
}

TEST_F(RebalanceFault, TooLittleRoom_IsRefused) {
  in(top_, "mkdir small; truncate -s 32M small.img; mkfs.ext4 -q -m 0 small.img; mount -o loop small.img small");
  in(mnt_, "head -c 40M /dev/urandom > large");
  volume("add-brick", {nodes_[1].address + ":" + top_ + "/small/brick"});
  expect_refused("remove-brick", {old_brick(0), old_brick(1), "start"}, "not enough free space");
  volume("stop");
  in(top_, "umount small");
  for (size_t node = 0; node < 2; ++node)  // the fixture would miss the third brick
    take_brick_away(brick(node, "vol"), top_ + "/unchecked" + std::to_string(node));
}

TEST_F(RebalanceFault, ReplacedBrick_ThatIsUp_HandsOverItsFiles_AndGoesByItself) {
  // A renamed or linked file of the old brick may go to the other one, which has its name.
  const std::string list = "find . -name .voldfs -prune -o -type f -name 'f*' -size +0 -links 1 -print | sort";
  const std::string others = in(brick(1, "vol"), list);
  volume("replace-brick", {old_brick(0), spec(nodes_[1], "new"), "commit", "force"});
  EXPECT_EQ(await_task().at("running"), false);
  expect_removed(brick(0, "vol"));
  EXPECT_NE(files_on(nodes_[1].brick("new")), "");
  EXPECT_EQ(in(brick(1, "vol"), list), others);
  expect_tree();
}

TEST_F(RebalanceFault, ReplacedBrick_ThatIsDead_IsRebuiltEmpty_WithoutATask) {
  const std::string kept = sums_on(1);
  lose(0);
  const Output output =
      ctl(nodes_[0], volume_words("replace-brick", {old_brick(0), spec(nodes_[0], "new"), "commit", "force"}));
  ASSERT_EQ(output.code, 0) << output;
  EXPECT_THAT(output.err, HasSubstr("LOST"));
  EXPECT_EQ(map().at("format"), 1);
  EXPECT_EQ(Json::parse(read_text(nodes_[0].brick("new") + "/.voldfs/brick.json")).at("generation"), 1);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    const Json bricks = ctl(nodes_[0], {"--json", "volume", "status", "vol"}).json().at("bricks");
    return !bricks.at(map().at("bricks").at(0).at("id").get<std::string>()).value("unclean", true);
  }));
  expect_survivors(kept);
  expect_event("volume.brick-replaced");
}

TEST_F(RebalanceFault, ForcedRemoval_OfTheDeadHomeOfTheRoot_KeepsAllOtherFiles) {
  const std::string kept = sums_on(1);
  lose(0);
  volume("remove-brick", {old_brick(0), "force"});
  const Output watched = ctl(nodes_[0], volume_words("remove-brick", {old_brick(0), "status", "--watch"}));
  EXPECT_EQ(watched.code, 0) << watched;
  EXPECT_EQ(map().at("bricks").at(0).at("state"), "gone");
  expect_removed(nodes_[1].brick("vol-brick.stand-in-1-1"));
  expect_survivors(kept);
}

}  // namespace
}  // namespace voldfs::test
