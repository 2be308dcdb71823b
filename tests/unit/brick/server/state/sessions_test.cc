#include "brick/server/state/sessions.h"

#include <sys/resource.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <fstream>

#include "tests/lib/turned_clock.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

namespace voldfs::server {
namespace {

TEST(BrickServerSession, Bye_EndsTheSession) {
  RunningBrick brick;
  auto client = brick.connect();
  must_create(*client, "file");
  client.reset();
  EXPECT_TRUE(eventually([&] { return brick.server->sessions() == 0; }));
}

// The brick's next life would not wait for it.
TEST(BrickServerSession, WithoutAFile_IsGrantedNothing) {
  RunningBrick brick;
  const std::string folder = brick.options.store.path + "/.voldfs/sessions";
  std::filesystem::remove(folder);
  ASSERT_TRUE(std::ofstream(folder));
  auto client = brick.connect();
  const auto made = client->call(create_request("file"), kRoot);
  ASSERT_TRUE(made);
  EXPECT_EQ(0u, made->header.grant_ms);
}

TEST(BrickServerSessionFault, Silence_BeyondTheLease_EndsTheSession) {
  RunningBrick brick(500);
  std::atomic<int> lost{0};
  client::Notifications notifications;
  notifications.reclaim = [&](uint16_t, bool session_lost) { return lost += session_lost, true; };
  auto client = brick.connect(notifications);
  const uint32_t open = must_create(*client, "file");
  brick.server->faults().refuse_connections = true;
  brick.server->faults().any = true;
  brick.server->cut_connections();
  EXPECT_TRUE(eventually([&] { return brick.server->sessions() == 0; }));
  brick.server->faults().refuse_connections = false;
  const auto read = client->call(read_request(open, 0, 10), kRoot);
  ASSERT_FALSE(read);
  EXPECT_EQ(wire::kOpenUnknown, read.error().code);
  EXPECT_EQ(1, lost);
}

// As behind a suspend of the client's host.
TEST(BrickServerSession, LeaseIsOver_WhatIsCachedIsDroppedBeforeTheBrickAnswers) {
  constexpr uint32_t kLeaseMs = 60'000;  // after which a silent brick is down
  RunningBrick brick(kLeaseMs);
  std::atomic<int> renewed = 0, dropped = 0;
  client::Notifications notifications;
  notifications.lease_renewed = [&](uint16_t, int64_t) { ++renewed; };
  notifications.drop_cached = [&](uint16_t) { ++dropped; };
  auto client = brick.connect(notifications);
  must_create(*client, "file");
  ASSERT_TRUE(eventually([&] { return renewed == 2; }));  // by the connection, and the first heartbeat
  EXPECT_EQ(0, dropped);
  brick.server->faults().dial(wire::Op::kHeartbeat).error = EIO;
  test::turn_clock_forward(kLeaseMs);
  EXPECT_TRUE(eventually([&] { return dropped == 1; }));
}

// What clients have said while the brick was stopped is read after it has looked at the time.
TEST(BrickServerSession, NobodyLooked_ForMoreThanALease_NoneEnds) {
  const store::ScratchDirectory scratch;
  Sessions sessions(scratch.fd(), Id::random(), 200, [](uint64_t) {});
  const auto session = *sessions.create(Id::random());
  ASSERT_TRUE(eventually([&] { return boottime_ms() > session->lease_end(); }));
  EXPECT_EQ(0u, sessions.expire());
  EXPECT_FALSE(session->ended());
  EXPECT_TRUE(eventually([&] { return sessions.expire() == 1; }));  // silent while it is looked at
}

TEST(BrickServerSession, LockTimeout_EndsOnlyTheSessionsToWhichItApplies) {
  const store::ScratchDirectory scratch;
  Sessions sessions(scratch.fd(), Id::random(), 600'000, [](uint64_t) {});
  const auto locking = *sessions.create(Id::random()), other = *sessions.create(Id::random());
  const Sessions::LockTimeout timeout{200, [&](const Session& each) { return &each == locking.get(); }};
  ASSERT_TRUE(eventually([&] { return boottime_ms() > locking->touched_ms() + timeout.length_ms; }));
  EXPECT_EQ(0u, sessions.expire(timeout));  // nobody has looked meanwhile
  EXPECT_TRUE(eventually([&] { return sessions.expire(timeout) == 1; }));
  EXPECT_TRUE(locking->ended());
  EXPECT_FALSE(other->ended());
}

// In a test, a killed brick's last operation runs to its end and is not answered: its client may send it once more
// before the port is closed.
TEST(BrickServerSession, Killed_RepetitionLeavesTheIntentToTheNextLife) {
  const store::ScratchDirectory scratch;
  Sessions sessions(scratch.fd(), Id::random(), 20'000, [](uint64_t) {});
  const auto session = *sessions.create(Id::random());
  const auto enter = [&] { return session->enter(0, 1, true, true, session->number_connection(), 0); };
  ASSERT_EQ(Session::Entry::kRun, enter());
  session->file().note(0, Intent{});
  sessions.freeze();
  wire::ReplyBuilder reply;
  session->file().finish_with(0, 0, reply);
  session->leave(0);
  EXPECT_EQ(Session::Entry::kGone, enter());
  EXPECT_EQ(SlotState::kNoted, session->file().state(0));
}

TEST(BrickServerSession, NoDescriptorLeft_IsRefused) {
#ifdef __SANITIZE_ADDRESS__
  GTEST_SKIP() << "the sanitizers look at types by a pipe, and need descriptors themselves";
#endif
  const store::ScratchDirectory scratch;
  Sessions sessions(scratch.fd(), Id::random(), 200, [](uint64_t) {});
  rlimit before{};
  ASSERT_EQ(0, ::getrlimit(RLIMIT_NOFILE, &before));
  const unique_fd next(::dup(scratch.fd()));
  int refused = 0;
  for (rlim_t left = 0; left < 4; ++left) {
    const rlimit limit{static_cast<rlim_t>(next.get()) + 1 + left, before.rlim_max};
    ASSERT_EQ(0, ::setrlimit(RLIMIT_NOFILE, &limit));
    const auto session = sessions.create(Id::random());
    ::setrlimit(RLIMIT_NOFILE, &before);
    if (session) continue;
    ++refused;
    EXPECT_EQ(EMFILE, session.error().code);
  }
  EXPECT_GT(refused, 0);
}

}  // namespace
}  // namespace voldfs::server
