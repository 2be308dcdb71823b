#include "dht/node/node.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

namespace voldfs::dht {
namespace {

TEST(Node, InodeNumber_RootAndOthers_AreStableAndApart) {
  EXPECT_EQ(inode_number(kRootId), 1u);
  const Id id = *Id::parse("00112233445566778899aabbccddeeff");
  EXPECT_EQ(inode_number(id), 0x8888888888888888u);
  EXPECT_GT(inode_number(Id{}), 1u);
}

TEST(Node, UpdateRecord_Older_IsIgnored) {
  Node node(kRootId, wire::ObjectType::kDirectory);
  wire::DirRecord record{};
  record.id = kRootId, record.change = 5, record.home = 1;
  node.update_record(record);
  record.change = 4, record.home = 2;
  node.update_record(record);
  EXPECT_EQ(node.record().home, 1);
  record.home_generation = 1, record.change = 0;
  node.update_record(record);
  EXPECT_EQ(node.record().home, 2);
}

TEST(Node, Removed_LastOpenEnds_IsStillKnown) {
  Node node(Id::random(), wire::ObjectType::kFile);
  auto open = node.state().durability();
  node.set_removed({});
  node.end_open(std::move(open));
  EXPECT_TRUE(node.removed());
}

// Who asks while another one sets it may be answered last.
TEST(Node, NoCapability_SeenBeforeThisMountSetOne_IsNotBelieved) {
  Node node(Id::random(), wire::ObjectType::kFile);
  const auto told = [](uint64_t sequence) { return Grant{sequence, 1, 1, true}; };
  const auto open = node.state().durability();
  node.state().note_no_capability(told(7));
  EXPECT_EQ(node.state().no_capability().sequence, 7u);
  node.state().note_xattrs_changed(told(8), true);
  node.state().note_no_capability(told(7));
  EXPECT_EQ(node.state().no_capability().sequence, 0u);
  node.state().note_no_capability(told(9));
  EXPECT_EQ(node.state().no_capability().sequence, 9u);
}

TEST(NodeTable, Get_SameId_IsOneNodeWhileHeld) {
  NodeTable table;
  const Id id = Id::random();
  NodePtr node = table.get(id, wire::ObjectType::kFile);
  EXPECT_EQ(table.get(id, wire::ObjectType::kFile), node);
  EXPECT_EQ(table.find(id), node);
  node.reset();
  EXPECT_EQ(table.find(id), nullptr);
}

TEST(NodeTable, Forget_LastLookup_LetsTheNodeGo) {
  NodeTable table;
  const Id id = Id::random();
  Node* node = nullptr;
  {
    NodePtr held = table.get(id, wire::ObjectType::kFile);
    node = held.get();
    table.count(held, 2);
  }
  table.forget(node, 1);
  EXPECT_EQ(table.size(), 1u);
  table.forget(node, 1);
  EXPECT_EQ(table.size(), 0u);
}

TEST(NodeTable, OldestCounted_AreThoseBeyondTheNumber) {
  constexpr size_t kOld = 20'000, kYoung = 10'000;
  NodeTable table;
  std::vector<Id> young;
  for (size_t i = 0; i < kOld + kYoung; ++i) {
    const NodePtr node = table.get(Id::random(), wire::ObjectType::kFile);
    if (i >= kOld) node->set_location({1, {}}), young.push_back(node->id());
    EXPECT_TRUE(table.count(node, 1));
    EXPECT_FALSE(table.count(node, 1));
  }
  EXPECT_EQ(table.counted(), kOld + kYoung);
  const auto time_of = [](const Node& node) { return int64_t{node.location().brick}; };
  const auto forget = [&](std::vector<NodePtr> oldest) {
    for (const NodePtr& node : oldest) table.forget(node.get(), 2);
  };
  table.for_oldest_counted(kYoung + kOld / 2, time_of, forget);
  EXPECT_LE(table.counted(), kYoung + kOld / 2);
  EXPECT_GT(table.counted(), kYoung);
  for (const Id& id : young) EXPECT_NE(table.find(id), nullptr);
  table.for_oldest_counted(0, time_of, forget);
  EXPECT_EQ(table.counted(), 0u);
  EXPECT_EQ(table.size(), 0u);
}

TEST(NodeTable, ManyPassing_AreSweptOut) {
  NodeTable table;
  for (int i = 0; i < 100'000; ++i) table.get(Id::random(), wire::ObjectType::kFile);
  EXPECT_EQ(table.size(), 0u);
}

TEST(Node, LastOfAVeryDeepPath_EndsAllAboveIt) {
  NodePtr deepest = std::make_shared<Node>(kRootId, wire::ObjectType::kDirectory);
  const std::weak_ptr<Node> top = deepest;
  for (int depth = 0; depth < 300'000; ++depth) {
    NodePtr below = std::make_shared<Node>(Id{}, wire::ObjectType::kDirectory);
    below->set_name(std::move(deepest), "d");
    deepest = std::move(below);
  }
  deepest.reset();
  EXPECT_TRUE(top.expired());
}

}  // namespace
}  // namespace voldfs::dht
