#include <gtest/gtest.h>
#include <sys/statvfs.h>

#include <string>
#include <vector>

#include "tests/lib/managed_volume.h"

namespace voldfs::test {
namespace {

class AddBrickFault : public ManagedVolume {
 protected:
  Json map() const { return ctl(nodes_[0], {"--json", "volume", "map", "vol"}).json(); }
  void add(const std::string& name) { run(nodes_[0], {"volume", "add-brick", "vol", spec(nodes_[1], name), "force"}); }

  void expect_refused(const std::vector<std::string>& words, const std::string& sentence, int code = 1) const {
    const Json before = map();
    const Output output = ctl(nodes_[0], words);
    EXPECT_EQ(output.code, code) << output;
    EXPECT_NE(output.err.find(sentence), std::string::npos) << output;
    EXPECT_EQ(map(), before);
  }
  static std::string in(const fs::path& directory, const std::string& line) {
    const Output output = shell("set -e; cd " + directory.string() + "; " + line);
    EXPECT_EQ(output.code, 0) << line << "\n" << output;
    return output.out;
  }
  // Returns HOST:/PATH of a brick on a new file system.
  std::string disk(size_t node, const std::string& name, int size_mib) const {
    in(top_, "d=" + name + "; mkdir $d; truncate -s " + std::to_string(size_mib) +
                 "M $d.img; mkfs.ext4 -q -m 0 -b 4096 $d.img; mount -o loop $d.img $d");
    return nodes_[node].address + ":" + top_ + "/" + name + "/brick";
  }
  static uint64_t size_of(const fs::path& mount) {
    struct statvfs space {};
    return ::statvfs(mount.c_str(), &space) == 0 ? space.f_blocks * space.f_frsize : 0;
  }
  // Makes a directory with files, of which the added brick must get some.
  void expect_used(const fs::path& mount, const std::string& brick, const std::string& directory) const {
    in(mount, "mkdir " + directory + "; for i in $(seq 60); do echo $i > " + directory + "/f$i; done");
    EXPECT_NE(in(nodes_[1].brick(brick), "ls " + directory), "");
  }
};

TEST_F(AddBrickFault, FullVolume_HasRoomInEveryDirectory) {
  run(nodes_[0], {"volume", "create", "vol", disk(0, "first", 64)});
  run(nodes_[0], {"volume", "start", "vol"});
  const fs::path one = mount("vol"), other = mount("vol", "transport=tcp", "other");
  in(one, "mkdir -p old/deep; chown 12:34 .; chmod 2750 .; setfacl -d -m u:56:rx .");
  EXPECT_NE(shell("dd if=/dev/zero of=" + (one / "ballast").string() + " bs=64k conv=fsync").code, 0);
  ASSERT_EQ(create_error(one / "old/refused"), ENOSPC);
  const uint64_t size = size_of(one);

  const Output added = ctl(nodes_[0], {"--json", "volume", "add-brick", "vol", disk(1, "second", 192)});
  ASSERT_EQ(added.code, 0) << added;
  EXPECT_EQ(added.json().at("result").at("epoch"), 2);
  EXPECT_EQ(added.json().at("pending"), Json::array());
  EXPECT_EQ(map().at("bricks").at(1).at("weight"), 3 * map().at("bricks").at(0).at("weight").get<int>());
  std::ofstream(top_ + "/map.json") << run(nodes_[0], {"volume", "map", "vol"});
  EXPECT_EQ(in(top_, "voldctl map place map.json $(seq 20) | grep -c Brick1"), "20\n") << "the root keeps its layout";
  const std::string look = "stat -c '%a %u %g' .; getfacl -n .";
  EXPECT_TRUE(eventually([&] { return in(top_ + "/second/brick", look) == in(one, look); }));
  in(one,
     "mkdir new old/new; for d in . old old/deep new old/new; do for i in $(seq 8); do "
     "head -c 1M /dev/zero > $d/f$i; done; done");
  in(other, "echo text > old/deep/by-other; mv old/f1 new/moved; ln f2 old/linked; rm old/deep/f3");
  const std::string list = "find . -type f -printf '%p %s %i %n\\n' | sort";
  EXPECT_EQ(in(other, list), in(one, list));
  EXPECT_EQ(in(other, "find . -type f -size 1024k | wc -l"), "40\n");
  EXPECT_GT(size_of(other), 3 * size);
  EXPECT_NE(run(nodes_[1], {"events"}).find("volume.bricks-added"), std::string::npos);

  unmount(one);
  unmount(other);
  run(nodes_[0], {"volume", "stop", "vol"});
  in(top_, "voldcheck first/brick second/brick; umount first second");
}

TEST_F(AddBrickFault, BadInput_ChangesNothing) {
  make_volume("vol");
  const std::string fresh = spec(nodes_[1], "fresh"), used = spec(nodes_[0], "vol-brick");
  in(nodes_[1].dir, "mkdir filled; touch filled/file; ln -s vol-brick alias");
  const auto refused = [&](std::vector<std::string> words, const std::string& sentence, int code = 1) {
    words.insert(words.begin(), {"volume", "add-brick", "vol"});
    expect_refused(words, sentence, code);
  };
  refused({"force"}, "at least one brick", 2);
  refused({"disperse", "2", fresh, "force"}, "replicated volumes, not `disperse`");
  refused({fresh, used, "force"}, "already part of volume vol");
  refused({fresh, fresh, "force"}, "specified twice");
  refused({"127.0.0.9:/data", "force"}, "not a peer");
  refused({"/data"}, "is not a valid brick");
  refused({fresh}, "add `force`");
  refused({spec(nodes_[1], "filled"), "force"}, "not empty");
  refused({spec(nodes_[1], "alias/below"), "force"}, "located inside the brick");
  refused({spec(nodes_[1], "missing/brick"), "force"}, "does not exist");
  expect_refused({"volume", "add-brick", "none", fresh, "force"}, "does not exist");
  expect_refused({"volume", "set-weight", "vol", used}, "the arguments are", 2);
  expect_refused({"volume", "set-weight", "vol", used, "4294967296"}, "not a whole number", 2);
  expect_refused({"volume", "set-weight", "vol", fresh, "1"}, "has no brick");
  expect_refused({"volume", "set-weight", "vol", used, "0", spec(nodes_[1], "vol-brick"), "0"}, "above 0");
  EXPECT_FALSE(fs::exists(nodes_[1].brick("fresh")));
  fs::remove(nodes_[1].brick("alias"));  // the fixture would check that brick twice
}

TEST_F(AddBrickFault, BrickThatCannotStart_IsNamed_AndHoldsUpNothing) {
  make_and_mount();
  fs::create_directories(nodes_[1].brick("parent"));
  run(nodes_[0], {"volume", "stop", "vol"});
  add("parent/added");
  fs::remove(nodes_[1].brick("parent"));
  const Output started = ctl(nodes_[0], {"volume", "start", "vol"});
  EXPECT_EQ(started.code, 3) << started;
  EXPECT_NE(started.err.find("parent/added"), std::string::npos) << started;
  const fs::path mnt = mount("vol", "", "second");
  EXPECT_EQ(in(mnt,
               "mkdir -p a/b; for i in $(seq 20); do echo > f$i; echo > a/b/f$i; done; mv a/b c; df . >&2; "
               "find . -type f | wc -l; rm -r a c"),
            "40\n");
  run(nodes_[0], {"volume", "add-brick", "vol", spec(nodes_[0], "another"), "force"});  // waits for that one alone
  fs::create_directories(nodes_[1].brick("parent"));
  ASSERT_TRUE(eventually([&] { return ctl(nodes_[0], {"volume", "start", "vol", "force"}).code == 0; }));
  expect_used(mount("vol", "", "third"), "parent/added", "new");
  run(nodes_[0], {"volume", "stop", "vol"});
  fs::rename(nodes_[1].brick("parent/added"), nodes_[1].brick("added"));  // where the fixture checks bricks
}

TEST_F(AddBrickFault, SameFileSystemAsABrickOfTheVolume_NeedsForce) {
  const std::string first = disk(0, "shared", 64);
  run(nodes_[0], {"volume", "create", "vol", first});
  expect_refused({"volume", "add-brick", "vol", first + "2"}, "same file system");
  run(nodes_[0], {"volume", "add-brick", "vol", first + "2", "force"});
  in(top_, "umount shared");
}

TEST_F(AddBrickFault, StoppedVolume_UsesTheBrickAfterItsStart_AndWeightsCanBeSet) {
  make_and_mount();
  run(nodes_[0], {"volume", "stop", "vol"});
  add("added");
  EXPECT_EQ(brick_pid(nodes_[1].brick("added")), 0);
  EXPECT_EQ(run(nodes_[0], {"doctor"}).find(nodes_[1].brick("added")), std::string::npos);
  run(nodes_[0], {"volume", "start", "vol"});
  expect_used(mount("vol", "", "second"), "added", "new");
  EXPECT_TRUE(eventually([&] { return shell("cat " + (mnt_ / "new/*").string()).code == 0; }));

  run(nodes_[1], {"volume", "set-weight", "vol", spec(nodes_[1], "added"), "0"});
  EXPECT_NE(
      run(nodes_[1], {"volume", "status", "vol", spec(nodes_[1], "added"), "detail"}).find("Weight               : 0"),
      std::string::npos);
  in(mount("vol", "", "third"), "mkdir later; for i in $(seq 30); do echo $i > later/f$i; done");
  EXPECT_FALSE(fs::exists(nodes_[1].brick("added") + "/later"));
}

TEST_F(AddBrickFault, OlderBackup_Restored_KeepsTheAddedBrick) {
  make_and_mount();
  const std::string backup = top_ + "/backup";
  run(nodes_[0], {"backup", backup});
  add("added");
  expect_used(mnt_, "added", "new");
  const Json grown = map();
  for (const bool is_deleted : {false, true}) {  // then only the bricks know
    if (is_deleted) {
      run(nodes_[0], {"volume", "stop", "vol"});
      run(nodes_[0], {"volume", "delete", "vol"});
    }
    run(nodes_[0], {"restore", backup});
    EXPECT_EQ(map().at("bricks"), grown.at("bricks"));
    EXPECT_EQ(map().at("layouts"), grown.at("layouts"));
  }
  run(nodes_[0], {"volume", "start", "vol", "force"});
  EXPECT_EQ(in(mount("vol", "", "second"), "cat new/* | wc -l"), "60\n");
}

}  // namespace
}  // namespace voldfs::test
