#include "fuse/ops/ino32.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "fuse/open/short_offsets.h"

namespace voldfs::fuse {
namespace {

// About ten pairs of so many files have the same 32-bit hash.
constexpr uint64_t kIno32TestFiles = 300'000;

std::vector<uint32_t> ino32_numbers(Ino32Table& table) {
  std::vector<uint32_t> numbers;
  for (uint64_t inode = 1; inode <= kIno32TestFiles; ++inode) numbers.push_back(table.number_of(inode));
  return numbers;
}

bool has_equal_numbers(std::vector<uint32_t> numbers) {
  std::ranges::sort(numbers);
  return std::ranges::adjacent_find(numbers) != numbers.end();
}

TEST(Ino32Table, HashesCollide_NumbersDifferAndStay) {
  Ino32Table table, hash_only(0);
  const auto numbers = ino32_numbers(table), hashes = ino32_numbers(hash_only);
  ASSERT_TRUE(has_equal_numbers(hashes));
  EXPECT_FALSE(has_equal_numbers(numbers));
  EXPECT_TRUE(ino32_numbers(table) == numbers);
  EXPECT_EQ(numbers[0], 1u);
  size_t moved = 0;
  for (size_t i = 0; i < numbers.size(); ++i) moved += numbers[i] != hashes[i];
  EXPECT_LT(moved, 50u) << "other mounts agree on all other numbers";
}

TEST(Ino32Table, Full_NumbersStay) {
  Ino32Table table(kIno32TestFiles / 2);
  const auto numbers = ino32_numbers(table);
  EXPECT_TRUE(ino32_numbers(table) == numbers);
  EXPECT_FALSE(has_equal_numbers({numbers.begin(), numbers.begin() + kIno32TestFiles / 2}));
}

TEST(ShortOffsets, DirectoryChanges_EachCookieKeepsItsOffset) {
  ShortOffsets offsets;
  EXPECT_EQ(offsets.offset_of(100, 0), 1u);
  EXPECT_EQ(offsets.offset_of(300, 1), 2u);
  EXPECT_EQ(offsets.offset_of(400, 2), 3u);
  offsets.rewind();
  EXPECT_EQ(offsets.offset_of(100, 0), 1u);
  EXPECT_EQ(offsets.offset_of(200, 1), 4u);  // a new name, and 300 is gone
  EXPECT_EQ(offsets.offset_of(400, 4), 3u);
  EXPECT_EQ(offsets.cookie_at(0), 0u);
  EXPECT_EQ(offsets.cookie_at(2), 300u);
  EXPECT_EQ(offsets.cookie_at(4), 200u);
  EXPECT_FALSE(offsets.cookie_at(5));
}

TEST(ShortOffsets, ManyAndRewound_AreForgotten) {
  ShortOffsets offsets;
  for (uint64_t at = 0; at <= kShortOffsetsKept; ++at) offsets.offset_of(at + 7, at);
  offsets.rewind();
  EXPECT_EQ(offsets.last(), 0u);
}

}  // namespace
}  // namespace voldfs::fuse
