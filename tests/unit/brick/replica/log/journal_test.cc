#include <gtest/gtest.h>

#include "tests/lib/failing_call.h"
#include "tests/unit/brick/replica/log/journaled_tree.h"

namespace voldfs::replica {
namespace {

// Starts at 1.3, with a checkpoint at 1.2.
class JournalTest : public testing::Test {
 protected:
  JournalTest() {
    EXPECT_EQ(state(), "inexact 0.0");
    replica.tree().begin_term(1);
    EXPECT_TRUE(journal().begin_term({1, 1}));
    EXPECT_TRUE(journal().complete_checkpoint(begin_checkpoint(2)));
    journal().append({1, 3}, {});
  }

  Journal& journal() { return replica.journal(); }
  std::string state() { return to_string(journal().state().condition) + (" " + to_string(journal().state().position)); }
  Checkpoint begin_checkpoint(uint64_t index) {
    journal().append({1, index}, {});
    return journal().begin_checkpoint({1, index}, {1, 1});
  }

  JournaledTree replica{true};
};

TEST_F(JournalTest, OrderlyStop_KeepsThePositionAcrossAPowerLoss) {
  ASSERT_TRUE(journal().close());
  EXPECT_EQ(Journal::peek(replica.tree().folder(), Id::random()).value().condition, Condition::kExact);
  replica.lose_power();
  EXPECT_EQ(state(), "exact 1.3");
  replica.restart();
  EXPECT_EQ(state(), "inexact 1.3");
}

TEST_F(JournalTest, LostCache_IsRememberedUntilATermBegins) {
  replica.restart();
  EXPECT_EQ(state(), "inexact 1.3");
  replica.lose_power();
  EXPECT_EQ(state(), "lost-cache 1.2");
  ASSERT_TRUE(journal().close());
  replica.restart();
  EXPECT_EQ(state(), "lost-cache 1.2");
  ASSERT_TRUE(journal().begin_term({2, 1}));
  EXPECT_EQ(state(), "exact 2.1");
  replica.restart();
  EXPECT_EQ(state(), "inexact 2.1");
}

TEST_F(JournalTest, FailedSync_CountsAsALostCacheAndVoidsLaterCheckpoints) {
  const Checkpoint failing = begin_checkpoint(4), later = begin_checkpoint(5);
  test::with_failing_call({SYS_syncfs, EIO}, [&] { EXPECT_FALSE(journal().complete_checkpoint(failing)); });
  EXPECT_TRUE(journal().complete_checkpoint(later));
  EXPECT_TRUE(journal().complete_checkpoint(begin_checkpoint(6)));
  replica.restart();
  EXPECT_EQ(state(), "lost-cache 1.2");
}

TEST_F(JournalTest, HealedReplica_IsUnusableOnTheDiskUntilACheckpoint) {
  for (const bool with_checkpoint : {false, true}) {
    ASSERT_TRUE(journal().begin_heal());
    journal().end_heal({1, 9}, false);
    EXPECT_EQ(state(), "exact 1.9");
    EXPECT_TRUE(!with_checkpoint || journal().complete_checkpoint(begin_checkpoint(10)));
    replica.restart();
    EXPECT_EQ(state(), with_checkpoint ? "inexact 1.10" : "unusable 1.9");
  }
}

TEST_F(JournalTest, ForeignChange_OutlastsAKill_ButNotARunOfAnOlderRelease) {
  await_next_ctime();
  ASSERT_TRUE(journal().cover(std::array{Item{Item::Kind::kAttributes, store::kRootKey}}));
  ASSERT_EQ(::fchmod(replica.root(), 0750), 0);
  replica.restart();
  EXPECT_EQ(journal().state(), (TreeState{Condition::kInexact, {1, 3}, true}));
  EXPECT_NE(out_of_band_paths(replica.tree()), "");
  for (const off_t end : {8192, 2 * 8192})
    replica.overwrite(".voldfs/replica/journal", end - 32, std::string(32, '\0'));
  replica.restart();
  EXPECT_EQ(out_of_band_paths(replica.tree()), "");
}

TEST_F(JournalTest, ForeignRemoval_CountsAsOutOfBandAfterAKill_UntilAHeal) {
  replica.overwrite("new", 0, "x");
  ASSERT_TRUE(replica.tree().enroll(open_entry(replica.root(), "new").value().get(), {1, 1}));
  replica.restart();
  EXPECT_FALSE(journal().state().is_modified_out_of_band);
  ASSERT_EQ(::unlinkat(replica.root(), "new", 0), 0);
  replica.restart();
  EXPECT_TRUE(journal().state().is_modified_out_of_band);
  ASSERT_TRUE(journal().begin_heal());
  journal().end_heal({2, 9}, false);
  EXPECT_FALSE(journal().state().is_modified_out_of_band);
}

TEST_F(JournalTest, KillBetweenAChangeAndItsNote_LeavesNothingModifiedOutOfBand) {
  await_next_ctime();
  replica.tree().in_flight().add(store::kRootKey);
  ASSERT_EQ(::fchmod(replica.root(), 0750), 0);
  replica.restart();
  EXPECT_EQ(state(), "inexact 1.3");
  EXPECT_EQ(out_of_band_paths(replica.tree()), "");
}

TEST_F(JournalTest, DemandForAFullHeal_ForgetsAllPositions) {
  journal().demand_full_heal();
  replica.restart();
  EXPECT_EQ(state(), "inexact 0.0");
}

TEST_F(JournalTest, OneDamagedCopyOfTheHeader_LosesNothing) {
  for (const off_t offset : {20, 8192 + 20}) {
    replica.overwrite(".voldfs/replica/journal", offset, "damage");
    replica.restart();
    EXPECT_EQ(state(), "inexact 1.3");
  }
  std::filesystem::resize_file(replica.path(".voldfs/replica/journal"), 0);
  replica.restart();
  EXPECT_EQ(state(), "unusable 0.0");
}

TEST_F(JournalTest, PowerLoss_RestoresTheIndexAlsoBelowADirectoryWithoutAKey) {
  ASSERT_TRUE(journal().cover(std::array{Item{Item::Kind::kEntry, store::kRootKey, "a"}}));
  std::filesystem::create_directories(replica.path("a/keyless/b/c"));
  std::vector<InodeKey> keys;
  for (const char* path : {"a/keyless/b/c", "a/keyless/b", "a"}) {
    keys.push_back(replica.tree().ensure_key_at(replica.root(), path).value());
    ASSERT_TRUE(replica.tree().forget(keys.back()));
  }
  replica.reboot();
  for (const InodeKey& key : keys) EXPECT_EQ(errno_of(replica.tree().open_inode(key, O_PATH)), 0);
}

}  // namespace
}  // namespace voldfs::replica
