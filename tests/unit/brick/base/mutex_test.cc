#include "brick/base/mutex.h"

#include <gtest/gtest.h>

#include <array>

namespace voldfs {
namespace {

void lock_nested(auto& outer, auto& inner) {
  const std::lock_guard first(outer);
  const std::lock_guard second(inner);
}

TEST(LockOrderDeathTest, Lock_EarlierOrSameLevel_Aborts) {
  CheckedMutex<LockLevel::kRole> role;
  std::array<CheckedMutex<LockLevel::kLeaf>, 2> leaves;
  for (auto& leaf : leaves) lock_nested(role, leaf);
  EXPECT_DEATH(lock_nested(leaves[0], role), "lock_order_broken");
  EXPECT_DEATH(lock_nested(leaves[0], leaves[1]), "lock_order_broken");
}

TEST(LockOrderDeathTest, Lock_FilesInDescendingOrder_Aborts) {
  std::array<CheckedMutex<LockLevel::kFile>, 2> files;
  lock_nested(files[0], files[1]);
  EXPECT_DEATH(lock_nested(files[1], files[0]), "lock_order_broken");
}

}  // namespace
}  // namespace voldfs
