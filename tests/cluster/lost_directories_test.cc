#include "dht/route/backup_copies.h"
#include "tests/cluster/power_loss.h"
#include "tools/ctl/volume_root.h"

// Directories, also those that went with a whole disk.
namespace voldfs::test {
namespace {

TEST_F(PowerLossFault, RenameToItsOwnBricksNameLost_Scrub_DirectoryHasTheOldNameAgain) {
  const std::string first = at(1), old_name = at(2), name = at(1, "m");
  auto made = volume_->mkdir(volume_->root(), first, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  make_file(made->node, cluster_.name_at(1, made->node));
  make_file(made->node, cluster_.name_at(2, made->node));
  const Names inside = list(made->node);
  ASSERT_EQ(rename(first, old_name), 0);
  const Record record(path(1, old_name)), root(cluster_.brick_path(1));
  ASSERT_EQ(rename(old_name, name), 0);
  fs::rename(path(1, name), path(1, old_name));
  record.put_back(path(1, old_name));
  root.put_back();
  power_returns(1);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), Names{old_name});
  auto found = volume_->lookup(volume_->root(), old_name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(list(found->node), inside);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, DirectorysRenameLostAtHome_Scrub_ItHasOneNameAgain) {
  const std::string old_name = at(1), name = at(2);
  auto made = volume_->mkdir(volume_->root(), old_name, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  make_file(made->node, cluster_.name_at(1, made->node));
  make_file(made->node, cluster_.name_at(2, made->node));
  const Names inside = list(made->node);
  const Record record(path(1, old_name)), root(cluster_.brick_path(1));
  ASSERT_EQ(rename(old_name, name), 0);
  fs::rename(path(1, name), path(1, old_name));
  record.put_back(path(1, old_name));
  root.put_back();
  power_returns(1);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), Names{name});
  EXPECT_EQ(code(volume_->lookup(volume_->root(), old_name, kRoot)), ENOENT);
  auto found = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(list(found->node), inside);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, SetLostAtHome_OtherBricksFilesAreListed_AndHoldUpRmdir) {
  const std::string name = at(1);
  auto made = volume_->mkdir(volume_->root(), name, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  const Record record(path(1, name));
  const std::string inside = cluster_.name_at(2, made->node);
  make_file(made->node, inside);
  record.put_back();
  power_returns(1);
  for (const bool is_scrubbed : {false, true}) {
    if (is_scrubbed) scrub(1);
    volume_ = cluster_.mount();
    auto found = volume_->lookup(volume_->root(), name, kRoot);
    ASSERT_EQ(code(found), 0);
    for (int i = 0; i < 20; ++i)  // so many that its names are fetched ahead
      EXPECT_EQ(code(volume_->lookup(found->node, "missing" + std::to_string(i), kRoot)), ENOENT);
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return !found->node->directory().prefetch.fetched_ahead; }));
    EXPECT_EQ(code(volume_->lookup(found->node, inside, kRoot)), 0) << is_scrubbed;
    EXPECT_EQ(list(found->node), Names{inside}) << is_scrubbed;
    EXPECT_EQ(code(volume_->rmdir(volume_->root(), name, kRoot)), ENOTEMPTY) << is_scrubbed;
  }
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, ChangesLostAtHome_Chmod_ReachesWhoHasACopy) {
  const std::string name = at(1);
  auto made = volume_->mkdir(volume_->root(), name, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  const Record record(path(1, name));
  const auto chmod = [&](const dht::NodePtr& dir, uint32_t mode) {
    wire::Attr attr{};
    attr.mode = mode;
    return code(volume_->setattr(dir, nullptr, attr, wire::kSetMode, kRoot));
  };
  make_file(made->node, cluster_.name_at(2, made->node));
  ASSERT_EQ(chmod(made->node, 0711), 0);
  ASSERT_EQ(chmod(made->node, 0755), 0);
  record.put_back();
  power_returns(1);
  auto found = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(chmod(found->node, 0700), 0);
  EXPECT_EQ(fs::status(path(2, name)).permissions(), fs::perms::owner_all);
}

TEST_F(PowerLossFault, HomesLost_Scrub_TheyAreMadeAgainAroundOtherBricksFiles) {
  const auto [name, below, file] = lose_nested_homes();
  scrub(1);
  EXPECT_EQ(list(volume_->root()), Names{name});
  const auto outer = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(outer), 0);
  EXPECT_EQ(outer->attr.mode & 07777, 0750u);
  const auto inner = volume_->lookup(outer->node, below, kRoot);
  ASSERT_EQ(code(inner), 0);
  EXPECT_EQ(list(inner->node), Names{file});
  EXPECT_EQ(code(volume_->rmdir(outer->node, below, kRoot)), ENOTEMPTY);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, HomesLost_LookupBeforeTheScrub_FindsOtherBricksFiles) {
  const auto [name, below, file] = lose_nested_homes();
  for (const bool is_scrubbed : {false, true}) {
    SCOPED_TRACE(is_scrubbed);
    if (is_scrubbed) scrub(1);
    EXPECT_EQ(code(volume_->lookup(volume_->root(), at(1, "missing"), kRoot)), ENOENT);
    const auto outer = volume_->lookup(volume_->root(), name, kRoot);
    ASSERT_EQ(code(outer), 0);
    EXPECT_EQ(outer->attr.mode & 07777, 0750u);
    const auto inner = volume_->lookup(outer->node, below, kRoot);
    ASSERT_EQ(code(inner), 0);
    EXPECT_EQ(list(inner->node), Names{file});
  }
  EXPECT_EQ(list(volume_->root()), Names{name});
  EXPECT_EQ(check(), "");
}

// By somebody who did not look for it first. Brick 2 knows its name only as long as the new one has nothing there.
TEST_F(PowerLossFault, HomeLostAndNameMadeAnew_Scrub_BothDirectoriesAreThere) {
  for (const bool is_used : {false, true}) {
    SCOPED_TRACE(is_used);
    const Record root(cluster_.brick_path(1));
    const std::string name = at(1, is_used ? "used" : "new");
    auto first = volume_->mkdir(volume_->root(), name, 0755, kRoot);
    ASSERT_EQ(code(first), 0);
    const std::string old_file = cluster_.name_at(2, first->node, "old");
    make_file(first->node, old_file);
    fs::remove_all(path(1, name));
    root.put_back();
    power_returns(1);
    auto second = volume_->mkdir(volume_->root(), name, 0755, kRoot);
    ASSERT_EQ(code(second), 0);
    const std::string new_file = cluster_.name_at(is_used ? 2 : 1, second->node, "new");
    make_file(second->node, new_file);
    scrub(1);
    const std::string beside = (is_used ? "lost-" : name + ".lost-") + first->node->id().hex().substr(0, 8);
    for (const auto& [directory, file] : {std::pair(name, new_file), std::pair(beside, old_file)}) {
      auto found = volume_->lookup(volume_->root(), directory, kRoot);
      ASSERT_EQ(code(found), 0) << directory;
      EXPECT_EQ(list(found->node), Names{file}) << directory;
    }
  }
  EXPECT_EQ(list(volume_->root()).size(), 4u);
  EXPECT_EQ(check(), "");
}

// A mount knows of the last change still, and both bricks do not.
TEST_F(PowerLossFault, ChangeLostOnTwoBricks_WhoHasMadeItMakesFilesThere) {
  const std::string name = at(1);
  auto made = volume_->mkdir(volume_->root(), name, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  make_file(made->node, cluster_.name_at(2, made->node));
  const Record home(path(1, name)), copy(path(2, name));
  wire::Attr attr{};
  attr.mode = 0700;
  ASSERT_EQ(code(volume_->setattr(made->node, nullptr, attr, wire::kSetMode, kRoot)), 0);
  home.put_back();
  copy.put_back();
  cluster_.reboot_host(1);
  cluster_.reboot_host(2);
  make_file(made->node, cluster_.name_at(2, made->node, "m"));
  EXPECT_EQ(list(made->node).size(), 2u);
}

TEST_F(PowerLossFault, CountOfSubdirectoriesLost_LinkCountIsRight) {
  const std::string name = at(1);
  auto made = volume_->mkdir(volume_->root(), name, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  const Record record(path(1, name));
  ASSERT_EQ(code(volume_->mkdir(made->node, cluster_.name_at(1, made->node), 0755, kRoot)), 0);
  record.put_back();
  power_returns(1);
  auto found = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(found->attr.nlink, 3u);
  EXPECT_EQ(check(), "");
}

// To count its names takes minutes on a cold disk, and others wait for that: it is left to voldcheck.
TEST_F(PowerLossFault, CountOfSubdirectoriesLost_LargeDirectoryIsNotCounted) {
  const std::string name = at(1);
  auto made = volume_->mkdir(volume_->root(), name, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  const Record record(path(1, name));
  ASSERT_EQ(code(volume_->mkdir(made->node, cluster_.name_at(1, made->node), 0755, kRoot)), 0);
  for (int i = 0;; ++i) {
    struct stat stat;
    ASSERT_EQ(::stat(path(1, name).c_str(), &stat), 0);
    if (stat.st_size > 1 << 20) break;
    const std::string number = std::to_string(i);
    ASSERT_EQ(::mkfifo((path(1, name) / (number + std::string(250 - number.size(), 'x'))).c_str(), 0600), 0);
  }
  record.put_back();
  power_returns(1);
  auto found = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(found->attr.nlink, 2u);
}

// Of a brick that was the root's home too.
TEST_F(PowerLossFault, DiskLost_OthersFilesAreFoundAtOnce_AndLostOnesAreGoneWithTheScrub) {
  const std::string outer_name = at(1), other_name = at(2), moved = at(1, "moved"), lost = at(2, "lost");
  auto outer = volume_->mkdir(volume_->root(), outer_name, 0750, kRoot);
  auto other = volume_->mkdir(volume_->root(), other_name, 0755, kRoot);
  ASSERT_EQ(code(outer), 0);
  ASSERT_EQ(code(other), 0);
  const std::string inner_name = cluster_.name_at(1, outer->node);
  auto inner = volume_->mkdir(outer->node, inner_name, 0711, kRoot);
  ASSERT_EQ(code(inner), 0);
  const std::string kept = cluster_.name_at(2, inner->node);
  make_file(inner->node, kept);
  make_file(inner->node, cluster_.name_at(1, inner->node));
  make_file(other->node, cluster_.name_at(1, other->node));
  make_file(volume_->root(), at(2, "before"));
  ASSERT_EQ(rename(at(2, "before"), moved), 0);
  make_file(volume_->root(), at(1, "before"));
  ASSERT_EQ(rename(at(1, "before"), lost), 0);
  const std::string renamed_name = at(2, "renamed");
  auto renamed = volume_->mkdir(volume_->root(), at(1, "before"), 0755, kRoot);
  ASSERT_EQ(code(renamed), 0);
  const std::string inside = cluster_.name_at(2, renamed->node);
  make_file(renamed->node, inside);
  ASSERT_EQ(rename(at(1, "before"), renamed_name), 0);

  cluster_.lose_disk(1);
  volume_ = cluster_.mount();
  for (const bool is_scrubbed : {false, true}) {
    SCOPED_TRACE(is_scrubbed);
    if (is_scrubbed) scrub(1);
    outer = volume_->lookup(volume_->root(), outer_name, kRoot);
    ASSERT_EQ(code(outer), 0);
    inner = volume_->lookup(outer->node, inner_name, kRoot);
    ASSERT_EQ(code(inner), 0);
    EXPECT_EQ(inner->attr.mode & 07777, 0711u);
    EXPECT_EQ(list(inner->node), Names{kept});
    EXPECT_EQ(content(moved), at(2, "before"));
    renamed = volume_->lookup(volume_->root(), renamed_name, kRoot);
    ASSERT_EQ(code(renamed), 0);
    EXPECT_EQ(list(renamed->node), Names{inside});
    EXPECT_EQ(content(lost), "error " + std::to_string(is_scrubbed ? ENOENT : EIO));
  }
  EXPECT_EQ(list(volume_->root()), (Names{outer_name, other_name, moved, renamed_name}));
  EXPECT_EQ(check(), "");
}

// By a process that was there before, and looks up none of them again.
TEST_F(PowerLossFault, DiskLost_FilesAreMadeInDirectoriesThatAreKnown) {
  auto outer = volume_->mkdir(volume_->root(), at(1), 0755, kRoot);
  ASSERT_EQ(code(outer), 0);
  auto inner = volume_->mkdir(outer->node, cluster_.name_at(2, outer->node), 0755, kRoot);
  ASSERT_EQ(code(inner), 0);
  const std::string kept = cluster_.name_at(2, inner->node), made = cluster_.name_at(1, inner->node);
  make_file(inner->node, kept);
  std::vector<dht::NodePtr> empty;  // their backup knows them, and not their names
  for (const std::string& name : {at(1, "a"), at(1, "b")}) {
    auto directory = volume_->mkdir(volume_->root(), name, 0755, kRoot);
    ASSERT_EQ(code(directory), 0);
    empty.push_back(directory->node);
  }
  volume_->components().backups.tell_all();
  cluster_.lose_disk(1);
  make_file(inner->node, made);
  EXPECT_EQ(list(inner->node), (Names{kept, made}));
  for (uint16_t ordinal = 1; ordinal <= 2; ++ordinal) {
    const dht::NodePtr& dir = empty[ordinal - 1];
    const std::string first = cluster_.name_at(ordinal, dir);
    make_file(dir, first);
    EXPECT_EQ(list(dir), Names{first});
  }
  scrub(1);
  EXPECT_EQ(list(volume_->root()), (Names{at(1), at(1, "a"), at(1, "b")}));
  EXPECT_EQ(check(), "");
}

// Brick 2 has no homes to make again, and is the first one to come to the name.
TEST_F(PowerLossFault, DiskLost_OtherBrickIsScrubbedFirst_RenamedDirectoryKeepsItsName) {
  const std::string name = at(2, "renamed");
  auto made = volume_->mkdir(volume_->root(), at(1), 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  const std::string inside = cluster_.name_at(2, made->node);
  make_file(made->node, inside);
  ASSERT_EQ(rename(at(1), name), 0);
  cluster_.lose_disk(1);
  volume_ = cluster_.mount();
  scrub(2);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), Names{name});
  auto found = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(list(found->node), Names{inside});
  EXPECT_EQ(check(), "");
}

// All that the root has shown was on it, and no other brick is a backup: the new one is not to be taken for the first.
TEST(LostDiskFault, OthersHaveWhatWasBelow_VolumeIsKnownToHaveFiles) {
  Cluster cluster({.bricks = 2, .dir_copies = 1});
  const std::string map = cluster.brick_path(1).parent_path() / "map.json";
  auto found = ctl::find_volume_root(map);
  ASSERT_TRUE(found) << found.error();
  EXPECT_FALSE(found->root || found->is_guess);
  auto volume = cluster.mount();
  auto made = volume->mkdir(volume->root(), cluster.name_at(1, volume->root()), 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  auto file = volume->create(made->node, cluster.name_at(2, made->node), 0644, O_RDWR | O_CREAT, kRoot);
  ASSERT_EQ(code(file), 0);
  volume->release(file->file, kRoot);
  volume.reset();
  cluster.kill(1);
  found = ctl::find_volume_root(map);
  ASSERT_TRUE(found) << found.error();
  EXPECT_TRUE(found->root);
  cluster.kill(2);
  found = ctl::find_volume_root(map);
  ASSERT_TRUE(found) << found.error();
  EXPECT_TRUE(found->is_guess);
}

TEST_F(PowerLossOfThreeFault, RenameBetweenOthersNamesLost_Scrub_DirectoryHasTheNewNameAlone) {
  const std::string first = at(1), old_name = at(2), name = at(3);
  auto made = volume_->mkdir(volume_->root(), first, 0755, kRoot);
  ASSERT_EQ(code(made), 0);
  for (uint16_t ordinal = 1; ordinal <= 3; ++ordinal) make_file(made->node, cluster_.name_at(ordinal, made->node));
  const Names inside = list(made->node);
  ASSERT_EQ(rename(first, old_name), 0);
  const Record record(path(1, old_name));
  ASSERT_EQ(rename(old_name, name), 0);
  fs::rename(path(1, name), path(1, old_name));
  record.put_back(path(1, old_name));
  power_returns(1);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), Names{name});
  auto found = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(list(found->node), inside);
  EXPECT_EQ(check(), "");
}

// With twenty of them, some have another backup than their new name would give them.
TEST_F(PowerLossOfThreeFault, RenamedHomesLost_LookupBeforeTheScrub_FindsThemByTheirBackups) {
  std::vector<std::string> names;
  for (int i = 0; i < 20; ++i) {
    const std::string first = at(1, "first" + std::to_string(i) + "-");
    names.push_back(at(1, "renamed" + std::to_string(i) + "-"));
    ASSERT_EQ(code(volume_->mkdir(volume_->root(), first, 0755, kRoot)), 0);
    ASSERT_EQ(rename(first, names.back()), 0);
  }
  volume_.reset();  // the backups have heard of all
  cluster_.lose_disk(1);
  volume_ = cluster_.mount();
  for (const std::string& name : names) EXPECT_EQ(code(volume_->lookup(volume_->root(), name, kRoot)), 0) << name;
}

// What is above the file is on its brick only as the way to it.
TEST_F(PowerLossOfThreeFault, HomesLost_LookupBeforeTheScrub_FindsTheFilesOfEachBrick) {
  const std::string name = at(1);
  auto outer = volume_->mkdir(volume_->root(), name, 0750, kRoot);
  ASSERT_EQ(code(outer), 0);
  const std::string below = cluster_.name_at(1, outer->node);
  auto inner = volume_->mkdir(outer->node, below, 0755, kRoot);
  ASSERT_EQ(code(inner), 0);
  const Names files{cluster_.name_at(2, inner->node, "a"), cluster_.name_at(3, inner->node, "b")};
  for (const std::string& file : files) make_file(inner->node, file);
  volume_.reset();  // the backups have heard of both
  volume_ = cluster_.mount();
  for (const bool is_whole_disk : {false, true}) {
    SCOPED_TRACE(is_whole_disk);
    if (is_whole_disk) cluster_.lose_disk(1);
    else fs::remove_all(path(1, name));
    if (!is_whole_disk) cluster_.reboot_host(1);
    volume_ = cluster_.mount();
    outer = volume_->lookup(volume_->root(), name, kRoot);
    ASSERT_EQ(code(outer), 0);
    EXPECT_EQ(outer->attr.mode & 07777, 0750u);
    inner = volume_->lookup(outer->node, below, kRoot);
    ASSERT_EQ(code(inner), 0);
    EXPECT_EQ(list(inner->node), files);
    scrub(1);
    EXPECT_EQ(list(volume_->root()), Names{name});
  }
  EXPECT_EQ(check(), "");
}

}  // namespace
}  // namespace voldfs::test
