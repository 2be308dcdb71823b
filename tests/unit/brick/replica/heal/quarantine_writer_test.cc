#include "brick/replica/heal/quarantine_writer.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/xattr.h>

#include <filesystem>
#include <fstream>

#include "brick/base/disk/xattr_names.h"
#include "brick/replica/tree/key_map.h"
#include "tests/unit/brick/replica/heal/scripted_primary.h"

// What a heal keeps of the target's files, when the primary's are damaged.
namespace voldfs::replica {
namespace {

class HealQuarantine : public HealFixture {
 protected:
  using Kept = std::map<std::string, std::string>;  // contents by path

  static std::string content_of(const std::string& path) {
    std::ostringstream text;
    text << std::ifstream(path).rdbuf();
    return text.str();
  }
  Kept kept(bool is_disputed) const {
    Kept found;
    for (const QuarantineEntry& entry : target.quarantine().list("", 100)) {
      if (entry.is_disputed == is_disputed && entry.content != QuarantineEntry::Content::kNone)
        found[entry.path] = content_of(target.path(".voldfs/quarantine/" + entry.id));
    }
    return found;
  }
  Kept on_target(std::initializer_list<std::string> paths) const {
    Kept found;
    for (const std::string& path : paths) found["/" + path] = content_of(target.path(path));
    return found;
  }
  InodeKey key_of(const std::string& path) const { return target.tree().key_at(target.root(), path.c_str()).value(); }
  void damage_entry(const Item& item) const {
    mark_damaged(target.tree(), target.quarantine(), {&item, 1}, "A reason.");
    target.journal().invalidate(Condition::kInexact, {&item, 1});
  }
  // So that the target's disk has no more room for disputed copies.
  std::string fill_quarantine() const {
    QuarantineEntry entry{.is_disputed = true, .bytes = target.quarantine().summary().limit_bytes};
    EXPECT_TRUE(target.quarantine().save(entry));
    return entry.id;
  }
};

TEST_F(HealQuarantine, LossesThatUpdatesExplain_KeepNothing) {
  mkdir("dir");
  for (const char* name : {"dir/below", "removed", "overwritten", "cut", "punched", "renamed", "replaced"})
    write(name, 100'000);
  join_and_leave();
  unlink("dir/below");
  unlink("dir", AT_REMOVEDIR);
  unlink("removed");
  write("overwritten", 20'001, 777);
  ASSERT_EQ(disk().ftruncate(open("cut").get(), 5), 0);
  ASSERT_EQ(disk().fallocate(open("punched").get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 100, 50'000), 0);
  rename("renamed", "replaced");
  heal_and_compare();
  EXPECT_THAT(target.quarantine().list("", 1), testing::IsEmpty());
}

TEST_F(HealQuarantine, LossesThatNoUpdateExplains_AreKept) {
  mkdir("dir");
  mkdir("dir/inner");
  for (const char* name : {"dir/inner/below", "vanished", "rotten", "emptied"}) write(name, 100'000);
  join_and_leave();
  const Kept before = on_target({"rotten", "emptied"}), surely_lost = on_target({"vanished", "dir/inner/below"});
  std::filesystem::remove_all(source.path("dir"));
  std::filesystem::remove(source.path("vanished"));
  std::filesystem::resize_file(source.path("emptied"), 0);
  source.overwrite("rotten", 70'000, "rot");
  // Each of these has a record, which explains less than the difference.
  write("vanished", 5);
  write("emptied", 5);
  write("rotten", 5, 70'010);
  mkdir("dir");
  heal_and_compare();
  EXPECT_EQ(kept(false), before);
  EXPECT_EQ(kept(true), surely_lost);
}

TEST_F(HealQuarantine, OnlyCopyInSyncIsModifiedOutOfBand_NamesStay_AndWhatItReplacesIsDisputed) {
  mkdir("dir");
  for (const char* name : {"dir/held", "dir/moved", "dir/replaced", "quiet", "written"}) write(name, 1000);
  join_and_leave();
  primary->is_alone = true;
  const auto spared = [&] { return on_target({"dir/held", "dir/moved", "dir/replaced", "quiet"}); };
  const Kept before = spared(), overwritten = on_target({"written"});
  target.journal().demand_heal(
      std::array{Item{Item::Kind::kEntry, key_of("dir")}, Item{Item::Kind::kData, key_of("quiet"), {}, 0, 1000}});
  const unique_fd held = open("dir/held");
  await_next_ctime();
  std::filesystem::remove(source.path("dir/held"));
  std::filesystem::rename(source.path("dir/moved"), source.path(".voldfs/outside"));
  std::filesystem::remove(source.path("dir/replaced"));
  std::ofstream(source.path("dir/replaced")) << "old";
  for (const char* name : {"quiet", "written"}) source.overwrite(name, 0, "by hand");
  write("written", 5, 100);
  write("dir/new", 5);
  ASSERT_EQ(primary->heal(target).error, "");
  EXPECT_EQ(spared(), before);
  EXPECT_EQ(kept(true), overwritten);
  EXPECT_EQ(target.quarantine().summary().last_copies, 1U);
  EXPECT_TRUE(std::filesystem::exists(target.path("dir/new")));
}

TEST_F(HealQuarantine, RemovedFileLivesOnInABackupOfThePrimary_ItsNameGoes) {
  write("file", 1000);
  join_and_leave();
  primary->is_alone = true;
  await_next_ctime();
  std::filesystem::create_hard_link(source.path("file"), source.path(".voldfs/outside"));
  unlink("file");
  heal_and_compare();
  EXPECT_EQ(target.quarantine().summary().disputed.entries, 0U);
}

TEST_F(HealQuarantine, RotInARegionThatACrashLeftDirty_TheIntactCopyIsKept) {
  write("image", 2 * kMiB);
  join(target);
  write("image", 100, kMiB);
  const Kept before = on_target({"image"});
  primary.reset();
  source.overwrite("image", 3 * kMiB / 2, "rot");
  source.restart();
  elect(source);
  heal_and_compare();
  EXPECT_TRUE(kept(false) == before);
}

TEST_F(HealQuarantine, PrimaryOfAnEarlierRelease_ExplainsNothing) {
  write("removed", 100);
  join_and_leave();
  const Kept before = on_target({"removed"});
  unlink("removed");
  primary->link_features = kLinkCtimes;
  heal_and_compare();
  EXPECT_EQ(kept(false), before);
}

TEST_F(HealQuarantine, DisputedName_KeepsAllBelowIt_DespiteARecord_AndAcrossARestart) {
  mkdir("dir");
  write_files("dir/file", 2, 100);
  write("dir/moves", 100);
  join_and_leave();
  const Kept before = on_target({"dir/file0", "dir/file1"});
  damage_entry({Item::Kind::kEntry, store::kRootKey, "dir"});
  target.restart();
  rename("dir/moves", "moved");
  unlink("dir/file0");
  unlink("dir/file1");
  unlink("dir", AT_REMOVEDIR);
  heal_and_compare();
  target.restart();
  EXPECT_EQ(kept(true), before);
  EXPECT_FALSE(target.quarantine().has_unrepaired());
  for (const QuarantineEntry& entry : target.quarantine().list("", 100)) {
    EXPECT_THAT(entry.path, testing::AnyOf("/dir", "/dir/file0", "/dir/file1"));
    EXPECT_LT(::getxattr(target.path(".voldfs/quarantine/" + entry.id).c_str(), store::kXattrKey, nullptr, 0), 0);
  }
}

TEST_F(HealQuarantine, HealIsCutAtEachMessage_DisputedFilesKeepTheirPaths) {
  join(target);
  for (int cut = 1; !HasFailure(); ++cut) {
    const std::string dir = "dir" + std::to_string(cut);
    mkdir(dir);
    write(dir + "/file", 100);
    primary->checkpoint();
    primary->drop(target);
    const std::string before = content_of(target.path(dir + "/file"));
    unlink(dir + "/file");
    unlink(dir, AT_REMOVEDIR);
    damage_entry({Item::Kind::kEntry, store::kRootKey, dir});
    int messages = 0;
    const bool is_cut =
        !primary->heal(target, {.freeze_ms = 60'000}, [&](auto) { return ++messages != cut; }).error.empty();
    if (is_cut) {
      primary->drop(target);
      target.restart();
      heal_and_compare();
    }
    EXPECT_EQ(kept(true)["/" + dir + "/file"], before) << cut;
    if (!is_cut) break;
  }
}

TEST_F(HealQuarantine, LargeFile_KeepsOnlyTheReplacedRange) {
  write("large", 8 * kMiB);
  join_and_leave();
  const std::string before = content_of(target.path("large"));
  source.overwrite("large", 5 * kMiB, "rot");
  damage_entry({Item::Kind::kData, key_of("large"), {}, 0, Item::kToEnd});
  heal_and_compare();
  const std::string copy = kept(true)["/large"];
  ASSERT_EQ(copy.size(), before.size());
  EXPECT_EQ(copy.substr(5 * kMiB, 4096), before.substr(5 * kMiB, 4096));
  EXPECT_EQ(target.quarantine().summary().disputed.bytes, uint64_t{64} << 10);
}

TEST_F(HealQuarantine, NoSpace_DisputedCopyStays_AndTheHealSaysWhy) {
  write_files("file", 2, 100);
  join(target);
  for (const bool vanishes : {false, true}) {
    const std::string name = vanishes ? "file1" : "file0", before = content_of(target.path(name));
    primary->drop(target);
    if (vanishes) unlink(name);
    else source.overwrite(name, 0, "rot");
    damage_entry(vanishes ? Item{Item::Kind::kEntry, store::kRootKey, name}
                          : Item{Item::Kind::kData, key_of(name), {}, 0, 9});
    const std::string filler = fill_quarantine();
    EXPECT_THAT(primary->heal(target).error, testing::HasSubstr("enough space to save the disputed copy of /" + name));
    ASSERT_TRUE(target.quarantine().discard(filler));
    heal_and_compare();
    EXPECT_EQ(kept(true)["/" + name], before);
  }
}

TEST_F(HealQuarantine, PrimaryHasLostAChangedFile_GivesWay_OrElseTheTargetKeepsItsCopy) {
  mkdir("dir");
  write("dir/file", 100);
  join_and_leave();
  const Kept before = on_target({"dir/file"});
  write("dir/file", 100);
  std::filesystem::remove(source.path("dir/file"));
  primary->has_successor = true;
  EXPECT_EQ(primary->heal(target).error,
            "The primary found damage in its own copy, and is handing over the primary role.");
  EXPECT_EQ(on_target({"dir/file"}), before);
  EXPECT_EQ(target.quarantine().summary().disputed.entries, 0U);
  primary->has_successor = false;
  EXPECT_EQ(primary->heal(target).error, "");
  EXPECT_EQ(on_target({"dir/file"}), before);
  EXPECT_EQ(source.quarantine().mark_of(key_of("dir/file")), Mark::kDamaged);
  target.restart();
  EXPECT_EQ(target.quarantine().mark_of(key_of("dir/file")), Mark::kWithheld);  // it lacks the last write
}

TEST_F(HealQuarantine, RemovalThatACrashHasCut_IsNoDamage_WheneverItsDirectoryGoes) {
  mkdir("top");
  join(target);
  for (int message = 1; message < 10; ++message) {
    mkdir("top/dir");
    write("top/dir/file", 100);
    primary->checkpoint();
    write("top/dir/file", 100);
    write("top/dir/other", 0), unlink("top/dir/other");
    primary.reset();
    std::filesystem::remove(source.path("top/dir/file"));
    source.restart();
    elect(source);
    int left = message;
    const auto hook = [&](HealMessage) {
      if (!primary->is_frozen() && --left == 0) unlink("top/dir", AT_REMOVEDIR);
      return true;
    };
    EXPECT_EQ(primary->heal(target, {.freeze_ms = 60'000, .batch_steps = 1}, hook).error, "");
    if (left > 0) unlink("top/dir", AT_REMOVEDIR);
    expect_equal_trees();
    EXPECT_FALSE(source.quarantine().has_unrepaired() || target.quarantine().has_unrepaired()) << message;
  }
}

TEST_F(HealQuarantine, EachHasLostAnotherFileOfOneDirectory_TheTargetEndsWithBoth) {
  write_files("file", 2, 100);
  join_and_leave();
  const Kept before = on_target({"file0", "file1"});
  const InodeKey lost_here = key_of("file0");
  std::filesystem::remove(target.path("file0"));
  std::filesystem::remove(source.path("file1"));
  damage_entry({Item::Kind::kAttributes, lost_here});
  EXPECT_EQ(primary->heal(target).error, "");
  EXPECT_EQ(on_target({"file0", "file1"}), before);
  EXPECT_FALSE(target.quarantine().has_unrepaired());
  EXPECT_EQ(source.quarantine().mark_of(key_of("file1")), Mark::kDamaged);
}

TEST_F(HealQuarantine, WithheldAtThePrimary_IsNotCopied_AndIsWithheldOnABlankTarget) {
  write_files("file", 2, 100);
  const InodeKey key = source.tree().key_at(source.root(), "file0").value();
  ASSERT_TRUE(source.quarantine().raise({.inode = key, .mark = Mark::kWithheld}));
  join(target);
  EXPECT_EQ(on_target({"file0", "file1"}), (Kept{{"/file0", ""}, {"/file1", content_of(source.path("file1"))}}));
  EXPECT_EQ(target.quarantine().mark_of(key), Mark::kWithheld);
}

TEST_F(HealQuarantine, PrimaryHasLostItsIndex_RebuildsIt_AndSendsEveryChange) {
  mkdir("dir");
  write("dir/file", 100);
  join_and_leave();
  write("dir/file", 100);
  primary->checkpoint();
  primary.reset();
  std::filesystem::remove(source.path(".voldfs/replica/inodes/1"));
  source.restart();
  elect(source);
  heal_and_compare();
}

TEST_F(HealQuarantine, PreallocatedMeanwhile_IsPreallocatedOnTheTarget) {
  ASSERT_EQ(disk().ftruncate(open("image").get(), 8 * kMiB), 0);
  join_and_leave();
  ASSERT_EQ(disk().fallocate(open("image").get(), 0, 0, 8 * kMiB), 0);
  heal_and_compare();
  struct stat status {};
  ASSERT_EQ(::stat(target.path("image").c_str(), &status), 0);
  EXPECT_GE(status.st_blocks * S_BLKSIZE, 8 * kMiB);
}

TEST_F(HealQuarantine, UnexplainedCopies_GoOnlyForSpace_AndLeaveAWarning) {
  Quarantine& quarantine = target.quarantine();
  QuarantineEntry old{.path = "/old", .time = 1}, disputed{.is_disputed = true, .time = 1, .is_open = true};
  for (QuarantineEntry* entry : {&old, &disputed}) ASSERT_TRUE(quarantine.save(*entry));
  quarantine.trim();
  EXPECT_EQ(quarantine.summary().unexplained.entries, 1);
  EXPECT_FALSE(quarantine.summary().dropped);

  QuarantineEntry large{.bytes = quarantine.summary().limit_bytes};
  ASSERT_TRUE(quarantine.save(large));
  quarantine.trim();
  EXPECT_EQ(errno_of(quarantine.discard(old.id)), ENOENT);
  EXPECT_EQ(errno_of(quarantine.discard(disputed.id)), EBUSY);
  EXPECT_EQ(errno_of(quarantine.discard("../replica/journal")), ENOENT);
  target.restart();
  const auto warning = target.quarantine().summary().dropped;
  ASSERT_TRUE(warning);
  EXPECT_EQ(warning->path, "/old");
  ASSERT_TRUE(target.quarantine().discard(warning->id));
  EXPECT_FALSE(target.quarantine().summary().dropped);
}

TEST_F(HealQuarantine, LastCopy_IsKnownByItsFlag_OrByTheSentenceOfAnOlderRelease) {
  ASSERT_TRUE(target.quarantine().open_folder());
  const auto store = [&](const std::string& id, const std::string& fields) {
    target.overwrite(".voldfs/quarantine/" + id, 0, "content");
    target.overwrite(
        ".voldfs/quarantine/" + id + ".json", 0,
        R"({"path":"/a","time":1,"key":[1,1],"name":"","open":false,"mark":2,"whole":true,)" + fields + "}");
  };
  store("disputed-1", R"("reason":"It lost. What is kept may be the only sound copy.")");
  store("disputed-2", R"("reason":"It lost.")");
  store("disputed-3", R"("reason":"Other words.","last_copy":true)");
  target.restart();
  std::vector<bool> flags;
  for (const QuarantineEntry& entry : target.quarantine().list("", 10)) flags.push_back(entry.may_be_last_copy());
  EXPECT_THAT(flags, testing::ElementsAre(true, false, true));
}

TEST_F(HealQuarantine, TornDescription_KeepsTheEntryAndItsKind) {
  ASSERT_TRUE(target.quarantine().open_folder());
  target.overwrite(".voldfs/quarantine/disputed-1", 0, "content");
  target.overwrite(".voldfs/quarantine/disputed-1.json", 0, R"({"path": 5)");
  target.restart();
  EXPECT_EQ(kept(true), (Kept{{"", "content"}}));
}

}  // namespace
}  // namespace voldfs::replica
