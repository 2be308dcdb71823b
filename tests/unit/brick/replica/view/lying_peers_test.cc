#include <gtest/gtest.h>

#include <random>

#include "brick/replica/view/view_codec.h"
#include "brick/replica/view/view_machine.h"
#include "tests/lib/seed.h"

// Whatever decodes may come from a peer or from the view file. None of it may reach a CHECK.
namespace voldfs::replica::views {
namespace {

class LyingPeers : public testing::Test {
 protected:
  uint64_t pick(uint64_t count) { return random_() % count; }
  static Id voter(uint64_t number) { return {{static_cast<uint8_t>(number + 1)}}; }
  std::vector<Id> some_voters() {
    std::vector<Id> voters;
    for (uint64_t number = 0; number < 4; ++number)
      if (pick(3) != 0) voters.push_back(voter(number));
    return voters;
  }
  uint64_t near(uint64_t number) { return pick(200) == 0 ? random_() >> pick(30) : number + pick(3) - 1; }

  // Mostly what an honest peer would repeat, so that elections are won.
  VoteRecord distorted(VoteRecord record, const Id& owner) {
    if (pick(6) == 0) record.promised = near(record.promised);
    if (pick(6) == 0) record.promised_to = owner;
    if (pick(6) != 0) return record;
    View view = record.view.value_or(View{});
    view.term = std::min(record.promised, near(record.promised));
    view.number = near(view.number);
    view.primary = record.promised_to;
    for (auto* list : {&view.in_sync, &view.voters, &view.old_voters})
      if (pick(3) == 0) *list = some_voters();
    record.view = pick(10) == 0 ? std::nullopt : std::optional(view);
    return record;
  }

  void hear(ViewMachine& machine) {
    const Id from = voter(pick(4));
    const Report report{.stored = distorted(machine.acceptor().stored(), from),
                        .claim = static_cast<Claim>(pick(3)),
                        .wants_lease = pick(2) == 0,
                        .bound_to = pick(8) == 0 ? voter(pick(4)) : Id{},
                        .condition = static_cast<Condition>(pick(4)),
                        .successor = voter(pick(4))};
    const auto heard = decode_heartbeat(encode_heartbeat({report, {}, now_ms_, static_cast<int64_t>(near(now_ms_))}));
    if (heard && pick(3) == 0) machine.on_request(from, *heard, now_ms_);
    else if (heard) machine.on_reply(from, *heard, now_ms_);
  }

  void act(ViewMachine& machine) {
    const VoteRecord record = machine.acceptor().record();
    if (pick(2) == 0) machine.on_stored(std::exchange(in_writing_, record), now_ms_);
    if (pick(100) == 0) machine.on_store_failed();
    if (pick(100) == 0) machine.resign(voter(pick(4)), now_ms_);
    if (pick(300) == 0) promotions_ += machine.force_promote(now_ms_) ? 1 : 0;
    if (pick(300) == 0) machine.on_watermark({record.promised + pick(2), record.stamp()}, {}, now_ms_);
    if (pick(5) != 0 || !record.view) return;
    View next = *record.view;
    next.voters = some_voters();
    next.in_sync = some_voters();
    proposals_ += machine.propose(next) ? 1 : 0;
  }

  std::mt19937_64 random_{test::begin_with_seed()};
  int64_t now_ms_ = 1;
  VoteRecord in_writing_;
  int promotions_ = 0, proposals_ = 0;
};

TEST_F(LyingPeers, AnyMessagesAndViewFile_BreakNoInvariant) {
  for (int run = 0; run < 500; ++run) {
    const auto stored = decode_record(encode_record(distorted(founding_record(voter(0), {}, 5, {}), voter(1))));
    if (!stored) continue;
    ViewMachine machine(voter(0), {250}, in_writing_ = *stored, voter(9), now_ms_);
    for (int step = 0; step < 200; ++step, now_ms_ += static_cast<int64_t>(pick(40))) {
      const uint64_t promised = machine.heartbeat(now_ms_).report.stored.promised;
      hear(machine);
      act(machine);
      machine.advance({static_cast<Condition>(pick(30) == 0 ? pick(4) : 3), {}}, now_ms_);
      ASSERT_GE(machine.heartbeat(now_ms_).report.stored.promised, promised);
    }
  }
  EXPECT_GT(promotions_, 50);
  EXPECT_GT(proposals_, 100);
}

}  // namespace
}  // namespace voldfs::replica::views
