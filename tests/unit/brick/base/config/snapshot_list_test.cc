#include "brick/base/config/snapshot_list.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>

namespace voldfs {
namespace {

SnapshotList list_of_numbers(uint32_t next, const std::vector<uint32_t>& numbers, uint32_t broken_through = 0) {
  static const Id id = Id::random();
  SnapshotList list{next, broken_through};
  for (const uint32_t number : numbers)
    list.snapshots.push_back({number, id, "s" + std::to_string(number), int64_t{1} << 33, number % 2 == 0, 7});
  return list;
}

TEST(SnapshotList, Json_ComesBackTheSame) {
  for (const SnapshotList& list : {SnapshotList{}, list_of_numbers(9, {2, 5}, 2)})
    EXPECT_EQ(SnapshotList::parse(list.to_json()).value(), list);
}

TEST(SnapshotList, Json_CutOrInconsistent_IsRefused) {
  const std::string whole = list_of_numbers(9, {2, 5}).to_json();
  for (size_t size = 0; size < whole.size(); ++size) EXPECT_FALSE(SnapshotList::parse(whole.substr(0, size))) << size;
  SnapshotList misnamed = list_of_numbers(2, {1});
  misnamed.snapshots[0].name = "../x";
  for (const SnapshotList& list : {misnamed, list_of_numbers(5, {5}), list_of_numbers(5, {3, 2}),
                                   list_of_numbers(5, {2, 2}), list_of_numbers(5, {0})})
    EXPECT_FALSE(SnapshotList::parse(list.to_json())) << list.to_json();
  EXPECT_FALSE(SnapshotList::parse(R"({"format": 2, "next": 1, "broken_through": 0, "snapshots": []})"));
}

TEST(SnapshotList, Number_IsUndecidedListedOrDeleted) {
  const SnapshotList list = list_of_numbers(7, {2, 5}, 2);
  EXPECT_EQ(list.find(5), &list.snapshots[1]);
  EXPECT_EQ(list.find("s5"), &list.snapshots[1]);
  EXPECT_EQ(list.find(3), nullptr);
  EXPECT_TRUE(list.is_deleted(6));
  EXPECT_FALSE(list.is_deleted(5));
  EXPECT_FALSE(list.is_deleted(7));
  EXPECT_TRUE(list.is_broken(2));
  EXPECT_FALSE(list.is_broken(5));
}

TEST(SnapshotList, Merge_InAnyOrder_GivesTheSameAndRevivesNothing) {
  const std::array copies{SnapshotList{}, list_of_numbers(3, {1, 2}, 1), list_of_numbers(5, {1, 4}),
                          list_of_numbers(6, {1, 2, 4, 5}), list_of_numbers(8, {1, 2, 5, 6})};
  std::array<size_t, 5> order{0, 1, 2, 3, 4};
  do {
    SnapshotList merged;
    for (const size_t index : order) merged.merge(copies.at(index));
    merged.merge(copies.at(order[0]));
    ASSERT_EQ(merged, list_of_numbers(8, {1, 5, 6}, 1)) << merged.to_json();
  } while (std::next_permutation(order.begin(), order.end()));
}

TEST(SnapshotList, Name_ThatIsNoPlainFileName_IsRefused) {
  for (const char* name : {"", ".", "..", ".a", "-a", "a/b", "a b", "a\n", "\xc3\xa4"})
    EXPECT_FALSE(check_snapshot_name(name)) << name;
  EXPECT_FALSE(check_snapshot_name(std::string(256, 'a')));
  EXPECT_TRUE(check_snapshot_name(std::string(255, 'a')));
  EXPECT_TRUE(check_snapshot_name("auto_GMT-2027.01.04-00.00.00"));
}

}  // namespace
}  // namespace voldfs
