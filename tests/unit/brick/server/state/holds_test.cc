#include "brick/server/state/holds.h"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <memory>

#include "brick/base/id.h"
#include "brick/wire/steps.h"

namespace voldfs::server {
namespace {

class MoverHolds : public testing::Test {
 protected:
  // The address sanitizer's stack frames are not aligned enough for it.
  const std::unique_ptr<Holds> holds_ = std::make_unique<Holds>();
};

TEST_F(MoverHolds, Conflict_AddsNoKey) {
  Holds& holds = *holds_;
  const wire::HoldKey taken{Id::random(), wire::HoldKind::kDirectory};
  const wire::HoldKey other{Id::random(), wire::HoldKind::kSource};
  ASSERT_TRUE(holds.add(1, std::array{taken}));
  EXPECT_FALSE(holds.add(2, std::array{other, wire::HoldKey{taken.id, wire::HoldKind::kParent}}));
  EXPECT_FALSE(holds.find(other.id, other.kind));
}

TEST_F(MoverHolds, Parent_IsSharedUntilTheLastRelease) {
  Holds& holds = *holds_;
  const std::array keys{wire::HoldKey{Id::random(), wire::HoldKind::kParent}};
  ASSERT_TRUE(holds.add(1, keys));
  ASSERT_TRUE(holds.add(2, keys));
  holds.remove(1, keys);
  holds.remove(1, keys);
  EXPECT_TRUE(holds.find(keys[0].id, wire::HoldKind::kParent));
  holds.remove(2, keys);
  EXPECT_FALSE(holds.any());
}

TEST_F(MoverHolds, Drain_WaitsOnlyForRequestsAboutItsSubjects) {
  Holds& holds = *holds_;
  const std::atomic<bool> stopping = false;
  const std::array busy{Id::random()};
  const std::array idle{Id::random()};
  {
    const Holds::Pass pass(holds, {busy[0]}, false);
    EXPECT_FALSE(holds.drain(busy, 0, stopping));
    EXPECT_TRUE(holds.drain(idle, 0, stopping));
    const Holds::Pass unknown(holds, {}, true);
    EXPECT_FALSE(holds.drain(idle, 0, stopping));
  }
  EXPECT_TRUE(holds.drain(busy, 0, stopping));
}

}  // namespace
}  // namespace voldfs::server
