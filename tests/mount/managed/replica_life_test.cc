#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <signal.h>

#include <atomic>
#include <future>
#include <iostream>
#include <string>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/disk/brick_processes.h"
#include "brick/base/unique_fd.h"
#include "tests/lib/managed_volume.h"

namespace voldfs::test {
namespace {

using testing::HasSubstr;

// Three nodes, and the volume "vol" with a tree of files. In a command, "1:a" is the directory "a" of nodes_[1].
class ReplicaLifeFault : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(add_nodes(3));
    join_all();
  }
  // The fixture checks the bricks that it finds, so those that have left the volume are put aside.
  void TearDown() override {
    const std::string map = attempt("map vol").out;
    for (const Node& node : nodes_) {
      for (const char* name : {"a", "b"}) {
        if (fs::exists(node.brick(name)) && map.find(node.brick(name)) == std::string::npos)
          put_aside(node.brick(name));
      }
    }
  }

  const Node& node_of(const std::string& brick) const { return nodes_.at(std::stoul(brick)); }
  std::string path(const std::string& brick) const { return node_of(brick).brick(brick.substr(2)); }
  Output attempt(const std::string& line) const {
    std::vector<std::string> words = {"volume"};
    std::istringstream stream(line);
    for (std::string word; stream >> word;)
      words.push_back(word[1] == ':' ? spec(node_of(word), word.substr(2)) : word);
    return ctl(nodes_[0], words);
  }
  // Exit status 3 only says that something is late; the tests wait for it themselves.
  std::string volume(const std::string& line) const {
    const Output output = attempt(line);
    EXPECT_THAT(output.code, testing::AnyOf(0, 3)) << line << "\n" << output;
    return output.out + output.err;
  }
  void expect_refused(const std::string& line, const std::string& sentence) const {
    const Output output = attempt(line);
    EXPECT_EQ(output.code, 1) << line << "\n" << output;
    EXPECT_THAT(output.err, HasSubstr(sentence));
  }
  static std::string in(const fs::path& directory, const std::string& line) {
    const Output output = shell("set -e; cd " + directory.string() + "; " + line);
    EXPECT_EQ(output.code, 0) << line << "\n" << output;
    return output.out;
  }
  static std::string tree(const fs::path& root) {
    return in(root, "find . -name .voldfs -prune -o -type f -print | sort | xargs -r md5sum");
  }
  void start_and_fill(const std::string& bricks) {
    volume("create vol " + bricks + " force");
    volume("start vol");
    ASSERT_TRUE(settles());
    mnt_ = mount("vol", "transport=tcp");
    in(mnt_, "for d in . a a/b; do mkdir -p $d; for i in $(seq 8); do seq $i 900 > $d/f$i; done; done; ln f1 a/link");
    tree_ = tree(mnt_);
  }
  static bool is_settled(const Json& brick, const Json& map, const Json& bricks) {
    bool settled = false;
    for (const Json& instance : brick.value("replicas", Json::array({brick}))) {
      const Json live = bricks.value(instance.at("id").get<std::string>(), Json::object());
      if (instance.value("leaving", false) || live.value("map_version", Json()) != map.at("version")) return false;
      settled |=
          brick.contains("replicas") ? live.value("/replica/settled"_json_pointer, false) : !live.contains("replica");
    }
    return settled;
  }
  testing::AssertionResult settles() const {
    const bool settled = wait_until(kDeadlineMs, [&] {
      const Json status = attempt("status vol --json").json();
      const Json& map = status.at("volumes").at("vol").at("map");
      return std::ranges::all_of(map.at("bricks"), [&](const Json& brick) {
        return brick.at("state") == "gone" || is_settled(brick, map, status.at("bricks"));
      });
    });
    return settled ? testing::AssertionSuccess() : testing::AssertionFailure() << attempt("status vol");
  }
  // The mount has lost nothing, and what it writes now reaches these bricks.
  void expect_copies(const std::vector<std::string>& bricks) {
    ASSERT_TRUE(settles());
    EXPECT_EQ(tree(mnt_), tree_);
    in(mnt_, "echo more >> a/f2");
    tree_ = tree(mnt_);
    for (const std::string& brick : bricks) EXPECT_EQ(tree(path(brick)), tree_) << brick;
  }
  // Gives a command that switches between plain and replicated bricks.
  std::string convert(const std::string& line) {
    unmount(mnt_);
    std::string said = volume(line);
    EXPECT_TRUE(settles());
    mnt_ = mount("vol", "transport=tcp");
    return said;
  }
  static bool comes_to_say(const std::function<Output()>& command, const std::string& text) {
    return wait_until(kDeadlineMs, [&] { return command().out.find(text) != std::string::npos; });
  }
  void expect_said(const std::string& noun, const std::string& text) const {
    EXPECT_TRUE(comes_to_say([&] { return ctl(nodes_[0], {noun}); }, text)) << text << "\n" << ctl(nodes_[0], {noun});
  }
  // Runs voldctl while these bricks stand still for longer than a status waits for them.
  Output with_late_answers(const std::vector<std::string>& bricks, const std::vector<std::string>& words) const {
    std::vector<pid_t> late;
    late.reserve(bricks.size());
    for (const std::string& brick : bricks) late.push_back(brick_pid(path(brick)));
    for (const pid_t each : late) EXPECT_TRUE(each != 0 && ::kill(each, SIGSTOP) == 0);
    auto command = std::async(std::launch::async, [&] { return ctl(nodes_[0], words); });
    EXPECT_EQ(command.wait_for(1500ms), std::future_status::timeout) << "It has not waited for the bricks.";
    for (const pid_t each : late) EXPECT_TRUE(each != 0 && ::kill(each, SIGCONT) == 0);
    return command.get();
  }
  Json third_port() const { return attempt("map vol").json().at("bricks").at(0).at("replicas").at(2).at("port"); }
  std::string put_aside(const std::string& directory) {
    std::string aside = top_ + "/aside" + std::to_string(++asides_);
    take_brick_away(directory, aside);
    return aside;
  }
  // The brick's disk goes away, so that it is not started again. Returns where it is now.
  std::string lose(const std::string& brick) {
    std::string aside = put_aside(path(brick));
    if (const auto server = process_of_brick(aside)) ::kill(*server, SIGKILL);
    EXPECT_TRUE(eventually([&] { return !process_of_brick(aside); }));
    return aside;
  }

  std::string tree_;
  int asides_ = 0;
};
using ReplicaLifeFaultSlow = ReplicaLifeFault;

TEST_F(ReplicaLifeFault, DamagedCopy_IsRepairedAndTold_AndItsEntryIsListedAndDiscardedWithoutManagement) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 0:a 1:a 2:a"));
  EXPECT_THAT(volume("quarantine vol"), HasSubstr("The quarantine is empty on every replica that responds"));
  volume("set vol brick.write-protect off");
  in(path("1:a"), "echo rot > a/f2");
  in(mnt_, "echo more >> a/f2");
  tree_ = tree(mnt_);
  expect_said("events", "replica.damage");
  expect_copies({"0:a", "1:a", "2:a"});
  expect_said("doctor", "/a/f2");
  EXPECT_THAT(volume("heal vol info"), HasSubstr("Damage on " + spec(nodes_[1], "a")));

  for (Node& node : nodes_) kill_node(node);
  EXPECT_THAT(volume("quarantine vol list"), HasSubstr("Kept: the whole file"));
  const Json held = attempt("quarantine vol --json").json().at("bricks").at(1);
  ASSERT_EQ(held.at("entries").size(), 1U);
  const std::string id = held.at("entries")[0].at("id"), copy = held.at("folder").get<std::string>() + "/" + id;
  EXPECT_EQ(read_text(copy), "rot\n");
  for (const fs::path& file : {mnt_ / "a/f2", mnt_ / "restored"}) {
    volume(fmt::format("quarantine vol restore {} {}", id, file.string()));
    EXPECT_EQ(read_text(file), "rot\n");
  }
  tree_ = tree(mnt_);
  expect_refused("quarantine vol restore " + id + " " + copy, "The entry is still in the quarantine");
  expect_refused("quarantine vol restore other " + copy, "Nothing was changed");
  expect_refused("quarantine vol discard " + id + " other", "Nothing was changed");
  EXPECT_EQ(attempt("quarantine vol discard").code, 2);
  EXPECT_THAT(volume("quarantine vol discard " + id), HasSubstr("Entries discarded: 1"));
  EXPECT_FALSE(fs::exists(copy));
  for (Node& node : nodes_) start_node(node);
  EXPECT_THAT(volume("heal vol info"), testing::Not(HasSubstr("Damage")));
}

TEST_F(ReplicaLifeFault, Changes_WaitForBricksThatAnswerLate) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 0:a 1:a 2:a"));
  volume("set vol brick.write-protect off");
  in(path("1:a"), "echo rot > a/f2");
  in(mnt_, "echo more >> a/f2");
  tree_ = tree(mnt_);
  expect_said("events", "replica.damage");
  expect_copies({"0:a", "1:a", "2:a"});

  const Output discarded = with_late_answers({"1:a"}, {"volume", "quarantine", "vol", "discard", "all"});
  EXPECT_EQ(discarded.code, 0) << discarded;
  EXPECT_THAT(discarded.out, HasSubstr("Entries discarded: 1"));
  ASSERT_TRUE(settles());
  const Output promoted = with_late_answers({"0:a", "1:a", "2:a"}, {"volume", "promote", "vol", spec(nodes_[2], "a")});
  EXPECT_EQ(promoted.code, 1) << promoted;
  expect_copies({"0:a", "1:a", "2:a"});
}

TEST_F(ReplicaLifeFault, Create_ChecksItsWordsAndBricks) {
  expect_refused("create vol replica 4 0:a 1:a 2:a 0:b force", "`replica 3`");
  expect_refused("create vol replica 3x 0:a 1:a 2:a force", "requires a number");
  expect_refused("create vol 0:a 1:a replica 2 force", "before the bricks");
  expect_refused("create vol replica 3 0:a 1:a force", "multiple of 3");
  in(top_, "mkdir -p " + path("0:c/d") + " " + path("1:c/d"));
  expect_refused("create vol replica 2 0:c 1:c force", "both contain files");
  in(top_, "mkdir -p " + path("2:g/.glusterfs"));
  expect_refused("create vol replica 3 0:a 1:a 2:g force", "brick clean-glusterfs");
  expect_refused("create vol replica 3 0:c 1:a 2:g force", "leave the other GlusterFS bricks unchanged");
  expect_refused("create vol replica 3 arbiter 1 0:a 1:a 2:g force", "An arbiter stores no files");
  EXPECT_THAT(volume("create vol replica 2 transport tcp 0:a 1:a 0:b 1:b force"),
              testing::AllOf(HasSubstr("is not highly available"), HasSubstr("same disk")));
  expect_refused("add-brick vol replica 3 2:a 2:g force", "the directory is not empty");
  volume("add-brick vol replica 3 arbiter 1 2:a 2:b force");
  EXPECT_THAT(volume("info vol"), testing::AllOf(HasSubstr("Type: Distributed-Replicate"), HasSubstr("2 x (2 + 1) = 6"),
                                                 HasSubstr(path("2:b") + " (arbiter)")));
  expect_refused("remove-brick vol replica 2 2:a 2:b force", "not started");
}

TEST_F(ReplicaLifeFault, DeadServer_IsReplacedAndDetached) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 2:a 0:a 1:a"));
  EXPECT_THAT(volume("status vol"), testing::ContainsRegex("primary.*in sync.*in sync"));
  kill_node(nodes_[2]);
  lose("2:a");
  expect_said("events", "replica.failover");
  expect_said("events", "replica.degraded");
  fs::create_directory(path("2:a"));
  const std::string map = "--map=" + nodes_[0].state() + "/maps/vol.json";
  EXPECT_THAT(ctl(nodes_[0], {"brick", "init", "--path=" + path("2:a"), map, "--first-replica"}).err,
              HasSubstr("already exists"));
  expect_said("doctor", "is not reachable from its primary");
  expect_said("doctor", "HOST:/PATH start");  // `commit force` would give up the checks of the new brick
  expect_refused("remove-brick vol replica 1 0:a 1:a force", "offline or out of sync");
  expect_refused("reset-brick vol 0:a start", "would become unavailable");
  volume("replace-brick vol 2:a 1:b commit force");
  expect_said("doctor", "voldctl peer detach " + nodes_[2].address);
  run(nodes_[0], {"peer", "detach", nodes_[2].address});
  expect_copies({"0:a", "1:a", "1:b"});
  expect_said("events", "replica.healed");
}

TEST_F(ReplicaLifeFault, DetachedServer_Returns_AndGivesUpItsBricks) {
  volume("create vol 2:a force");
  volume("start vol");
  ASSERT_TRUE(settles());
  kill_node(nodes_[2]);
  for (const char* line : {"stop vol", "delete vol"}) volume(line);
  run(nodes_[0], {"peer", "detach", nodes_[2].address});
  start_node(nodes_[2]);
  EXPECT_TRUE(eventually([&] { return !process_of_brick(path("2:a")); }));
  EXPECT_EQ(ctl(nodes_[2], {"pool", "list", "--json"}).json().at("peers").size(), 1U);
}

// The restarted daemon is not the brick's parent, and cannot reach its lock.
TEST_F(ReplicaLifeFault, ResetBrick_OfALostDisk_EndsItsProcess_AndKeepsItsPort) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 0:a 1:a 2:a"));
  const Json before = third_port();
  kill_node(nodes_[2]);
  const std::string aside = put_aside(path("2:a"));
  start_node(nodes_[2]);
  ASSERT_TRUE(eventually([&] { return all_see("vol\n"); }));
  volume("reset-brick vol 2:a start");
  ASSERT_TRUE(eventually([&] { return !process_of_brick(aside); }));
  const std::string said = volume("reset-brick vol 2:a 2:a commit force");
  EXPECT_EQ(third_port(), before) << said;
  expect_copies({"0:a", "1:a", "2:a"});
}

class ReplicaResetFault : public ReplicaLifeFault {
 protected:
  ReplicaResetFault() { with_fault_points(); }
};

TEST_F(ReplicaResetFault, Commit_KilledBetweenItsEntries_KeepsThePortWhenRepeated) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 0:a 1:a 2:a"));
  const Json before = third_port();
  volume("reset-brick vol 2:a start");
  lose("2:a");
  arm(nodes_[0], "reset.interim");
  EXPECT_NE(attempt("reset-brick vol 2:a 2:a commit force").code, 0);
  ASSERT_TRUE(eventually([&] { return ended(nodes_[0]); }));
  start_node(nodes_[0]);
  expect_said("doctor", "its reset-brick has not finished");
  EXPECT_FALSE(fs::exists(path("2:a")));
  // The restarted node may still be reading its log.
  ASSERT_TRUE(eventually([&] { return attempt("reset-brick vol 2:a 2:a commit force").code != 1; }));
  EXPECT_EQ(third_port(), before);
  expect_copies({"0:a", "1:a", "2:a"});
}

TEST_F(ReplicaLifeFault, NewReplica_OnTooSmallADisk_IsRefused) {
  for (const auto& [disk, size] : {std::pair("0:d", "32M"), std::pair("1:d", "32M"), std::pair("2:d", "8M")})
    in(top_,
       fmt::format("mkdir {0}; mkfs.ext4 -q -b 4096 -I 256 {0}.img {1}; mount -o loop {0}.img {0}", path(disk), size));
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 2 0:d/a 1:d/a"));
  in(mnt_, "dd if=/dev/urandom of=large bs=1M count=9 conv=fsync");
  expect_refused("replace-brick vol 1:d/a 2:d/a commit force", "not enough free space");
  expect_refused("add-brick vol replica 3 2:d/a force", "not enough free space");
  unmount(mnt_);
  in(top_, "umount -l */d");
}

TEST_F(ReplicaLifeFault, Conversion_OfABrickOnAFullDisk_IsRefused) {
  in(top_, fmt::format("mkdir {0}; mkfs.ext4 -q -b 4096 -I 256 -N 4096 -m 0 {0}.img 64M; mount -o loop {0}.img {0}",
                       path("0:d")));
  ASSERT_NO_FATAL_FAILURE(start_and_fill("0:d/a"));
  unmount(mnt_);
  const auto leave = [&](int inodes, int kib) {
    in(path("0:d"), fmt::format("rm -rf ballast; sync -f .; mkdir ballast; cd ballast; touch space; "
                                "seq $(($(stat -f -c %d .) - {})) | xargs touch; "
                                "fallocate -l $(($(stat -f -c %a .) * 4 - {}))K space",
                                inodes, kib));
  };
  const std::string add = "add-brick vol replica 2 1:a force";
  leave(0, 8192);
  expect_refused(add, "Free some space on its disk");
  leave(300, 100);
  expect_refused(add, "Free some space on its disk");
  leave(130, 4400);
  volume(add);
  in(path("0:d"), "rm -r ballast");
  mnt_ = mount("vol");
  ASSERT_NO_FATAL_FAILURE(expect_copies({"0:d/a", "1:a"}));
  unmount(mnt_);
  in(top_, "umount -l */d");
}

TEST_F(ReplicaLifeFault, ReplaceBrickStart_NeedsTheNewDiskMounted) {
  const auto mount_disk = [&](const char* disk) {
    in(top_, fmt::format("mkfs.ext4 -q -b 4096 -I 256 {0}.img 64M; mount -o loop {0}.img {0}", path(disk)));
  };
  for (const char* disk : {"0:d", "1:d", "2:d"}) fs::create_directory(path(disk));
  for (const char* disk : {"0:d", "1:d"}) mount_disk(disk);
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 2 0:d/a 1:d/a"));
  EXPECT_EQ(attempt("replace-brick vol 1:d/a 2:d/a start").code, 1);
  EXPECT_FALSE(fs::exists(path("2:d/a")));
  mount_disk("2:d");
  volume("replace-brick vol 1:d/a 2:d/a start");
  expect_copies({"0:d/a", "2:d/a"});
  unmount(mnt_);
  in(top_, "umount -l */d");
}

TEST_F(ReplicaLifeFault, PlainVolume_GetsReplicas_AndLosesThemAgain) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("0:a"));
  EXPECT_THAT(convert("add-brick vol replica 2 0:b force"), HasSubstr("does not support replication"));
  ASSERT_NO_FATAL_FAILURE(expect_copies({"0:a", "0:b"}));
  volume("add-brick vol replica 3 2:a force");
  ASSERT_NO_FATAL_FAILURE(expect_copies({"0:a", "0:b", "2:a"}));
  convert("remove-brick vol replica 1 0:a 2:a force");
  ASSERT_NO_FATAL_FAILURE(expect_copies({"0:b"}));
  EXPECT_THAT(volume("info vol"), HasSubstr("Type: Distribute\n"));
  EXPECT_TRUE(eventually([&] { return brick_pid(path("0:a")) == 0 && brick_pid(path("2:a")) == 0; }));
  convert("add-brick vol replica 3 arbiter 1 1:b 2:b force");
  expect_copies({"0:b", "1:b"});
  EXPECT_EQ(tree(path("2:b")), "");
}

TEST_F(ReplicaLifeFaultSlow, Conversion_UnderAMount_IsRefused) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("0:a"));
  const std::string add = "add-brick vol replica 2 1:a force";
  expect_refused(add, "is mounted on 127.");
  volume("stop vol");
  expect_refused(add, "stopped while clients were connected");
  volume("start vol");
  ASSERT_TRUE(eventually([&] { return create_error(mnt_ / "back") == 0; }));
  unmount(mnt_);
  ASSERT_TRUE(comes_to_say([&] { return attempt("status vol clients"); }, "connected : 0"));
  for (const char* line : {"stop vol", add.c_str(), "start vol"}) volume(line);
  mnt_ = mount("vol");
  ASSERT_NO_FATAL_FAILURE(expect_copies({"0:a", "1:a"}));
  expect_refused("remove-brick vol replica 1 1:a force", "is mounted on 127.");
  unmount(mnt_);
  volume("stop vol");
  in(top_, (programs() / "voldcheck").string() + " --compare " + path("0:a") + " " + path("1:a"));
}

// The open file stands for one of passthrough, whose mount has died before the brick's last start.
TEST_F(ReplicaLifeFaultSlow, Conversion_WaitsForAnUnknownWriter_AndNeedsItsDisk) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("0:a"));
  unmount(mnt_);
  const std::string id = attempt("map vol").json().at("bricks").at(0).at("id");
  ASSERT_TRUE(comes_to_say([&] { return attempt("status vol clients"); }, "connected : 0"));
  volume("stop vol");  // A running brick is write-protected.
  unique_fd opened(::open(path("0:a/a/b/f1").c_str(), O_WRONLY | O_CLOEXEC));
  ASSERT_TRUE(opened) << errno;
  for (const char* line : {"add-brick vol replica 2 1:a force", "start vol"}) volume(line);
  const auto is_logged = [&](const char* text) { return logs().find(text) != std::string::npos; };
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return is_logged("a/b/f1\" is open for writing"); }));

  kill_node(nodes_[0]);
  const std::string aside = lose("0:a");
  fs::create_directory(path("0:a"));
  const std::string flags = " --flagfile=" + nodes_[0].conf() + "/bricks/" + id + ".conf";
  EXPECT_EQ(shell("timeout 30 " + (programs() / "voldbrick").string() + flags).code, 1);
  EXPECT_TRUE(is_logged("not a brick to convert"));
  ASSERT_TRUE(fs::is_empty(path("0:a")));
  fs::rename(aside, path("0:a"));

  ASSERT_EQ(::write(opened.get(), "new", 3), 3);
  opened.reset();
  start_node(nodes_[0]);
  ASSERT_TRUE(settles());
  EXPECT_THAT(read_text(path("1:a/a/b/f1")), testing::StartsWith("new"));
}

TEST_F(ReplicaLifeFaultSlow, MountThatComesAfterTheCommand_HoldsUpTheSwitch) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 2 0:a 0:b"));
  unmount(mnt_);
  kill_node(nodes_[0]);  // so that the replicas do not hear of it yet
  const std::string leaving = spec(nodes_[0], "a");
  EXPECT_THAT(ctl(nodes_[1], {"volume", "remove-brick", "vol", "replica", "1", leaving, "force"}).err,
              HasSubstr("still being removed"));
  mnt_ = mount("vol");
  unique_fd nameless(::open(mnt_.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  ASSERT_EQ(::write(nameless.get(), "kept", 4), 4);
  start_node(nodes_[0]);
  expect_said("doctor", "Unmount it on");
  EXPECT_FALSE(wait_until(5'000, [&] { return brick_pid(path("0:a")) == 0; }));
  EXPECT_EQ(::fsync(nameless.get()), 0);
  nameless.reset();
  unmount(mnt_);
  ASSERT_TRUE(settles());
  mnt_ = mount("vol");
  expect_copies({"0:b"});
}

TEST_F(ReplicaLifeFaultSlow, SetWithoutAMajority_GoesBackToAPlainBrick) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 1:a 0:a 2:a"));
  lose("2:a");
  lose("1:a");
  const std::string remove = "remove-brick vol replica 1 1:a 2:a force";
  expect_refused(remove, "promote");
  volume("promote vol 0:a --force");
  unmount(mnt_);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return attempt(remove).code != 1; }));
  ASSERT_TRUE(settles());
  mnt_ = mount("vol");
  expect_copies({"0:a"});
}

// The best of several tries counts, because the machine may be busy.
TEST_F(ReplicaLifeFaultSlow, HealInfo_WithASilentHost_AnswersWithinASecond) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 0:a 1:a 2:a"));
  const pid_t silent = brick_pid(path("2:a"));
  ASSERT_TRUE(silent != 0 && ::kill(silent, SIGSTOP) == 0);
  freeze(nodes_[2]);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    const int64_t begun = boottime_ms();
    const int code = attempt("heal vol info").code;
    const int64_t took_ms = boottime_ms() - begun;
    std::cout << "heal info took " << took_ms << " ms\n";
    return code == 0 && took_ms < 1'000;
  }));
  for (const pid_t each : {silent, nodes_[2].pid}) ::kill(each, SIGCONT);
  expect_copies({"0:a", "1:a", "2:a"});
}

TEST_F(ReplicaLifeFaultSlow, AdoptedFiles_OutliveEveryDiskOfTheirSet) {
  in(top_, "mkdir -p " + path("1:a/old") + "; echo kept > " + path("1:a/old/file"));
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 arbiter 1 0:a 1:a 2:a"));
  EXPECT_EQ(read_text(mnt_ / "old/file"), "kept\n");
  expect_refused("reset-brick vol 1:a 1:a commit force", "is running");
  volume("reset-brick vol 1:a start");
  volume("reset-brick vol 1:a start");  // It can be repeated, also while the brick is still the primary.
  kill_node(nodes_[1]);
  ASSERT_TRUE(eventually([&] {
    return attempt("reset-brick vol 1:a 1:a commit").err.find("did not report the contents of") != std::string::npos;
  }));
  start_node(nodes_[1]);
  ASSERT_TRUE(eventually([&] { return all_see("vol\n"); }));
  EXPECT_THAT(volume("reset-brick vol 1:a 1:a commit"), HasSubstr("still contains the old replica"));
  ASSERT_TRUE(settles());
  volume("reset-brick vol 1:a start");
  put_aside(path("1:a"));
  volume("reset-brick vol 1:a 1:a commit force");
  ASSERT_NO_FATAL_FAILURE(expect_copies({"0:a", "1:a"}));
  volume("replace-brick vol 0:a 0:b commit force");
  volume("replace-brick vol 2:a 2:b commit force");
  expect_copies({"0:b", "1:a"});
}

TEST_F(ReplicaLifeFaultSlow, Sets_AreAddedRebalancedAndRemoved) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 0:a 1:a 2:a"));
  volume("set vol cluster.rebal-throttle aggressive");
  volume("add-brick vol replica 3 0:b 1:b 2:b force");
  ASSERT_TRUE(settles());
  const auto completes = [&] {
    return wait_until(kDeadlineMs, [&] {
      return attempt("rebalance vol status --json").json().at("task").at("state") == "completed";
    });
  };
  volume("rebalance vol start");
  ASSERT_TRUE(completes());
  EXPECT_NE(tree(path("2:b")), "");
  expect_refused("remove-brick vol 0:a start", "all bricks of a replica set");
  volume("remove-brick vol 0:a 1:a 2:a start");
  lose("0:a");  // the next primary goes on
  ASSERT_TRUE(completes());
  volume("remove-brick vol 0:a 1:a 2:a commit");
  expect_copies({"0:b", "1:b", "2:b"});
}

TEST_F(ReplicaLifeFaultSlow, LostSet_IsGivenUp) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 2 0:a 1:a 1:b 2:b"));
  lose("1:b");
  expect_refused("remove-brick vol 1:b 2:b force", "is online");
  lose("2:b");
  volume("remove-brick vol 1:b 2:b force");
  ASSERT_TRUE(comes_to_say([&] { return attempt("info vol"); }, "1 x 2 = 2"));
  put_aside(path("0:a.stand-in-2-1"));
  EXPECT_EQ(tree(mnt_), tree(path("1:a")));
}

TEST_F(ReplicaLifeFaultSlow, AfterAForcedPromotion_TheOthersAreAddedAgain) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 1:a 0:a 2:a"));
  in(mnt_, "find . -type f | xargs sync");  // unsynced writes would be reported as possibly lost
  lose("2:a");
  const std::string aside = lose("1:a");
  expect_refused("replace-brick vol 2:a 2:b commit force", "promote");
  volume("promote vol 0:a --force");
  EXPECT_EQ(tree(mnt_), tree_);
  fs::rename(aside, path("1:a"));
  expect_said("doctor", "excluded from its set by a forced promotion");
  volume("replace-brick vol 2:a 2:b commit force");
  volume("reset-brick vol 1:a start");
  put_aside(path("1:a"));
  volume("reset-brick vol 1:a 1:a commit force");
  expect_copies({"0:a", "1:a", "2:b"});
}

TEST_F(ReplicaLifeFaultSlow, OptionsSecretsAndRestores_ReachEveryReplica) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 2 0:a 1:a"));
  run(nodes_[0], {"backup", top_ + "/backup"});
  volume("add-brick vol replica 3 2:a force");
  run(nodes_[0], {"restore", top_ + "/backup"});
  ASSERT_TRUE(settles());
  for (const char* line : {"profile vol info", "set vol cluster.min-in-sync 3", "set vol transport.encryption required",
                           "rotate-secret vol", "log rotate vol", "status vol clients", "stop vol", "delete vol"})
    EXPECT_EQ(attempt(line).code, 0) << line;
  run(nodes_[0], {"backup", top_ + "/found", "--from-bricks", path("1:a")});
  run(nodes_[0], {"restore", top_ + "/found"});
  volume("start vol");
  mnt_ = mount("vol", "", "fresh");
  expect_copies({"0:a", "1:a", "2:a"});
  for (Node& node : nodes_) kill_node(node);
  EXPECT_THAT(volume("status vol --json"), HasSubstr("\"min_in_sync\": 3"));
}

TEST_F(ReplicaLifeFaultSlow, RollingRestart_GivesAWriterNoError) {
  ASSERT_NO_FATAL_FAILURE(start_and_fill("replica 3 0:a 1:a 2:a"));
  std::string written;
  std::atomic<int> lines = 0;
  std::jthread writer([&](const std::stop_token& stop) {
    const unique_fd log(::open((mnt_ / "log").c_str(), O_WRONLY | O_CREAT | O_APPEND | O_SYNC | O_CLOEXEC, 0644));
    for (; !stop.stop_requested(); ++lines) {
      const std::string line = std::to_string(lines) + "\n";
      ASSERT_EQ(::write(log.get(), line.data(), line.size()), std::ssize(line)) << errno;
      written += line;
    }
  });
  for (Node& node : nodes_) {
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return ctl(node, {"volume", "ok-to-stop", node.address}).code == 0; }));
    kill_node(node);
    const pid_t server = brick_pid(node.brick("a"));
    ASSERT_TRUE(server != 0 && ::kill(server, SIGTERM) == 0);
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return brick_pid(node.brick("a")) == 0; }));
    EXPECT_TRUE(wait_until(kDeadlineMs, [&, before = lines.load()] { return lines > before + 10; }));
    run(node, {"--conf-dir=" + node.conf(), "brick", "start", node.brick("a")});
    start_node(node);
  }
  EXPECT_TRUE(settles());
  writer = {};
  for (const Node& node : nodes_) EXPECT_TRUE(read_text(node.brick("a/log")) == written) << node.address;
}

}  // namespace
}  // namespace voldfs::test
