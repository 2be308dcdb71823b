#include <fmt/format.h>
#include <gmock/gmock.h>

#include "tests/lib/files.h"
#include "tests/lib/programs.h"
#include "tests/mount/damaged_volume.h"

// An administrator's mistakes in replicas without write protection, for each rule of docs/damage.md.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;

// The parameter is the replica in which the mistake is made. Replica 0 is the primary.
class BrickMistakesFault : public DamagedVolume, public testing::WithParamInterface<size_t> {
 protected:
  void SetUp() override {
    start(Replicas::kThree);
    fill();
    hand_over(0);
  }

  void by_hand(const std::string& command, size_t replica = GetParam()) {
    const Output done = shell(fmt::format("cd {} && {}", set().path(replica).string(), command));
    ASSERT_EQ(done.code, 0) << command << "\n" << done;
  }
  uint64_t term() { return set().status(set().primary())["view"]["term"]; }
};

TEST_P(BrickMistakesFault, CopyWithTheIdsOfItsOriginal_NeverJoinsTheVolume) {
  const uint64_t before = term();
  by_hand("cp -a dir dir.bak && cp -a dir/0 dir/0.bak");
  through_mount([](const fs::path& root) { EXPECT_EQ(fs::remove_all(root / "dir.bak"), 0); });
  expect_right_files();
  verify();
  EXPECT_EQ(term(), before);
  EXPECT_THAT(told(GetParam()), testing::AllOf(HasSubstr("settled /dir.bak\n"), HasSubstr("settled /dir/0.bak\n")));
  by_hand("diff -r dir .voldfs/quarantine/disputed-*/ && ! test -e dir.bak");
  expect_all_repaired();
}

TEST_P(BrickMistakesFault, ManyNewFiles_AreAllKept_InFewEntries) {
  by_hand("for i in $(seq 500); do echo $i >dir/new$i; done");
  verify();
  expect_right_files();
  by_hand("test $(find .voldfs/quarantine -type f ! -name '*.json' | xargs cat | sort -u | wc -l) = 500");
  EXPECT_LT(set().status(GetParam())["quarantine"]["disputed"], 100);
}

TEST_P(BrickMistakesFault, FileMovedOutOfTheTree_IsNeverTouchedAgain) {
  // The brick is the root of its disk, so the only place outside of its tree is in its own folder.
  const fs::path outside = set().path(GetParam()) / ".voldfs/foreign";
  const std::string moved = contents_[path_of(0)];
  by_hand("mv dir/0 .voldfs/foreign");
  verify();
  append(0);
  expect_right_files();
  expect_all_repaired();
  EXPECT_EQ(fs::hard_link_count(outside), 1);
  EXPECT_TRUE(read_text(outside) == moved);
  fs::remove(outside);
}

TEST_P(BrickMistakesFault, MovedOutAndBackThroughAMount_ArrivesWhole) {
  through_mount([&](const fs::path& root) {
    const std::string brick = set().path(GetParam()).string(), outside = brick + "/.voldfs/foreign";
    by_hand(fmt::format("cd {1}/dir/below && ls && mv {0}/dir/below {2} && mv {2}/file . && rmdir {2}", brick,
                        root.string(), outside));
    ASSERT_TRUE(set().await_swept());
    by_hand(fmt::format("mv dir/0 {0} && cp {0} {1}/dir/0 && cmp {0} {1}/dir/0 && rm {0}", outside, root.string()));
  });
  verify();
  expect_right_files();
  expect_all_repaired();
}

TEST_P(BrickMistakesFault, DirectoryWithHardLinksMovedOutAndBack_ArrivesWhole) {
  through_mount([&](const fs::path& root) {
    fs::create_hard_link(root / "dir/below/file", root / "dir/below/link");
    by_hand(fmt::format("mv dir/below {0} && cp -r {0}/. {1}/dir/below", ".voldfs/foreign", root.string()));
  });
  verify();
  expect_right_files();
  expect_all_repaired();
  EXPECT_TRUE(read_text(set().path(GetParam()) / ".voldfs/foreign/link") == contents_["dir/below/file"]);
}

TEST_P(BrickMistakesFault, OneOfSeveralNamesMovedOut_TheOthersGetANewInodeTogether) {
  through_mount([&](const fs::path& root) {
    fs::create_directory(root / "other");
    for (const char* name : {"other/0", "other/00"}) fs::create_hard_link(root / "dir/0", root / name);
    fs::create_hard_link(root / "dir/1", root / "other/1");
  });
  by_hand("mkdir .voldfs/foreign && mv dir/0 other/1 .voldfs/foreign");
  verify();
  expect_all_repaired();
  by_hand("test dir/0 -ef other/0 && test dir/0 -ef other/00 && test dir/1 -ef other/1");
  by_hand("test \"$(stat -c %h dir/0 dir/1 | xargs)\" = '3 2'");
  through_mount([&](const fs::path& root) { by_hand("cp .voldfs/foreign/* " + root.string() + "/dir"); });
  expect_right_files();
}

TEST_P(BrickMistakesFault, NewTreeThatAHealMeets_IsKeptWhole) {
  set().kill(GetParam());
  by_hand("mkdir -p dir/mine/deep && echo mine >dir/mine/deep/file && touch dir/mine/empty");
  set().start(GetParam());
  verify();
  expect_right_files();
  EXPECT_THAT(told(GetParam()), HasSubstr("settled /dir/mine\n"));
  by_hand("cd .voldfs/quarantine && grep -q mine disputed-*/deep/file && test -e disputed-*/empty");
}

TEST_P(BrickMistakesFault, OwnDirectoryDeepInANewOne_IsPutBack) {
  by_hand("mkdir -p old/deep && mv dir old/deep/");
  verify();
  expect_right_files();
  expect_all_repaired();
  by_hand("! test -e old && ! find .voldfs/quarantine -name below | grep .");
}

TEST_P(BrickMistakesFault, SameChangeOnTwoBricks_IsUndoneFromTheThird) {
  volume().stop_brick(0);
  for (const size_t replica : {GetParam(), size_t{2}}) by_hand("chown -R 4321 dir", replica);
  volume().start_brick(0);
  verify();
  expect_all_repaired();
  for (size_t replica = 0; replica < 3; ++replica) by_hand("test -z \"$(find dir -uid 4321)\"", replica);
}

TEST_P(BrickMistakesFault, TimeOfADirectory_IsRepairedInSilence) {
  const uint64_t before = term();
  const auto mtime = fs::last_write_time(set().path(2) / "dir");
  by_hand("touch dir/gone && rm dir/gone");
  expect_right_files();
  verify();
  EXPECT_EQ(term(), before);
  for (size_t replica = 0; replica < 3; ++replica) {
    EXPECT_EQ(told(replica), "");
    EXPECT_EQ(fs::last_write_time(set().path(replica) / "dir"), mtime);
  }
}

INSTANTIATE_TEST_SUITE_P(Replica, BrickMistakesFault, testing::Values(0, 1));

}  // namespace
}  // namespace voldfs::test
