#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <map>
#include <string>

#include "tests/lib/mount.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"

// voldcheck on the directories of a replica set.
namespace voldfs::test {
namespace {

class ReplicaCheck : public testing::Test {
 protected:
  explicit ReplicaCheck(Replicas replicas = Replicas::kThree, size_t bricks = 1)
      : volume_({.bricks = bricks, .replicas = replicas}) {}

  // In the script, $m is the mount, and $r0 to $r2 are the replicas of the first brick.
  Output run(const std::string& script, int code = 0) {
    Output output =
        shell(fmt::format("set -e; cd {}; m={} r0={} r1={} r2={}; {}", volume_.directory().string(), mount_.string(),
                          set().path(0).string(), set().path(1).string(), set().path(2).string(), script));
    EXPECT_EQ(output.code, code) << script << "\n" << output;
    return output;
  }
  void stop() {
    volume_.unmount(0);
    EXPECT_TRUE(set().await_idle());
    set().kill_all();
  }
  ReplicaProcesses& set() { return volume_.replicas(0); }

  MountedVolume volume_;
  const std::filesystem::path mount_ = volume_.mount();
};

TEST_F(ReplicaCheck, Compare_EachKindOfDifference_IsFoundAndRepairLeadsToAHeal) {
  run("cd $m; mkdir d; for f in data hole mode owner time size gone links type flags attr same; do echo text >d/$f; done;"
      "truncate -s 1G d/hole; ln -s a d/symlink; mkfifo d/fifo");
  stop();
  run("voldcheck --compare $r0 $r1 $r2");
  run("cd $r2/d; printf X | dd of=data bs=1 seek=2 conv=notrunc; printf X | dd of=hole bs=1 seek=900000000 conv=notrunc;"
      "touch -r $r0/d/data data; chmod 600 mode; chown 1 owner; touch -d 2001-01-01 time; truncate -s 2 size; rm gone type;"
      "ln links extra; mkdir type; chattr +d flags; ln -sf b symlink;"
      "python3 -c 'import os; os.setxattr(\"attr\", \"user.a\", b\"1\")'");
  const nlohmann::json report = run("voldcheck --compare --json $r0 $r1 $r2", 1).json();
  std::map<std::string, std::string> found;
  for (const nlohmann::json& finding : report.at("findings"))
    if (finding.at("kind") == "differs") found[finding.at("path")] = finding.at("sentence");
  const std::map<std::string, std::string> expected{
      {"/d", "mtime"},           {"/d/data", "in: data at byte 2"}, {"/d/hole", "data at byte 900000000"},
      {"/d/mode", "in: mode"},   {"/d/owner", "in: owner"},         {"/d/time", "in: mtime"},
      {"/d/size", "size"},       {"/d/gone", "is missing"},         {"/d/links", "in: link count"},
      {"/d/extra", "is not on"}, {"/d/type", "another type"},       {"/d/flags", "in: flags"},
      {"/d/attr", "in: user.a"}, {"/d/symlink", "target"}};
  EXPECT_EQ(found.size(), expected.size()) << report.dump(1);
  for (const auto& [path, words] : expected) EXPECT_THAT(found[path], testing::HasSubstr(words)) << path;
  run("voldcheck --compare $r0", 2);
  run("voldcheck --compare --repair $r0 $r1", 2);

  set().expect_damage();  // what a touched copy replaces is kept as disputed
  run("mkdir $r0/d/by-hand; echo mine >$r0/d/by-hand/file");
  EXPECT_THAT(run("voldcheck --repair $r2 $r1 $r0").out,
              testing::HasSubstr("note full-heal " + set().path(0).string() + ":"));
  volume_.start_brick(0);
  EXPECT_EQ(read_text(volume_.mount() / "d/by-hand/file"), "mine\n");
  EXPECT_EQ(read_text(set().path(2) / "d/by-hand/file"), "mine\n");
  EXPECT_EQ(read_text(set().path(2) / "d/data"), "text\n");
}

TEST_F(ReplicaCheck, Repair_OfASecondaryWhileItsSetServes_LeavesEqualReplicas) {
  run("mkdir $m/d");
  set().stop(2);
  EXPECT_THAT(run("voldcheck --repair $r2").out, testing::Not(testing::HasSubstr("full-heal")));
  set().start(2);
  ASSERT_TRUE(set().await_idle());
  set().kill(2);
  set().expect_damage();
  EXPECT_THAT(run("echo mine >$r2/d/by-hand; voldcheck --repair $r2").out, testing::HasSubstr("full-heal"));
  volume_.start_brick(0);
  EXPECT_FALSE(std::filesystem::exists(set().path(2) / "d/by-hand"));
  run("grep -rx mine $r2/.voldfs/quarantine/disputed-*");
}

class ArbiterCheck : public ReplicaCheck {
 protected:
  ArbiterCheck() : ReplicaCheck(Replicas::kArbiter, 2) {}
};

TEST_F(ArbiterCheck, OutdatedReplica_IsNeitherTrustedNorExported) {
  run("for n in $(seq 20); do echo old >$m/$n; done");
  set().stop(1);
  run("for n in $(seq 20); do echo new >$m/$n; done");
  volume_.unmount(0);
  for (const size_t brick : {0U, 1U}) volume_.take_down(brick);
  const std::string said = run("voldcheck $r1 $r2 $r0 brick2").out;
  EXPECT_THAT(said, testing::HasSubstr("pending out-of-sync " + set().path(1).string()));
  EXPECT_THAT(said, testing::HasSubstr("note witness"));
  EXPECT_EQ(run("voldcheck --export=out $r1 $r2 $r0 brick2 >&2; cat out/* | uniq -c | xargs").out, "20 new\n");
  run("voldcheck --export=none $r2", 2);
  run("touch -r $r0/.voldfs/tmp before");  // or the next sweep would find the copies different
  const Output refused = run(
      "trap 'rm $r0/.voldfs/tmp/x; touch -r before $r0/.voldfs/tmp' EXIT; touch $r0/.voldfs/tmp/x; voldcheck --repair $r0 brick2",
      2);
  EXPECT_THAT(refused.err, testing::HasSubstr("Specify a majority"));
}

}  // namespace
}  // namespace voldfs::test
