#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/clock.h"
#include "brick/server/state/lease_table.h"
#include "brick/server/state/limits.h"
#include "brick/wire/ops.h"
#include "tests/lib/turned_clock.h"

// The lease table and sessions with wire::kFeatureNameRecall.
namespace voldfs::server {
namespace {

class LeasesByName : public testing::Test, private LeaseTeller {
 protected:
  static constexpr uint64_t kHolder = 1, kChanger = 2;
  using Told = std::vector<std::string>;

  void grant(const Id& dir, bool by_name = true) {
    ASSERT_NE(table_.grant(kHolder, table_.now(), std::array{LeaseItem{dir, kLeaseEntries}}, false, by_name), 0U);
  }
  void change(const Id& dir, std::string_view name) {
    EXPECT_TRUE(table_.changed(kChanger, std::array{LeaseItem{dir, kLeaseAttr | kLeaseEntries, name}}));
  }

  const Id dir_ = Id::random();
  Told told_;  // the names; "*": a recall of everything
  int64_t term_ms_ = 10'000;
  std::function<void()> during_recall_;  // called once
  LeaseTable table_{10'000, *this};

 private:
  uint64_t tell(uint64_t /*session*/, const LeaseItem& item, uint64_t /*sequence*/) override {
    told_.emplace_back(item.object.is_none() ? "*" : item.name);
    return told_.size();
  }
  int64_t believes_until(uint64_t /*session*/) override { return boottime_ms() + term_ms_; }
  bool await(uint64_t /*session*/, uint64_t /*recall*/, int64_t /*deadline*/) override {
    if (const auto act = std::exchange(during_recall_, nullptr)) act();
    return true;
  }
};

TEST_F(LeasesByName, OlderSession_IsNotSentTheName) {
  grant(dir_, false);
  during_recall_ = [this] { change(dir_, "b"); };
  change(dir_, "a");
  EXPECT_EQ(told_, Told{""});
  EXPECT_EQ(table_.size(), 0U);
}

TEST_F(LeasesByName, ChangeDuringAnotherNamesRecall_IsRecalledToo) {
  grant(dir_);
  during_recall_ = [this] { change(dir_, "b"); };
  change(dir_, "a");
  change(dir_, "c");
  EXPECT_EQ(told_, (Told{"a", "b"}));
}

TEST_F(LeasesByName, HoldAllNames_RecallsNamesEverywhere_ForOneTerm) {
  table_.hold_all_names(kHolder);
  change(dir_, "a");
  change(dir_, "");  // changes no name
  test::turn_clock_forward(wire::kGrantsMsMax + 1);
  change(dir_, "b");
  EXPECT_EQ(told_, Told{"a"});
}

TEST_F(LeasesByName, HoldNames_TableFull_StillRecalls) {
  while (table_.size() < kLeasesMax) grant(Id::random());
  table_.hold_names(kHolder, dir_);
  EXPECT_EQ(table_.size(), kLeasesMax);
  change(dir_, "a");
  EXPECT_EQ(told_, Told{"a"});
}

TEST_F(LeasesByName, GrantsHaveLapsed_OneRecallTakesThemAll) {
  const Id other = Id::random();
  grant(dir_);
  grant(other);
  term_ms_ = -1;
  change(dir_, "a");
  change(other, "b");
  EXPECT_EQ(told_, (Told{"a", "*"}));
}

}  // namespace
}  // namespace voldfs::server
