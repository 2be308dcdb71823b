#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>

#include "brick/base/disk/listing.h"
#include "tests/lib/endless_rebalance.h"
#include "tests/lib/eventually.h"
#include "tests/lib/programs.h"
#include "tests/mount/damaged_volume.h"

// Disks that do not hold what was written to them (docs/design/damage.md).
namespace voldfs::test {
namespace {

using testing::HasSubstr;

enum class AfterHarm : uint8_t { kRead, kChange, kOtherKilled, kOtherReplaced, kVerify };
using HarmCase = std::tuple<Replicas, bool, DiskHarm, AfterHarm>;  // with whether the primary is harmed

class ReplicaHarmFaultSlow : public DamagedVolume, public testing::WithParamInterface<HarmCase> {};

TEST_P(ReplicaHarmFaultSlow, IsRepairedAndTold) {
  const auto [kind, is_primary, harm, sequel] = GetParam();
  start(kind, harm.file_system);
  const size_t victim = is_primary ? 0 : 1, other = kind == Replicas::kThree ? 2 : 1 - victim;
  if (std::string_view(harm.name) == kRolledBack.name) {
    volume().stop_brick(0);
    on_image(set().path(victim), "cp --sparse=always $d.img $d.snapshot");
    volume().start_brick(0);
  }
  fill();
  if (kind != Replicas::kThree || sequel == AfterHarm::kOtherReplaced) verify();  // there will be no majority
  hand_over(0);
  // An orderly stop leaves the last one alone in sync, and a rollback of that one needs a forced promotion.
  if (std::string_view(harm.name) == kRolledBack.name) set().kill_all();
  else volume().stop_brick(0);
  ASSERT_NO_FATAL_FAILURE(on_image(set().path(victim), harm.script));
  const bool has_spare = kind == Replicas::kThree && std::string_view(harm.name) != kRolledBack.name;
  if (sequel == AfterHarm::kOtherReplaced && has_spare) replace_disk(other);
  volume().start_brick(0);

  if (sequel == AfterHarm::kChange) append(harm.is_in_data && kind != Replicas::kThree ? 1 : 0);
  if (sequel == AfterHarm::kOtherKilled) set().kill(other), set().start(other);
  ASSERT_TRUE(set().await_swept());
  const bool is_served_wrong = std::string_view(harm.name) == kBlockChanged.name;
  if (sequel != AfterHarm::kVerify && !is_served_wrong) expect_right_files();
  if (sequel == AfterHarm::kVerify || harm.is_in_data) verify();
  expect_right_files();
  EXPECT_THAT(told(victim), HasSubstr(harm.needs_fsck ? "needs-fsck /dir" : "settled /"));

  if (harm.needs_fsck) {
    hand_over(victim);
    expect_right_files();
    ASSERT_TRUE(set().await_swept());
    set().stop(victim);
    on_image(set().path(victim), "check");
    set().start(victim);
  }
  if (sequel == AfterHarm::kOtherReplaced && !has_spare) {
    ASSERT_TRUE(set().await_swept());
    replace_disk(other);
  }
  expect_all_repaired();
}

std::string title_of_harm_case(const testing::TestParamInfo<HarmCase>& info) {
  const auto [kind, is_primary, harm, sequel] = info.param;
  constexpr std::array kKinds{"", "Two", "Arbiter", "Three"};
  constexpr std::array kSequels{"Read", "Change", "OtherKilled", "OtherReplaced", "Verify"};
  return fmt::format("{}Of{}_{}_{}", is_primary ? "Primary" : "Secondary", kKinds.at(static_cast<size_t>(kind)),
                     harm.name, kSequels.at(static_cast<size_t>(sequel)));
}

INSTANTIATE_TEST_SUITE_P(Replica, ReplicaHarmFaultSlow,
                         testing::Combine(testing::Values(Replicas::kThree, Replicas::kArbiter, Replicas::kTwo),
                                          testing::Bool(),
                                          testing::Values(kFileRemoved, kFileEmptied, kBlockChanged, kDirectoryRemoved,
                                                          kBadInode, kBadDirectoryInode, kBadDirectoryBlock,
                                                          kBadDataBlock, kFsckOfInode, kFsckOfDirectoryInode,
                                                          kFsckOfDirectoryBlock, kRolledBack),
                                          testing::Values(AfterHarm::kRead, AfterHarm::kChange, AfterHarm::kOtherKilled,
                                                          AfterHarm::kOtherReplaced, AfterHarm::kVerify)),
                         title_of_harm_case);

// A path in .voldfs, as a pattern of the shell; whether it is garbled or removed; whether at the primary.
using OwnFileCase = std::tuple<std::string, bool, bool>;
class ReplicaOwnFileHarmFaultSlow : public DamagedVolume, public testing::WithParamInterface<OwnFileCase> {};

TEST_P(ReplicaOwnFileHarmFaultSlow, RecoversOrRefusesToStart) {
  const auto& [pattern, is_garbled, is_primary] = GetParam();
  start(Replicas::kThree);
  fill();
  verify();
  const size_t victim = is_primary ? set().primary() : set().secondary();
  ASSERT_TRUE(set().await_idle());
  set().kill_all();
  const char* const harm =
      is_garbled ? "find $p -type f -exec shred -xn1 {} + -o -type l -exec ln -sfn junk {} \\;" : "rm -r $p";
  ASSERT_NO_FATAL_FAILURE(on_image(set().path(victim), fmt::format("inside sh -c 'p=.voldfs/{}; {}'", pattern, harm)));
  const bool has_started = set().try_start(victim);
  for (size_t i = 0; i < set().size(); ++i)
    if (i != victim) set().start(i);
  if (!has_started) {
    fmt::print("it refuses to start\n");
    expect_right_files();
    replace_disk(victim);
  }
  ASSERT_TRUE(set().await_swept());
  append(0);
  verify();
  hand_over(victim);
  expect_right_files();
  expect_all_repaired();
}

INSTANTIATE_TEST_SUITE_P(
    Replica, ReplicaOwnFileHarmFaultSlow,
    testing::Combine(testing::Values("brick.json", "map.json", "key", "lock", "index", "named", "served", "settled",
                                     "sessions", "open", "parked", "tmp", "tombs", "txn", "replica/view",
                                     "replica/journal", "replica/changes", "replica/dirty", "replica/marker",
                                     "replica/staging", "replica/verified", "replica/watermarks", "replica/index-size",
                                     "replica/inodes/salt", "replica/inodes/*[0-9]", "replica/inodes/*.*"),
                     testing::Bool(), testing::Bool()),
    [](const testing::TestParamInfo<OwnFileCase>& info) {
      std::string name = std::get<0>(info.param);
      std::ranges::replace_if(
          name, [](char each) { return std::isalnum(each) == 0; }, '_');
      return name + (std::get<1>(info.param) ? "_Garbled" : "_Removed") +
             (std::get<2>(info.param) ? "AtPrimary" : "AtSecondary");
    });

class HarmOfEachKind : public DamagedVolume, public testing::WithParamInterface<DiskHarm> {
 protected:
  // Harms a file that the first of several bricks holds. Returns its number.
  int harm_first_brick() {
    const std::filesystem::path disk = volume().brick_path(0);
    int file = 0;
    while (file + 1 < kFiles && read_back(disk, path_of(file)) != 0) ++file;
    volume().stop_brick(0);
    on_image(disk, GetParam().script, file);
    volume().start_brick(0);
    return file;
  }
};
std::string title_of_harm(const testing::TestParamInfo<DiskHarm>& info) { return info.param.name; }

using ReplicaThreeHarmsFaultSlow = HarmOfEachKind;

TEST_P(ReplicaThreeHarmsFaultSlow, EachDiskHasAnotherBadFile_AllAreServed) {
  start(Replicas::kThree, GetParam().file_system);
  fill();
  volume().stop_brick(0);
  for (int i = 0; i < 3; ++i) on_image(set().path(i), GetParam().script, i);
  volume().start_brick(0);
  verify();
  expect_right_files();
  for (size_t i = 0; i < 3 && GetParam().needs_fsck; ++i) {
    ASSERT_TRUE(set().await_swept());
    set().stop(i);
    on_image(set().path(i), "check");
    set().start(i);
  }
  expect_all_repaired();
}

INSTANTIATE_TEST_SUITE_P(Replica, ReplicaThreeHarmsFaultSlow,
                         testing::Values(kFileRemoved, kFileEmptied, kBlockChanged, kBadInode, kBadDataBlock),
                         title_of_harm);

using ReplicaLastCopyHarmFaultSlow = HarmOfEachKind;

TEST_P(ReplicaLastCopyHarmFaultSlow, GivesEio_StopsNoHeal_AndTheRoleStays) {
  start(Replicas::kArbiter, GetParam().file_system);
  fill();
  volume().stop_brick(0);
  on_image(set().path(0), GetParam().script);
  replace_disk(1);
  volume().start_brick(0);
  for (const size_t replica : {0, 1}) {
    ASSERT_TRUE(set().await_swept());
    hand_over(replica);
    // A copy that can be read in part is better than a withheld one, so the role may move once.
    through_mount([&](const std::filesystem::path& root) { EXPECT_EQ(read_back(root, path_of(0)), EIO); });
    ASSERT_TRUE(set().await_swept());
    const nlohmann::json term = set().status(replica)["view"]["term"];
    through_mount([&](const std::filesystem::path& root) {
      for (int i = 0; i < kFiles; ++i) EXPECT_EQ(read_back(root, path_of(i)), i == 0 ? EIO : 0) << i;
    });
    EXPECT_EQ(set().status(replica)["view"]["term"], term);
  }
  EXPECT_THAT(told(1), HasSubstr("withheld /dir/0"));
  EXPECT_NE(volume().check_bricks(), 0);
}

INSTANTIATE_TEST_SUITE_P(Replica, ReplicaLastCopyHarmFaultSlow, testing::Values(kBadInode, kBadDataBlock),
                         title_of_harm);

using ReplicaMovedHarmFaultSlow = HarmOfEachKind;

TEST_P(ReplicaMovedHarmFaultSlow, Rebalance_MovesTheSoundCopies) {
  start(Replicas::kThree, GetParam().file_system, 2);
  fill();
  harm_first_brick();
  volume().start_rebalance();
  EXPECT_TRUE(eventually([&] { return volume().rebalance().moves() >= uint64_t{2} * kFiles; }));
  volume().stop_rebalance();
  expect_right_files();
}

INSTANTIATE_TEST_SUITE_P(Replica, ReplicaMovedHarmFaultSlow,
                         testing::Values(kFileRemoved, kFileEmptied, kBlockChanged, kDirectoryRemoved, kBadDataBlock,
                                         kFsckOfInode),
                         title_of_harm);

using PlainHarmFault = HarmOfEachKind;

TEST_P(PlainHarmFault, GivesEio_NeverEnoentOrAShortListing) {
  start(Replicas::kNone, GetParam().file_system, 2);
  fill();
  const int harmed = harm_first_brick();
  through_mount([&](const std::filesystem::path& root) {
    const auto names = names_in(AT_FDCWD, (root / "dir").c_str());
    EXPECT_EQ(names ? static_cast<int>(names->size()) : names.error().code, names ? kFiles + 1 : EIO);
    for (const auto& [path, content] : contents_) EXPECT_THAT(read_back(root, path), testing::AnyOf(0, EIO)) << path;
    EXPECT_EQ(read_back(root, path_of(harmed)), EIO);
  });
  EXPECT_THAT(volume().brick_status(0)["unreadable"].dump(), HasSubstr("/dir"));
  EXPECT_EQ(volume().check_bricks() != 0, GetParam().needs_fsck);
}

INSTANTIATE_TEST_SUITE_P(Each, PlainHarmFault,
                         testing::Values(kBadInode, kBadDirectoryInode, kBadDirectoryBlock, kBadDataBlock),
                         title_of_harm);

using PlainPassingHarmFault = HarmOfEachKind;

TEST_P(PlainPassingHarmFault, VoldcheckAndMovers_TakeNothingForAbsent) {
  start(Replicas::kNone, "ext4", 2);
  fill();
  const int harmed = harm_first_brick();
  volume().stop_brick(0), volume().stop_brick(1);
  const Output repair = shell(fmt::format("{}/voldcheck --repair {} {}", VOLDFS_BINARY_DIR,
                                          volume().brick_path(0).string(), volume().brick_path(1).string()));
  EXPECT_THAT(repair.out, HasSubstr("error unreadable"));
  volume().start_brick(0), volume().start_brick(1);
  volume().start_rebalance();
  EXPECT_TRUE(eventually([&] { return volume().brick_status(0).value("map_version", 0) > 4; }));
  volume().stop_brick(0);
  on_image(volume().brick_path(0), GetParam().script, harmed);
  volume().start_brick(0);
  volume().stop_rebalance();
  expect_right_files();
}

INSTANTIATE_TEST_SUITE_P(Each, PlainPassingHarmFault,
                         testing::Values(DiskHarm{"Inode", "toggle $f"}, DiskHarm{"DirectoryInode", "toggle dir"}),
                         title_of_harm);

using ReplicaHarmFault = DamagedVolume;

TEST_F(ReplicaHarmFault, RotIsCopiedToANewDisk_TheTwoDoNotOutvoteTheSoundCopy) {
  start(Replicas::kThree);
  fill();
  volume().stop_brick(0);
  on_image(set().path(0), kBlockChanged.script);
  volume().start_brick(0);
  hand_over(0);
  replace_disk(1);
  ASSERT_TRUE(set().await_swept());
  set().stop(1), set().start(1);
  verify();
  EXPECT_EQ(read_back(set().path(1), path_of(0)), -1);
  EXPECT_EQ(read_back(set().path(2), path_of(0)), 0);
  EXPECT_EQ(told(2), "tied /dir/0\n");
  verify({{"command", "verify"}, {"source", set().entries()[2].id.uuid()}});
  expect_all_repaired();
}

TEST_F(ReplicaHarmFault, RolledBackReplicaAndArbiter_WaitForTheNewerCopy_OrForAPromotion) {
  start(Replicas::kArbiter);
  volume().stop_brick(0);
  on_image(set().path(1), "cp --sparse=always $d.img $d.snapshot");
  volume().start_brick(0);
  fill();
  set().kill_all();
  on_image(set().path(1), kRolledBack.script);
  set().start(1), set().start(2);
  ASSERT_TRUE(eventually([&] { return set().status(1)["rolled_back"] == true; }));
  EXPECT_FALSE(wait_until(4'000, [&] { return set().find_primary().has_value(); }));
  ASSERT_EQ(set().command(1, {{"command", "promote"}}).value("error", ""), "");
  EXPECT_EQ(set().primary(), 1U);
  EXPECT_EQ(set().status(1)["rolled_back"], false);
  replace_disk(0), replace_disk(2);
}

}  // namespace

}  // namespace voldfs::test
