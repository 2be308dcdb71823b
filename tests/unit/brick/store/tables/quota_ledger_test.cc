#include "brick/store/tables/quota_ledger.h"

#include <gtest/gtest.h>

#include <cerrno>

#include "brick/store/tables/quota_exemption.h"

namespace voldfs::store {
namespace {

// The usage on a second brick. A change to `actual_blocks` becomes visible with the next poll.
struct FakeQuotaPeers : wire::QuotaPeers {
  Figure figure(uint32_t) const override { return polled; }
  std::vector<wire::QuotaRow> last_rows(uint16_t) const override { return {}; }
  void refresh() override { polled = {{.blocks = actual_blocks}, polled.round + 1, 2}; }
  Result<wire::Reply> ask(uint16_t, const wire::QuotaBody&, std::span<const std::byte>) override {
    return fail(ENOTCONN);
  }

  uint64_t actual_blocks = 0;
  Figure polled;
};

// The ledger's parts share their state, so they are tested through a ledger. The outer quota has a limit of 1,000
// blocks. The inner quota is nested in it, and has no limit.
class QuotaLedgerTest : public testing::Test {
 protected:
  static constexpr uint32_t kOuter = 1, kInner = 2;

  QuotaLedgerTest() {
    table_.enabled = table_.nests = true;
    table_.limits = {{kOuter, Id::random(), {.hard = 1000 * wire::kQuotaBlock}}, {kInner, Id::random()}};
    ledger_.set_table(table_, 1, true);
    ledger_.tree().nest(kInner, kOuter);
    while (const auto scan = ledger_.scans().take()) ledger_.scans().end(*scan);
  }

  void resize(uint64_t inode, uint64_t from_blocks, uint64_t to_blocks) {
    QuotaReservation none;
    ledger_.record(inode, {kInner, {.blocks = from_blocks}}, {kInner, {.blocks = to_blocks}}, none);
  }
  bool fits(uint64_t blocks) {
    QuotaReservation reservation;
    return ledger_.enforcer().reserve({kInner, {.blocks = blocks}}, reservation).has_value();
  }
  uint64_t used_blocks() const { return ledger_.enforcer().space(kInner).blocks_used; }

  QuotaTable table_;
  QuotaLedger ledger_;
};

TEST_F(QuotaLedgerTest, Tree_ResolvesDirectoriesAndLabels) {
  const QuotaTree& tree = ledger_.tree();
  EXPECT_EQ(tree.number_of(table_.limits[1].directory), kInner);
  EXPECT_EQ(tree.number_of(Id::random()), kWholeVolume);
  EXPECT_EQ(tree.quotas_of(kInner), (std::vector<uint32_t>{kInner, kOuter, kWholeVolume}));
  EXPECT_FALSE(tree.is_within(kOuter, kInner));
  EXPECT_EQ(tree.meaning_of(99), kWholeVolume);
  EXPECT_EQ(tree.meaning_of(kUncounted), kUncounted);
}

TEST_F(QuotaLedgerTest, Enforcer_OpenReservation_CountsUntilItIsReleased) {
  {
    QuotaReservation reservation;
    ASSERT_TRUE(ledger_.enforcer().reserve({kInner, {.blocks = 600}}, reservation));
    EXPECT_TRUE(fits(400));
    EXPECT_FALSE(fits(401));
  }
  EXPECT_TRUE(fits(1000));
}

TEST_F(QuotaLedgerTest, Enforcer_RecordedChange_ReplacesItsReservation) {
  QuotaReservation reservation;
  ASSERT_TRUE(ledger_.enforcer().reserve({kInner, {.blocks = 600}}, reservation));
  ledger_.record(7, {}, {kInner, {.blocks = 100}}, reservation);
  EXPECT_TRUE(fits(900));
  EXPECT_FALSE(fits(901));
}

TEST_F(QuotaLedgerTest, Enforcer_ExceededLimit_RefusesEverythingWithoutAnExemption) {
  resize(7, 0, 1001);
  EXPECT_FALSE(fits(0));
  const QuotaExemption exemption(true);
  EXPECT_TRUE(fits(1));
}

TEST_F(QuotaLedgerTest, Enforcer_BeyondItsShare_PollsTheOtherBricks) {
  const auto peers = std::make_shared<FakeQuotaPeers>();
  ledger_.set_peers(peers);
  peers->refresh();
  peers->actual_blocks = 1000;
  EXPECT_TRUE(fits(31));  // The share of each of two bricks is 1000 / 32 blocks.
  EXPECT_EQ(peers->polled.round, 1U);
  EXPECT_FALSE(fits(1));
  EXPECT_EQ(peers->polled.round, 2U);
}

TEST_F(QuotaLedgerTest, Scans_OfOneDirectory_AreMerged) {
  QuotaScans& scans = ledger_.scans();
  const Id directory = Id::random();
  scans.queue({directory, kOuter, kWholeVolume});
  scans.queue({directory, kInner, kOuter});
  EXPECT_FALSE(scans.is_labeling(kOuter));
  const QuotaScan scan = scans.take().value_or(QuotaScan());
  EXPECT_EQ(scan.number, kInner);
  EXPECT_EQ(scan.former, kWholeVolume);
  EXPECT_FALSE(scans.take());
  EXPECT_TRUE(scans.is_last(scan));
  EXPECT_FALSE(ledger_.is_exact());
  scans.end(scan);
  EXPECT_TRUE(ledger_.is_exact());
}

TEST_F(QuotaLedgerTest, Scans_RemovedNestedQuota_IsRelabeledForTheEnclosingOne) {
  const Id directory = table_.limits.back().directory;
  table_.limits.pop_back();
  ledger_.set_table(table_, 2, true);
  const QuotaScan scan = ledger_.scans().take().value_or(QuotaScan());
  EXPECT_EQ(scan.directory, directory);
  EXPECT_EQ(scan.number, kOuter);
  EXPECT_TRUE(scan.is_first);
}

TEST_F(QuotaLedgerTest, Recount_CountsEachInodeOnceAndThenReplacesTheFigures) {
  resize(7, 0, 10);
  resize(8, 0, 500);  // The recount does not find this inode.
  ledger_.recount().begin();
  resize(7, 10, 20);
  resize(7, 20, 20);
  EXPECT_EQ(used_blocks(), 520U);
  EXPECT_EQ(ledger_.recount().end(), 0U);
  EXPECT_EQ(used_blocks(), 20U);
  EXPECT_TRUE(ledger_.is_exact());
}

TEST_F(QuotaLedgerTest, Recount_WithAFailure_IsDueAgain) {
  ledger_.recount().begin();
  ledger_.recount().note_failure(Error(EIO), "file");
  EXPECT_EQ(ledger_.recount().end(), 1U);
  EXPECT_TRUE(ledger_.recount().is_due());
}

TEST_F(QuotaLedgerTest, Report_AfterAnEarlierOne_HasOnlyChangedQuotas) {
  std::vector<wire::QuotaRow> rows;
  const wire::QuotaReport first = ledger_.report({}, 0, rows);
  EXPECT_TRUE(rows.empty());
  QuotaReservation none;
  ledger_.record(7, {}, {kOuter, {.blocks = 3}}, none);
  ledger_.report(first.stream, first.sequence, rows);
  ASSERT_EQ(rows.size(), 2U);
  EXPECT_EQ(rows[1].number, kOuter);
  EXPECT_EQ(rows[1].usage.blocks, 3U);
}

TEST_F(QuotaLedgerTest, Restore_OfExactFigures_NeedsNoScanAndNoRecount) {
  resize(7, 0, 10);
  QuotaNesting::Outers outers;
  const auto rows = ledger_.rows(&outers);
  QuotaLedger restarted;
  restarted.set_table(table_, 1, true);
  restarted.restore(rows, outers, true);
  EXPECT_TRUE(restarted.is_exact());
  EXPECT_EQ(restarted.enforcer().space(kInner).blocks_used, 10U);
}

}  // namespace
}  // namespace voldfs::store
