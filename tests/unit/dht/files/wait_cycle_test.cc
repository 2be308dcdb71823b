#include "dht/files/wait_cycle.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

namespace voldfs::dht {
namespace {

using WaitGraph = std::map<uint64_t, std::vector<uint64_t>>;

// Each question sees the next graph, and the last one stays.
bool is_first_in_cycle(const std::vector<WaitGraph>& moments) {
  size_t asked = 0;
  return is_in_wait_cycle({Id{}, 1}, [&](const wire::LockOwner& owner) {
    WaitGraph now = moments[std::min(asked++, moments.size() - 1)];
    std::vector<wire::LockOwner> blockers;
    for (const uint64_t holder : now[owner.owner]) blockers.push_back({Id{}, holder});
    return blockers;
  });
}

TEST(WaitCycle, ThatLasts_IsFound) {
  EXPECT_TRUE(is_first_in_cycle({WaitGraph{{1, {2}}, {2, {1}}}}));
  EXPECT_TRUE(is_first_in_cycle({WaitGraph{{1, {2, 5}}, {2, {3}}, {3, {2, 4}}, {4, {1}}}}));
}

TEST(WaitCycle, OfOthersOrNone_IsNotOurs) {
  EXPECT_FALSE(is_first_in_cycle({WaitGraph{{1, {2}}, {2, {3}}, {3, {2}}}}));
  EXPECT_FALSE(is_first_in_cycle({WaitGraph{{1, {2}}, {2, {3}}}}));
}

// Owner 2 unlocks, owner 3 gets that lock, and 2 then waits for what 1 holds.
TEST(WaitCycle, OfWaitsThatNeverHeldTogether_IsNone) {
  EXPECT_FALSE(is_first_in_cycle({WaitGraph{{1, {2}}}, WaitGraph{{1, {3}}, {2, {1}}}}));
}

TEST(WaitCycle, BesideAPassingWait_IsFound) {
  const WaitGraph lasting{{1, {3}}, {3, {1}}, {2, {1}}};
  EXPECT_TRUE(is_first_in_cycle({WaitGraph{{1, {3, 2}}, {3, {1}}}, lasting}));
}

}  // namespace
}  // namespace voldfs::dht
