#include <gtest/gtest.h>

#include <random>
#include <thread>

#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/patch.h"
#include "brick/replica/heal/work_list.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/net/link_pair.h"

namespace voldfs::replica {
namespace {

TEST(WorkList, MoreThanItHolds_IsWidenedAndNotLost) {
  WorkList list(100);
  const auto key = [](uint64_t i) { return InodeKey{1, 1 + i * 7919 % 100'003}; };
  for (uint64_t i = 0; i < 10'000; ++i) list.add({Region::Kind::kData, key(i), {}, {}, 0, 10});
  EXPECT_LE(list.size(), 200U);
  RangeSet<InodeKey> listed;
  for (const Region& region : list.take_regions(1000)) {
    ASSERT_TRUE(region.kind == Region::Kind::kData || region.kind == Region::Kind::kWhole);
    listed.add(region.inode, std::max(region.limit, key_after(region.inode)));
  }
  for (uint64_t i = 0; i < 10'000; ++i) ASSERT_TRUE(listed.contains(key(i)));
  EXPECT_EQ(list.size(), 0U);
}

TEST(PatchBatch, StepThatDoesNotFitItsInode_IsRejected) {
  using enum PatchStep::Kind;
  const auto decodes = [](mode_t type, const PatchStep& step, size_t cut = 0) {
    std::vector<std::byte> state;
    encode_state({{.mode = type, .size = 10}, 0, {}, {}}, state);
    VarintWriter writer;
    if (type != 0) PatchStep{.kind = kInode, .data = state, .inode = {store::kDotKey}}.encode(writer);
    step.encode(writer);
    return PatchBatch::decode(writer.bytes().first(writer.size() - cut)).has_value();
  };
  EXPECT_TRUE(decodes(S_IFREG, {kHole, 0, 10}));
  EXPECT_FALSE(decodes(S_IFREG, {kHole, 0, 10}, 1));
  EXPECT_FALSE(decodes(S_IFREG, {kHole, 0, 11}));
  EXPECT_FALSE(decodes(S_IFDIR, {kHole, 0, 10}));
  EXPECT_FALSE(decodes(0, {kHole, 0, 10}));
  EXPECT_FALSE(decodes(S_IFDIR, {.kind = kListingEnd, .part = {0, 0}}));
  EXPECT_TRUE(decodes(S_IFDIR, {.kind = kEntry, .name = "tmp"}));
  for (const char* name : {"", "..", "tmp/x", "brick.json"})
    EXPECT_FALSE(decodes(S_IFDIR, {.kind = kEntry, .name = name}));
}

TEST(HealMessages, RandomDamage_IsRejectedOrWithinBounds) {
  using enum PatchStep::Kind;
  std::vector<std::byte> state;
  encode_state({{.mode = S_IFREG, .size = 1000}, 0, {}, {{"user.a", "b"}}}, state);
  VarintWriter patches;
  PatchStep{.kind = kInode, .data = state, .inode = {{1, 1}}}.encode(patches);
  for (const auto kind : {kData, kHole, kCompare, kGone}) PatchStep{kind, 200, 900, state}.encode(patches);
  const VarintWriter report =
      HealReport{{{Region::Kind::kData, {1, 1}, {}, {}, 5, UINT64_MAX}}, true, {{1, 2}}, {{7}}}.encode();

  std::mt19937_64 random(test::begin_with_seed());
  const auto damaged = [&](const VarintWriter& message) {
    std::vector<std::byte> bytes(message.bytes().begin(), message.bytes().end());
    for (int i = 0; i < 2; ++i) bytes[random() % bytes.size()] = static_cast<std::byte>(random());
    return bytes;
  };
  for (int i = 0; i < 3000; ++i) {
    const std::vector<std::byte> bytes = damaged(patches);
    for (const Patch& patch : PatchBatch::decode(bytes).value_or(PatchBatch()).patches) {
      for (const PatchStep& step : patch.steps)
        ASSERT_TRUE(step.begin <= step.end && step.end <= patch.state.stat.size);
    }
    for (const Region& region : HealReport::decode(damaged(report)).value_or(HealReport()).regions) {
      ASSERT_LE(region.begin, region.end);
    }
  }
}

TEST(HealChannel, BusyOwner_KeepsTheLinkAlive) {
  const LinkPair links = make_link_pair().value();
  const HealChannel busy(*links.first, 10);
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(links.second->receive(30'000).value().type, static_cast<uint16_t>(HealMessage::kAlive));
  }
}

TEST(HealChannel, MessageLargerThanTheLinkTakes_ArrivesWhole) {
  const LinkPair links = make_link_pair().value();
  std::string sent(2 * kMessageMax + 1, 'a');
  sent[kMessageMax] = 'b';
  const std::jthread sender(
      [&] { EXPECT_TRUE(HealChannel(*links.first, 10).send(HealMessage::kReply, std::as_bytes(std::span(sent)))); });
  HealChannel receiver(*links.second, 30'000);
  const auto received = receiver.receive_reply().value();
  EXPECT_TRUE(std::string_view(reinterpret_cast<const char*>(received.data()), received.size()) == sent);
}

}  // namespace
}  // namespace voldfs::replica
