#include <gtest/gtest.h>

#include "brick/replica/tree/name_suspects.h"
#include "brick/store/disk/attributes/clone_origin.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tests/unit/brick/replica/heal/scripted_primary.h"

namespace voldfs::replica {
namespace {

class HealProvisional : public HealFixture {
 protected:
  static constexpr HealOptions kMayDefer{.freeze_ms = 60'000, .may_defer = true};

  // As the store makes users' files.
  void make_file(const std::string& path, size_t size) {
    write(path, size);
    const Id id = Id::random();
    ASSERT_EQ(disk().setxattrat(source.root(), path.c_str(), store::kXattrId, std::as_bytes(std::span(id.bytes)), 0),
              0);
  }
  void black_out() {
    primary.reset();
    source.reboot();
    target.reboot();
    elect(source);
  }
  void read(const std::string& path, uint64_t offset, size_t size) {
    std::vector<std::byte> bytes(size);
    ASSERT_EQ(disk().pread(open(path).get(), bytes, static_cast<off_t>(offset)), static_cast<ssize_t>(size));
  }
  // The target has lost the last write to each 16 MiB.
  void diverge(size_t mib) {
    make_file("image", mib * kMiB);
    join(target);
    for (size_t at = 1; at < mib; at += 16) {
      write("image", 100, at * kMiB);
      target.overwrite("image", static_cast<off_t>(at * kMiB), "lost");
    }
    black_out();
  }
  bool are_equal() { return describe_tree(source.tree()) == describe_tree(target.tree()); }
};

TEST_F(HealProvisional, ScatteredWrites_NoDataIsReadBeforeItFollows_AndTheNextHealComparesAll) {
  diverge(64);
  EXPECT_EQ(primary->heal(target, kMayDefer).bytes_read, 0U);
  EXPECT_EQ(target.journal().lasting_state().condition, Condition::kInexact);
  write("later", 100);
  primary->checkpoint();
  EXPECT_FALSE(are_equal());
  primary->drop(target);
  ASSERT_TRUE(target.journal().close());
  target.restart();
  EXPECT_EQ(target.journal().state().condition, Condition::kInexact);
  EXPECT_FALSE(heal_and_compare().is_full);
}

TEST_F(HealProvisional, Reads_MakeTheCopiesEqual) {
  diverge(32);
  ASSERT_EQ(primary->heal(target, kMayDefer).error, "");
  read("image", kMiB, 1);
  EXPECT_FALSE(are_equal());
  read("image", 17 * kMiB - 1, 10);
  expect_equal_trees();
  EXPECT_EQ(describe_ctimes(source.tree()), describe_ctimes(target.tree()));
}

// The target has a first overwrite and its cloned chunk, which the primary has lost or has not published yet.
TEST_F(HealProvisional, ClonedChunk_LosesItsName_TheOverwriteIsUndoneAtOnce) {
  make_file("image", 64 * kMiB);
  const InodeKey image = source.tree().key_of(open("image").get()).value();
  for (const uint64_t at : {kMiB, 17 * kMiB}) {
    const store::CloneOrigin origin{image, at, at + kMiB / 4};
    ASSERT_EQ(disk().setxattrat(open(std::to_string(at / kMiB)).get(), "", store::kXattrCloneOrigin,
                                std::as_bytes(std::span(&origin, 1)), 0),
              0);
  }
  join(target);
  for (size_t at = kMiB; at < 64 * kMiB; at += 16 * kMiB) {
    write("image", 100, at);
    target.overwrite("image", static_cast<off_t>(at), "ahead");
  }
  primary->drop(target);
  unlink("1");
  rename("17", "tmp");
  black_out();
  ASSERT_EQ(primary->heal(target, kMayDefer).error, "");
  const unique_fd healed = open_entry(target.root(), "image").value();
  for (size_t at = kMiB; at < 64 * kMiB; at += 16 * kMiB) {
    std::string text(5, '\0');
    ASSERT_EQ(::pread(healed.get(), text.data(), text.size(), static_cast<off_t>(at)), 5);
    EXPECT_EQ(text == "ahead", at > 32 * kMiB) << at;
  }
}

TEST_F(HealProvisional, SetHasServed_NothingIsDeferred) {
  diverge(32);
  primary->has_served = true;
  heal_and_compare(kMayDefer);
  EXPECT_EQ(target.journal().lasting_state().condition, Condition::kExact);
}

TEST_F(HealProvisional, WhatTheTargetLacks_AndTheBricksOwnFiles_AreCopiedAtOnce) {
  make_file("image", 32 * kMiB);
  write(".voldfs/served", 100);
  join(target);
  primary->drop(target);
  make_file("new", 20 * kMiB);
  write("image", kMiB, 32 * kMiB);
  write(".voldfs/served", 100);
  black_out();
  heal_and_compare(kMayDefer);
}

TEST_F(HealProvisional, CreatesAllOverATree_CostTheSameInOneThatIsTenTimesAsLarge) {
  std::vector<uint64_t> costs;
  for (const int directories : {150, 1'500}) {
    const std::string top = std::to_string(directories) + "/";
    mkdir(std::to_string(directories));
    for (int i = 0; i < directories; ++i) {
      mkdir(top + std::to_string(i));
      write_files(top + std::to_string(i) + "/", 8, 0);
    }
    if (primary->leads(target)) primary->checkpoint();
    else join(target);
    for (int i = 0; i < 50; ++i) write(top + std::to_string(i * directories / 50) + "/new", 0);
    black_out();
    costs.push_back(heal_and_compare(kMayDefer).inodes);
  }
  EXPECT_LE(costs[1], costs[0]);
  EXPECT_LT(costs[1], 200U);
}

TEST_F(HealProvisional, RemovedFiles_MayHaveLostANameOnlyIfTheyOrTheirDirectoryWereDirty) {
  for (const char* dir : {"quiet", "busy", "other", "bin"}) mkdir(dir), write_files(std::string(dir) + "/", 40, 0);
  primary->checkpoint();
  write("busy/new", 0);
  ASSERT_EQ(disk().linkat(source.root(), "quiet/20", source.root(), "other/link", 0), 0);
  primary.reset();
  source.reboot();
  auto suspects = std::make_unique<NameSuspects>(source.journal().dirty_at_power_cut().value(), InodeKey{2, 0});
  elect(source);
  EXPECT_FALSE(source.journal().dirty_at_power_cut());
  RecordingDisk knowing(source.tree(), *primary, DamageSink::none(), nullptr, std::move(suspects));
  write("busy/younger", 0);
  const auto is_kept = [&](const char* path) {
    EXPECT_EQ(knowing.renameat(source.root(), path, source.root(), "bin/file"), 0);
    return knowing.may_have_lost_name(source.root(), "bin/file");
  };
  EXPECT_FALSE(is_kept("quiet/10"));
  EXPECT_FALSE(is_kept("busy/younger"));
  EXPECT_TRUE(is_kept("quiet/20"));
  EXPECT_TRUE(is_kept("busy/20"));
  ASSERT_EQ(knowing.linkat(source.root(), "busy/21", source.root(), "bin/replaced", 0), 0);
  EXPECT_TRUE(knowing.may_have_lost_name(source.root(), "bin/replaced"));
  EXPECT_TRUE(disk().may_have_lost_name(source.root(), "quiet/30"));
}

}  // namespace
}  // namespace voldfs::replica
