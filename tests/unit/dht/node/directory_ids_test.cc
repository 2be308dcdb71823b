#include "dht/node/directory_ids.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <set>

namespace voldfs::dht {
namespace {

TEST(DirectoryIds, Many_FillAllBucketsAlike_AndDiffer) {
  DirectoryIds ids;
  std::array<uint32_t, 256> buckets{};
  std::set<Id> all;
  for (size_t i = 0; i < buckets.size() * DirectoryIds::kRun; ++i) ++buckets[all.insert(ids.next()).first->bytes[0]];
  EXPECT_THAT(buckets, testing::Each(DirectoryIds::kRun));
  EXPECT_EQ(all.size(), buckets.size() * DirectoryIds::kRun);
}

TEST(DirectoryIds, OfManyMounts_BeginInManyBuckets) {
  std::set<uint8_t> buckets;
  for (int mount = 0; mount < 1000; ++mount) buckets.insert(DirectoryIds().next().bytes[0]);
  EXPECT_GT(buckets.size(), 128u);
}

}  // namespace
}  // namespace voldfs::dht
