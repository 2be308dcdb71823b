#include "dht/lease/grants.h"

#include <gtest/gtest.h>

#include <array>
#include <thread>

namespace voldfs::dht {
namespace {

wire::Reply reply(const Grants::Asking& asking, uint64_t sequence, uint32_t grant_ms) {
  wire::Reply reply;
  reply.header.object_sequence = sequence;
  reply.header.grant_ms = grant_ms;
  asking.note(reply);
  return reply;
}

Grant grant(const Grants& grants, uint16_t brick, uint64_t sequence, uint32_t grant_ms = 20'000) {
  return grant_of(reply(grants.ask(brick), sequence, grant_ms));
}

// Of a mount that has two bricks.
class GrantsTest : public testing::Test {
 protected:
  GrantsTest() {
    for (const uint16_t brick : {1, 2}) grants.lease_renewed(brick, boottime_ms() + 20'000);
  }
  Grants grants;
};

double seconds(const Grants& grants, const Grant& given) {
  return Grants::Delivery(grants).seconds(kRootId, std::array{given});
}

TEST_F(GrantsTest, Delivery_Untouched_LastsWhatIsLeft) {
  const Grant given = grant(grants, 1, 5);
  EXPECT_GT(seconds(grants, given), 15);
  EXPECT_LE(seconds(grants, given), 20);
}

TEST_F(GrantsTest, Delivery_NoGrant_IsZero) {
  EXPECT_EQ(seconds(grants, grant(grants, 1, 5, 0)), 0);
  EXPECT_EQ(Grants::Delivery(grants).seconds(kRootId, {}), 0);
}

TEST_F(GrantsTest, Delivery_LeaseRenewed_LastsLonger_AndNoLongerThanIt) {
  const Grant given = grant(grants, 1, 5);
  grants.lease_renewed(1, boottime_ms() + 90'000);
  EXPECT_GT(seconds(grants, given), 60);
  grants.lease_renewed(1, boottime_ms());
  EXPECT_EQ(seconds(grants, given), 0);
}

TEST_F(GrantsTest, Delivery_AllThatIsOlderRecalled_IsZero) {
  const Grant older = grant(grants, 1, 5), other = grant(grants, 2, 5);
  grants.recalled(1, {}, 6);
  EXPECT_EQ(seconds(grants, older), 0);
  EXPECT_GT(seconds(grants, other), 0);
  EXPECT_GT(seconds(grants, grant(grants, 1, 6)), 0);
}

TEST_F(GrantsTest, Delivery_OlderThanRecall_IsZero) {
  const Grant before = grant(grants, 1, 5);
  grants.recalled(1, kRootId, 6);
  const Grant after = grant(grants, 1, 6);
  EXPECT_EQ(seconds(grants, before), 0);
  EXPECT_GT(seconds(grants, after), 0);
}

TEST_F(GrantsTest, Delivery_ThousandsOfOthersRecalled_HardlyAnyIsLost) {
  const Grant given = grant(grants, 1, 5);
  for (int i = 0; i < 4'000; i++) grants.recalled(1, Id::random(), 6);
  int lost = 0;
  for (int i = 0; i < 1'000; i++) lost += Grants::Delivery(grants).seconds(Id::random(), std::array{given}) == 0;
  EXPECT_LT(lost, 100);
}

TEST_F(GrantsTest, Delivery_RecallOfAnotherBrick_DoesNotCount) {
  const Grant given = grant(grants, 1, 5);
  grants.recalled(2, kRootId, 60);
  EXPECT_GT(seconds(grants, given), 0);
}

TEST_F(GrantsTest, Delivery_AskedBeforeBrickForgot_IsZero) {
  const Grants::Asking asking = grants.ask(1);
  grants.dropped(1);
  EXPECT_EQ(seconds(grants, grant_of(reply(asking, 5, 20'000))), 0);
  EXPECT_GT(seconds(grants, grant(grants, 1, 1)), 0);
}

TEST_F(GrantsTest, Delivery_OneOfSeveralGone_IsZero) {
  const std::array both{grant(grants, 1, 5), grant(grants, 2, 9)};
  EXPECT_GT(Grants::Delivery(grants).seconds(kRootId, both), 0);
  grants.recalled(2, kRootId, 10);
  EXPECT_EQ(Grants::Delivery(grants).seconds(kRootId, both), 0);
}

TEST_F(GrantsTest, Recalled_WhileDelivering_WaitsForTheDelivery) {
  std::atomic<bool> recalled{false};
  std::thread recaller;
  {
    Grants::Delivery delivery(grants);
    recaller = std::thread([&] {
      grants.recalled(1, kRootId, 1);
      recalled = true;
    });
    for (int i = 0; i < 1000; ++i) std::this_thread::yield();
    EXPECT_FALSE(recalled);
  }
  recaller.join();
  EXPECT_TRUE(recalled);
}

}  // namespace
}  // namespace voldfs::dht
