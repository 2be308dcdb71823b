#include "brick/store/tables/naming_txns.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "tests/unit/brick/store/scratch_directory.h"

namespace voldfs::store {
namespace {

constexpr size_t kManyNames = 4'096;

class NamingTxnsTest : public testing::Test {
 protected:
  NamingTxnsTest() { start(boot_); }
  void start(const Id& boot) {
    names_.reset();
    auto opened = NamingTxns::open(directory_.fd(), boot);
    ASSERT_TRUE(opened.has_value());
    names_ = std::move(*opened);
  }
  Id found() const { return names_->find(dir_, "name", file_); }

  ScratchDirectory directory_;
  std::unique_ptr<NamingTxns> names_;
  const Id boot_{{1}}, dir_{{2}}, file_{{3}}, txn_{{4}};  // the same at each run, as what is forgotten
};

TEST_F(NamingTxnsTest, Noted_IsKnownForThisNameOfThisFile) {
  EXPECT_TRUE(found().is_none());
  names_->note(dir_, "name", file_, txn_);
  EXPECT_EQ(found(), txn_);
  EXPECT_TRUE(names_->find(dir_, "other", file_).is_none());
  EXPECT_TRUE(names_->find(dir_, "name", Id::random()).is_none());
  EXPECT_TRUE(names_->find(Id::random(), "name", file_).is_none());
}

TEST_F(NamingTxnsTest, NotedAgain_TheNewestCounts) {
  const Id newer = Id::random();
  names_->note(dir_, "name", file_, txn_);
  names_->note(dir_, "name", file_, newer);
  EXPECT_EQ(found(), newer);
  names_->note(dir_, "name", file_, Id{});  // by none: nothing to be noted
  EXPECT_EQ(found(), newer);
}

TEST_F(NamingTxnsTest, ThousandsLater_IsKnown) {
  names_->note(dir_, "name", file_, txn_);
  for (size_t i = 0; i < kManyNames; ++i) names_->note(dir_, std::to_string(i), file_, Id::random());
  EXPECT_EQ(found(), txn_);
}

TEST_F(NamingTxnsTest, NextLife_KnowsIt_AfterAReboot_Not) {
  names_->note(dir_, "name", file_, txn_);
  start(boot_);
  EXPECT_EQ(found(), txn_);
  start(Id::random());
  EXPECT_TRUE(found().is_none());
}

}  // namespace
}  // namespace voldfs::store
