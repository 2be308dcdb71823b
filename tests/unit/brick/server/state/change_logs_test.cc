#include "brick/server/state/change_logs.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>

#include "brick/base/id.h"
#include "brick/wire/steps.h"

namespace voldfs::server {
namespace {

TEST(MoverChangeLogs, Ranges_AreRoundedMergedAndTakenOnce) {
  ChangeLogs logs;
  const Id file = Id::random();
  ASSERT_TRUE(logs.start(1, file));
  logs.note_range(file, 1, 1);
  logs.note_range(file, 2 * wire::kHashBlock, 1);
  logs.note_range(file, wire::kHashBlock, 1);
  const auto changes = logs.take(1, {file, 0, 0});
  ASSERT_TRUE(changes);
  ASSERT_EQ(1U, changes->ranges.size());
  EXPECT_EQ(0U, changes->ranges[0].offset);
  EXPECT_EQ(3 * wire::kHashBlock, changes->ranges[0].size);
  EXPECT_FALSE(logs.take(1, {file, 0, 0}).value().any);
}

TEST(MoverChangeLogs, TooManyNames_BreakTheLogUntilItEnds) {
  ChangeLogs logs;
  const Id dir = Id::random();
  ASSERT_TRUE(logs.start(1, dir));
  EXPECT_FALSE(logs.start(2, dir));
  for (size_t i = 0; i <= ChangeLogs::kNamesMax; ++i) logs.note_name(dir, std::to_string(i));
  EXPECT_FALSE(logs.take(1, {dir, 0, 0}));
  logs.end_all(1);
  ASSERT_TRUE(logs.start(2, dir));
  logs.note_name(dir, "name");
  EXPECT_EQ(1U, logs.take(2, {dir, 0, 0}).value().names.size());
}

}  // namespace
}  // namespace voldfs::server
