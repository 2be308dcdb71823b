#include "brick/server/state/lease_table.h"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <future>
#include <optional>
#include <set>
#include <thread>

#include "brick/base/clock.h"
#include "brick/server/state/limits.h"
#include "tests/lib/turned_clock.h"

namespace voldfs::server {
namespace {

constexpr uint64_t kReader = 1, kOther = 2, kWriter = 9;
const Id kFile = Id::from_bytes("fffffffffffffff1");
const Id kDir = Id::from_bytes("ddddddddddddddd1");

// Notes who was told; everyone acknowledges at once.
class Teller : public LeaseTeller {
 public:
  uint64_t tell(uint64_t session, const LeaseItem& item, uint64_t sequence) override {
    told.push_back({session, item, sequence});
    if (on_tell) on_tell();
    return told.size();
  }
  int64_t believes_until(uint64_t session) override { return ended.contains(session) ? 0 : boottime_ms() + lease_ms; }
  bool await(uint64_t, uint64_t, int64_t deadline) override {
    last_deadline = deadline;
    if (on_await) on_await();
    while (!acknowledge && boottime_ms() < deadline) std::this_thread::yield();
    return acknowledge;
  }
  struct Told {
    uint64_t session;
    LeaseItem item;
    uint64_t sequence;
  };
  static constexpr uint32_t kLeaseMs = 10'000;
  std::vector<Told> told;
  std::set<uint64_t> ended;  // sessions
  std::function<void()> on_tell, on_await;
  std::atomic<int64_t> last_deadline = 0;
  bool acknowledge = true;
  int64_t lease_ms = kLeaseMs;
};

class LeaseTableTest : public testing::Test {
 protected:
  uint32_t grant(uint64_t session, const Id& id, uint8_t what = kLeaseAttr) {
    return table.grant(session, table.now(), std::array{LeaseItem{id, what}}, false);
  }
  void change(uint64_t session, const Id& id, uint8_t what = kLeaseAttr) {
    table.changed(session, std::array{LeaseItem{id, what}});
  }
  Teller teller;
  LeaseTable table{Teller::kLeaseMs, teller};
};

TEST_F(LeaseTableTest, Changed_HeldByOthers_TellsThemOnce) {
  EXPECT_EQ(grant(kReader, kFile), 10'000u);
  EXPECT_EQ(grant(kOther, kFile), 10'000u);
  change(kWriter, kFile);
  ASSERT_EQ(teller.told.size(), 2u);
  change(kWriter, kFile);
  EXPECT_EQ(teller.told.size(), 2u);
  EXPECT_EQ(table.size(), 0u);
}

TEST_F(LeaseTableTest, Full_GrantsNothingNew_AndStillRecalls) {
  EXPECT_NE(grant(kReader, kFile), 0u);
  while (table.size() < kLeasesMax) ASSERT_NE(grant(kReader, Id::random()), 0u);
  EXPECT_EQ(grant(kReader, kDir), 0u);
  EXPECT_EQ(grant(kOther, kFile), 0u);
  EXPECT_NE(grant(kReader, kFile), 0u);  // it has that already
  EXPECT_EQ(table.size(), kLeasesMax);
  change(kWriter, kFile);
  EXPECT_EQ(teller.told.size(), 1u);
  EXPECT_NE(grant(kOther, kDir), 0u);
}

TEST_F(LeaseTableTest, Changed_WhileAHolderHasNotAnsweredYet_WaitsForItsWordToo) {
  std::promise<void> answer;
  const std::shared_future<void> answered = answer.get_future().share();
  std::atomic<int> waiting = 0;
  teller.on_await = [&] {
    waiting++;
    answered.wait();
  };
  const auto wait_for = [](const auto& condition) {
    while (!condition()) std::this_thread::yield();
  };
  grant(kReader, kFile);
  std::thread first([&] { change(kWriter, kFile); });
  wait_for([&] { return waiting == 1; });
  change(kWriter, kDir);                  // another object
  change(kWriter, kFile, kLeaseEntries);  // what was not taken
  change(kReader, kFile);                 // its own kernel knows
  std::atomic<bool> returned = false;
  std::thread second([&] {
    change(kOther, kFile);
    returned = true;
  });
  wait_for([&] { return waiting == 2 || returned; });
  EXPECT_FALSE(returned);
  answer.set_value();
  first.join();
  second.join();
  EXPECT_EQ(teller.told.size(), 1u);
  change(kOther, kFile);
  EXPECT_EQ(waiting, 2);
}

TEST_F(LeaseTableTest, Move_WhoReadsMeanwhile_IsAnsweredWhenHeHasGivenBackWhatHeKnew) {
  grant(kReader, kDir, kLeaseEntries);
  std::atomic<bool> acknowledged = false;
  teller.on_await = [&] {
    while (!acknowledged) std::this_thread::yield();
  };
  std::optional<LeaseTable::Move> move(std::in_place, table, kWriter, std::vector{kDir});
  EXPECT_TRUE(teller.told.empty()) << "he would ask again before the names have moved";
  EXPECT_EQ(grant(kOther, kDir, kLeaseEntries), 0u);
  std::atomic<bool> answered = false;
  std::thread reader([&] {
    table.await_moved(kReader, std::array{LeaseItem{kDir, kLeaseEntries}});
    EXPECT_TRUE(acknowledged);
    answered = true;
  });
  table.await_moved(kOther, std::array{LeaseItem{kDir, kLeaseEntries}});  // who has known nothing
  std::thread writer([&] { table.changed(kWriter, std::array{LeaseItem{kDir, kLeaseEntries}}, &*move); });
  EXPECT_FALSE(answered);
  acknowledged = true;
  writer.join();
  reader.join();
  move.reset();
  EXPECT_EQ(teller.told.size(), 1u);
  EXPECT_EQ(grant(kOther, kDir, kLeaseEntries), 10'000u);
}

TEST_F(LeaseTableTest, Grant_WhileItIsBeingRecalledFromTheSession_IsRefused) {
  grant(kReader, kFile);
  teller.on_await = [&] {
    EXPECT_EQ(grant(kReader, kFile), 0u);
    EXPECT_EQ(grant(kReader, kFile, kLeaseEntries), 10'000u);  // what was not taken
    EXPECT_EQ(grant(kOther, kFile), 10'000u);
  };
  change(kWriter, kFile);
  EXPECT_EQ(teller.told.size(), 1u);
  EXPECT_EQ(grant(kReader, kFile), 10'000u);
}

TEST_F(LeaseTableTest, Unpinned_WhatWasReadBefore_IsRefused_AndNobodyIsTold) {
  EXPECT_EQ(grant(kReader, kFile), 10'000u);
  const uint64_t since = table.now();
  table.unpinned(kFile);
  EXPECT_TRUE(teller.told.empty());
  EXPECT_EQ(table.grant(kOther, since, std::array{LeaseItem{kFile, kLeaseAttr}}, false), 0u);
  EXPECT_EQ(grant(kOther, kFile), 10'000u);
}

TEST_F(LeaseTableTest, Changed_HeldByTheChanger_TellsNobody) {
  grant(kWriter, kFile);
  change(kWriter, kFile);
  EXPECT_TRUE(teller.told.empty());
  EXPECT_EQ(table.size(), 1u);
}

TEST_F(LeaseTableTest, Changed_OtherKindHeld_KeepsIt) {
  grant(kReader, kDir, kLeaseAttr | kLeaseEntries);
  change(kWriter, kDir, kLeaseAttr);
  ASSERT_EQ(teller.told.size(), 1u);
  EXPECT_EQ(teller.told[0].item.what, kLeaseAttr);
  change(kWriter, kDir, kLeaseEntries);
  ASSERT_EQ(teller.told.size(), 2u);
  EXPECT_EQ(teller.told[1].item.what, kLeaseEntries);
}

TEST_F(LeaseTableTest, Grant_ChangedSinceReading_IsRefused) {
  const uint64_t since = table.now();
  change(kWriter, kFile);
  EXPECT_EQ(table.grant(kReader, since, std::array{LeaseItem{kFile, kLeaseAttr}}, true), 0u);
  EXPECT_EQ(grant(kReader, kFile), 10'000u);
}

TEST_F(LeaseTableTest, Grant_ChangedByItselfSinceReading_IsGiven) {
  const uint64_t since = table.now();
  change(kReader, kFile);
  EXPECT_EQ(table.grant(kReader, since, std::array{LeaseItem{kFile, kLeaseAttr}}, true), 10'000u);
  EXPECT_EQ(table.grant(kReader, since, std::array{LeaseItem{kFile, kLeaseEntries}}, false), 10'000u);
  EXPECT_EQ(table.grant(kReader, since, std::array{LeaseItem{kFile, kLeaseAttr}}, false), 0u);
}

TEST_F(LeaseTableTest, Grant_ChangedByBothSinceReading_IsRefused) {
  const uint64_t since = table.now();
  change(kWriter, kFile);
  change(kReader, kFile);
  EXPECT_EQ(table.grant(kReader, since, std::array{LeaseItem{kFile, kLeaseAttr}}, true), 0u);
}

TEST_F(LeaseTableTest, Changed_RecallNumber_IsAboveTheGrants) {
  const uint64_t since = table.now();
  table.grant(kReader, since, std::array{LeaseItem{kFile, kLeaseAttr}}, false);
  change(kWriter, kFile);
  ASSERT_EQ(teller.told.size(), 1u);
  EXPECT_GT(teller.told[0].sequence, since);
  EXPECT_GE(table.now(), teller.told[0].sequence);
}

TEST_F(LeaseTableTest, Changed_NobodyAnswers_WaitsNoLongerThanTheLease) {
  teller.acknowledge = false, teller.lease_ms = 50;
  grant(kReader, kFile);
  change(kWriter, kFile);
  EXPECT_LE(teller.last_deadline, boottime_ms());
  EXPECT_EQ(table.counters().expiries, 1u);
}

TEST_F(LeaseTableTest, Forget_Session_IsNotTold) {
  grant(kReader, kFile);
  grant(kOther, kFile);
  table.forget(kReader);
  change(kWriter, kFile);
  ASSERT_EQ(teller.told.size(), 1u);
  EXPECT_EQ(teller.told[0].session, kOther);
}

// It may be prolonged: the brick was stopped itself, and has not heard what the client has said meanwhile.
TEST_F(LeaseTableTest, Changed_LeaseIsOver_SessionIsToldAndNotWaitedFor) {
  grant(kReader, kFile);
  teller.lease_ms = -1;
  change(kWriter, kFile);
  EXPECT_EQ(teller.told.size(), 1u);
  EXPECT_EQ(teller.last_deadline, 0);
}

TEST_F(LeaseTableTest, Changed_HeldByAnEndedSession_WaitsForNobody) {
  grant(kReader, kFile);
  teller.ended.insert(kReader);
  change(kWriter, kFile);
  EXPECT_TRUE(teller.told.empty());
  EXPECT_EQ(teller.last_deadline, 0);
  EXPECT_EQ(table.counters().expiries, 0u);
}

TEST_F(LeaseTableTest, Sweep_EndedSessions_FreesTheirs) {
  for (int i = 0; i < 100; ++i) grant(i % 2 ? kReader : kOther, Id::random());
  for (int i = 0; i < 64; ++i) table.sweep();
  EXPECT_EQ(table.size(), 100u);
  teller.ended.insert(kReader);
  for (int i = 0; i < 64; ++i) table.sweep();
  EXPECT_EQ(table.size(), 50u);
}

TEST_F(LeaseTableTest, Sweep_MostAreOut_WhoHasMostIsAskedForTheOlderHalf) {
  const Id old = Id::random(), young = Id::random();
  grant(kOther, kFile);
  grant(kReader, old);
  for (size_t i = 0; table.size() < kLeasesCrowded - 1; ++i) {
    grant(kReader, Id::random());
    if (i % 10'000 == 0) table.sweep();
  }
  for (int i = 0; i < 2; ++i) {
    test::turn_clock_forward(Teller::kLeaseMs);
    table.sweep();
  }
  EXPECT_TRUE(teller.told.empty());
  grant(kReader, young);
  teller.acknowledge = false;
  table.sweep();
  ASSERT_EQ(teller.told.size(), 1u);
  EXPECT_EQ(teller.told[0].session, kReader);
  EXPECT_TRUE(teller.told[0].item.object.is_none());
  table.sweep();
  EXPECT_EQ(table.size(), kLeasesCrowded);  // until it has answered
  teller.acknowledge = true;
  table.sweep();
  EXPECT_LT(table.size(), kLeasesCrowded * 6 / 10);
  EXPECT_GT(table.size(), kLeasesCrowded * 4 / 10);
  change(kWriter, old);
  EXPECT_EQ(teller.told.size(), 1u);
  change(kWriter, young);
  change(kWriter, kFile);
  EXPECT_EQ(teller.told.size(), 3u);
}

TEST_F(LeaseTableTest, Sweep_WhoHasMostHasJustLooked_NobodyElseIsAsked) {
  for (int i = 0; i < 100; ++i) grant(kOther, Id::random());
  for (int i = 0; i < 2; ++i) {
    test::turn_clock_forward(Teller::kLeaseMs);
    table.sweep();
  }
  while (table.size() < kLeasesCrowded) grant(kReader, Id::random());
  table.sweep();
  EXPECT_TRUE(teller.told.empty());
}

// The protocol's promise: whoever was granted what was read before a change has been told of the change.
TEST_F(LeaseTableTest, GrantAndChange_Racing_NoReaderKeepsTheOldState) {
  std::atomic<uint64_t> state{0};
  struct Kept {
    uint64_t state;
    bool granted;
  };
  for (int round = 0; round < 2000; ++round) {
    const Id id = Id::random();
    Kept kept{};
    const size_t told_before = teller.told.size();
    std::thread reader([&] {
      const uint64_t since = table.now();
      kept.state = state.load();
      kept.granted = table.grant(kReader, since, std::array{LeaseItem{id, kLeaseAttr}}, false) != 0;
    });
    state.fetch_add(1);
    change(kWriter, id);
    reader.join();
    const bool told = teller.told.size() > told_before;
    const bool holds_the_old = kept.granted && kept.state != state.load();
    EXPECT_TRUE(told || !holds_the_old) << "round " << round;
  }
}

}  // namespace
}  // namespace voldfs::server
