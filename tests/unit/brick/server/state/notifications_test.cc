#include "brick/server/state/notifications.h"

#include <gtest/gtest.h>

#include "brick/server/state/limits.h"

namespace voldfs::server {
namespace {

// What a heartbeat's answer depends on: a client's lease is not renewed before it has been sent all recalls.
TEST(Notifications, AllSent_MoreThanMayBeOnTheirWay_OnceSomeAreAcknowledged) {
  Notifications notifications;
  const uint64_t token = notifications.attach();
  EXPECT_TRUE(notifications.all_sent());
  for (size_t i = 0; i <= kNotificationsSentMax; ++i)
    ASSERT_NE(notifications.push(wire::Op::kNotifyMap, nullptr, 0, {}, 1), 0u);
  EXPECT_FALSE(notifications.all_sent());
  EXPECT_EQ(notifications.take(token).size(), kNotificationsSentMax);
  EXPECT_FALSE(notifications.all_sent());
  notifications.acknowledge(1);
  EXPECT_EQ(notifications.take(token).size(), 1u);
  EXPECT_TRUE(notifications.all_sent());
  notifications.attach();
  EXPECT_FALSE(notifications.all_sent());
}

// The brick would forget what it has granted since, as it does when a client connects anew.
TEST(Notifications, Attach_OfAConnectionThatALaterOneHasOvertaken_IsRefused) {
  Notifications notifications;
  const uint64_t token = notifications.attach(200);
  EXPECT_EQ(notifications.attach(100), 0u);
  EXPECT_TRUE(notifications.attached(token));
  EXPECT_NE(notifications.attach(300), 0u);
}

}  // namespace
}  // namespace voldfs::server
