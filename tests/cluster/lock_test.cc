#include <fcntl.h>
#include <gtest/gtest.h>
#include <sched.h>

#include <atomic>
#include <future>
#include <nlohmann/json.hpp>
#include <thread>
#include <utility>
#include <vector>

#include "dht/files/open_file.h"
#include "tests/lib/cluster.h"
#include "tests/lib/mount.h"

// Locks of two mounts while their brick is killed: who holds one goes on holding it, and nobody else.
namespace voldfs::test {
namespace {

constexpr int kDeadlineMs = 30'000;
using Request = dht::Volume::LockRequest;

class LocksFault : public testing::Test {
 protected:
  struct Client {
    std::unique_ptr<dht::Volume> volume;
    dht::OpenFilePtr file;
    uint64_t owner = 0;
    wire::LockKind kind = wire::LockKind::kPosix;

    Request request(wire::LockType type) const { return {kind, type, owner, 0, INT64_MAX, 1}; }
    void ask(wire::LockType type, bool wait, std::function<void(int)> granted) {
      volume->lock(file, request(type), wait, kRoot, volume->next_ticket(), std::move(granted));
    }
    // To its end.
    int lock(const Request& request) {
      std::promise<int> end;
      volume->lock(file, request, false, kRoot, volume->next_ticket(), [&end](int error) { end.set_value(error); });
      return end.get_future().get();
    }
    int lock(wire::LockType type) { return lock(request(type)); }
  };

  void SetUp() override {
    name_ = cluster_.name_at(1, a_.volume->root(), "file");
    auto made = a_.volume->create(a_.volume->root(), name_, 0644, O_RDWR | O_CREAT, kRoot);
    ASSERT_EQ(code(made), 0);
    a_.file = made->file, a_.owner = 1;
    open(b_, 2);
  }
  void open(Client& client, uint64_t owner) {
    auto found = client.volume->lookup(client.volume->root(), name_, kRoot);
    ASSERT_EQ(code(found), 0);
    auto opened = client.volume->open(found->node, O_RDWR, kRoot);
    ASSERT_EQ(code(opened), 0);
    client.file = *opened, client.owner = owner;
  }
  // The network between the brick and all its clients; not for as long as a session lives on.
  void cut_off(const Client& client) {
    cluster_.brick(1).faults().any = cluster_.brick(1).faults().refuse_connections = true;
    cluster_.brick(1).cut_connections();
    ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return !client.volume->components().topology.is_up(1); }));
  }
  void let_in() { cluster_.brick(1).faults().refuse_connections = false; }
  // A signal ends the wait for a write lock on all of the file; the brick has granted that, and was cut off. Once.
  void wait_and_miss_the_grant(Client& client) {
    server::Faults& faults = cluster_.brick(1).faults();
    faults.dial(wire::Op::kLock).hold_after = 1;
    const uint64_t ticket = client.volume->next_ticket();
    std::promise<int> end;
    std::thread asks([&] {
      client.volume->lock(client.file, client.request(wire::LockType::kWrite), true, kRoot, ticket,
                          [&end](int error) { end.set_value(error); });
    });
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return faults.held == 1; }));
    cut_off(client);
    faults.release = true;
    client.volume->cancel_lock(ticket);
    EXPECT_EQ(end.get_future().get(), EINTR);
    asks.join();
  }
  // Held and waited for.
  size_t locks() { return nlohmann::json::parse(cluster_.brick(1).status())["locks"]; }
  void TearDown() override {
    for (Client* client : {&a_, &b_}) client->volume->release(client->file, kRoot);
  }
  // Calls `at` before the client's requests that take a lock again.
  static void at_reclaim(Client& client, std::function<void()> at) {
    client.volume->components().rpc.before_request = [at = std::move(at)](
                                                         uint16_t, const wire::Request& request) -> Result<void> {
      auto copy = request;
      const bool locks = copy.header().op == static_cast<uint16_t>(wire::Op::kLock);
      if (locks && (copy.header().flags & wire::kRequestFlagReclaim)) at();
      return {};
    };
  }

  Cluster cluster_{Cluster::Options{.bricks = 2, .grace_ms = 3'000, .down_timeout_ms = 30'000}};
  Client a_{cluster_.mount(), nullptr, 0}, b_{cluster_.mount(), nullptr, 0};
  std::string name_;
};

// The brick has given the lock to the next in line, and dies before the one who gave it back has heard: he must not
// take it again.
TEST_F(LocksFault, Unlock_AnswerLostAndBrickKilled_NextHolderKeepsIt) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  std::promise<int> granted;
  b_.ask(wire::LockType::kWrite, true, [&granted](int error) { granted.set_value(error); });
  std::atomic<int> reclaims = 0;
  at_reclaim(a_, [&] { ++reclaims; });

  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kLock).cut_after = UINT32_MAX;
  faults.any = true;
  std::thread unlocks([&] { EXPECT_EQ(a_.lock(wire::LockType::kUnlock), 0); });
  EXPECT_EQ(granted.get_future().get(), 0);
  cluster_.kill(1);
  cluster_.restart(1);
  unlocks.join();
  EXPECT_EQ(reclaims, 0);
  EXPECT_EQ(a_.lock(wire::LockType::kWrite), EAGAIN);
  EXPECT_EQ(b_.lock(wire::LockType::kUnlock), 0);
  EXPECT_EQ(a_.lock(wire::LockType::kWrite), 0);
}

// The same of a lock that became weaker: readers are let in, and no writer that was.
TEST_F(LocksFault, Downgrade_AnswerLostAndBrickKilled_OtherReaderKeepsIts) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  std::promise<int> granted;
  b_.ask(wire::LockType::kRead, true, [&granted](int error) { granted.set_value(error); });
  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kLock).cut_after = UINT32_MAX;
  faults.any = true;
  std::thread weakens([&] { EXPECT_EQ(a_.lock(wire::LockType::kRead), 0); });
  EXPECT_EQ(granted.get_future().get(), 0);
  cluster_.kill(1);
  cluster_.restart(1);
  weakens.join();
  EXPECT_EQ(a_.lock(wire::LockType::kWrite), EAGAIN);
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
}

// The brick dies once more while locks are being taken again.
TEST_F(LocksFault, Reclaim_BrickKilledInIt_LockIsKept) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  std::atomic<int> reclaims = 0;
  std::atomic<bool> killed = false;
  at_reclaim(a_, [&] {
    if (reclaims++ == 0) wait_until(kDeadlineMs, [&] { return killed.load(); });
  });
  cluster_.kill(1);
  cluster_.restart(1);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return reclaims > 0; }));
  cluster_.kill(1);
  killed = true;
  cluster_.restart(1);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return reclaims > 1; }));
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
}

// Its connections are lost in the same place: the brick still waits for what is not taken again.
TEST_F(LocksFault, Reclaim_ConnectionsCutInIt_LockIsKept) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  std::atomic<int> reclaims = 0;
  std::atomic<bool> cut = false;
  at_reclaim(a_, [&] {
    if (reclaims++ == 0) wait_until(kDeadlineMs, [&] { return cut.load(); });
  });
  cluster_.kill(1);
  cluster_.restart(1);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return reclaims > 0; }));
  cluster_.brick(1).cut_connections();
  cut = true;
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return reclaims > 1; }));
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
}

// A process ends while the brick is away, and the next one has its number as an owner of locks.
TEST_F(LocksFault, OwnerEnds_BrickAway_NextOnesLockIsKept) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  server::Faults& faults = cluster_.brick(1).faults();
  faults.refuse_connections = true;
  cluster_.brick(1).cut_connections();
  const std::atomic<bool> is_killed = true;
  dht::Caller ending;
  ending.interrupted = &is_killed;
  a_.volume->drop_locks(a_.file, wire::LockKind::kPosix, a_.owner, ending);
  std::promise<int> locked;
  a_.ask(wire::LockType::kWrite, false, [&locked](int error) { locked.set_value(error); });
  faults.refuse_connections = false;
  EXPECT_EQ(locked.get_future().get(), 0);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return nlohmann::json::parse(cluster_.brick(1).status())["operations"].contains("lock_drop");
  }));
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
}

// Who waits is killed while the brick is away, and gets the lock before the brick can be told.
TEST_F(LocksFault, Wait_GivenUpWhileTheBrickIsAway_WhatIsGrantedGoesBack) {
  ASSERT_EQ(b_.lock(wire::LockType::kWrite), 0);
  const uint64_t ticket = a_.volume->next_ticket();
  std::promise<int> end;
  a_.volume->lock(a_.file, a_.request(wire::LockType::kWrite), true, kRoot, ticket,
                  [&end](int error) { end.set_value(error); });
  ASSERT_EQ(locks(), 2u);
  cut_off(a_);
  a_.volume->cancel_lock(ticket);
  EXPECT_EQ(end.get_future().get(), EINTR);
  cluster_.brick(1).end_sessions(b_.volume->components().topology.client_options().client);  // and the holder's lock
  let_in();
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return b_.lock(wire::LockType::kWrite) == 0; }));
}

// He has heard that it failed, and no close tells of what is not held.
TEST_F(LocksFault, Unlock_FailsWhileTheBrickIsAway_IsToldLater) {
  for (const auto kind : {wire::LockKind::kPosix, wire::LockKind::kFlock}) {
    Client client{cluster_.mount(client::OnBrickDown::kError, 0), nullptr, 0, kind};
    open(client, 3);
    b_.kind = kind;
    ASSERT_EQ(client.lock(wire::LockType::kWrite), 0);
    cut_off(client);
    EXPECT_EQ(client.lock(wire::LockType::kUnlock), EIO);
    client.volume->drop_locks(client.file, kind, client.owner, kRoot);
    let_in();
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return b_.lock(wire::LockType::kWrite) == 0; }));
    EXPECT_EQ(b_.lock(wire::LockType::kUnlock), 0);
    client.volume->release(client.file, kRoot);
  }
}

TEST_F(LocksFault, WaitForMore_EndsWhileTheBrickIsAway_WhatWasHeldStays) {
  ASSERT_EQ(a_.lock(wire::LockType::kRead), 0);
  wait_and_miss_the_grant(a_);
  let_in();
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return b_.lock(wire::LockType::kRead) == 0; }));
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
}

// The brick has made one lock of both.
TEST_F(LocksFault, WaitForALongerLock_EndsWhileTheBrickIsAway_TheRestIsFree) {
  Request front = a_.request(wire::LockType::kWrite), rest = b_.request(wire::LockType::kWrite);
  front.end = 50, rest.start = 51;
  ASSERT_EQ(a_.lock(front), 0);
  wait_and_miss_the_grant(a_);
  let_in();
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return b_.lock(rest) == 0; }));
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
}

// Nobody would give back what he does not know that he has.
TEST_F(LocksFault, WaitForMore_SessionEndsBehindIt_NothingIsLockedAgain) {
  ASSERT_EQ(a_.lock(wire::LockType::kRead), 0);
  wait_and_miss_the_grant(a_);
  cluster_.brick(1).end_sessions(a_.volume->components().topology.client_options().client);
  let_in();
  Request other = a_.request(wire::LockType::kUnlock);
  other.owner = 7;
  EXPECT_EQ(a_.lock(other), 0);  // behind all that the brick is still to be told
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), 0);
}

// The brick's new life has granted what was asked of the old one, and who has asked is gone before that is sorted out.
TEST_F(LocksFault, Wait_BrickRestartsAndGrants_GivenUpRightThen_GoesBack) {
  cluster_.kill(1);
  const uint64_t ticket = a_.volume->next_ticket();
  std::promise<int> end;
  std::thread asks([&] {
    a_.volume->lock(a_.file, a_.request(wire::LockType::kWrite), true, kRoot, ticket,
                    [&end](int error) { end.set_value(error); });
  });
  cluster_.restart(1);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return locks() == 1; }));
  a_.volume->cancel_lock(ticket);
  if (end.get_future().get() == 0) {  // it was too late for that
    EXPECT_EQ(a_.lock(wire::LockType::kUnlock), 0);
  }
  asks.join();
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return b_.lock(wire::LockType::kWrite) == 0; }));
}

// A grant whose acknowledgement was lost is told once more: the lock has been given back by then, and taken again.
TEST_F(LocksFault, Grant_ToldTwice_LaterLockIsKept) {
  ASSERT_EQ(b_.lock(wire::LockType::kWrite), 0);
  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kAck).error = EIO;  // is lost
  faults.any = true;
  std::promise<int> granted;
  a_.ask(wire::LockType::kWrite, true, [&granted](int error) { granted.set_value(error); });
  ASSERT_EQ(b_.lock(wire::LockType::kUnlock), 0);
  ASSERT_EQ(granted.get_future().get(), 0);
  ASSERT_EQ(a_.lock(wire::LockType::kUnlock), 0);
  cluster_.brick(1).cut_connections();
  faults.dial(wire::Op::kAck).error = 0;
  // Another wait's end comes behind it, over the same connection.
  std::promise<int> again;
  ASSERT_EQ(b_.lock(wire::LockType::kWrite), 0);
  a_.ask(wire::LockType::kWrite, true, [&again](int error) { again.set_value(error); });
  ASSERT_EQ(b_.lock(wire::LockType::kUnlock), 0);
  ASSERT_EQ(again.get_future().get(), 0);
  EXPECT_FALSE(
      wait_until(500, [&] { return b_.lock(wire::LockType::kWrite) == 0; }));  // later than a lock would be given back
}

// Whoever was away for too long has lost his lock to another, and his writes with it: also the one that was on its way
// when he did not know yet.
TEST_F(LocksFault, SessionEnds_DataThroughTheLocksOpen_IsEIOUntilOpenedAgain) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  std::vector<std::byte> data(4, std::byte{'a'});
  const auto write = [&](const dht::OpenFilePtr& file) { return code(a_.volume->write(file, 0, data, 0, kRoot)); };
  ASSERT_EQ(write(a_.file), 0);
  auto beside = a_.volume->open(a_.file->node(), O_RDWR, kRoot);
  ASSERT_EQ(code(beside), 0);
  bool is_over = false;
  a_.volume->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    auto copy = request;
    if (copy.header().op != static_cast<uint16_t>(wire::Op::kWrite) || std::exchange(is_over, true)) return {};
    cluster_.brick(1).end_sessions(a_.volume->components().topology.client_options().client);
    EXPECT_EQ(b_.lock(wire::LockType::kWrite), 0);
    EXPECT_EQ(code(a_.volume->getattr(a_.file->node(), a_.file, kRoot)), 0);  // with a new session
    return {};
  };
  EXPECT_EQ(write(a_.file), EIO);
  EXPECT_TRUE(is_over);
  EXPECT_EQ(write(a_.file), EIO);
  EXPECT_EQ(code(a_.volume->read(a_.file, 0, data, kRoot)), EIO);
  EXPECT_EQ(code(a_.volume->fsync(a_.file, false, kRoot)), EIO);
  EXPECT_EQ(a_.lock(wire::LockType::kWrite), EAGAIN);
  ASSERT_EQ(b_.lock(wire::LockType::kUnlock), 0);
  EXPECT_EQ(a_.lock(wire::LockType::kWrite), 0);
  EXPECT_EQ(write(a_.file), EIO);  // of what he has read before he does not know that it is old
  EXPECT_EQ(write(*beside), 0);
  a_.volume->components().rpc.before_request = nullptr;
  a_.volume->release(*beside, kRoot);
}

// Others have had the lock since, and the brick restarts before he is back: in its grace period, in which locks are
// taken again.
TEST_F(LocksFault, SessionEnds_BrickRestartsBehindIt_LockIsNotTakenAgain) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  // A client has a connection for each CPU that it is used on, and below no further one is let in.
  cpu_set_t allowed, one;
  ASSERT_EQ(::sched_getaffinity(0, sizeof allowed, &allowed), 0);
  CPU_ZERO(&one);
  CPU_SET(::sched_getcpu(), &one);
  ASSERT_EQ(::sched_setaffinity(0, sizeof one, &one), 0);
  ASSERT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
  server::Faults& faults = cluster_.brick(1).faults();
  faults.refuse_connections = true;
  faults.any = true;
  cluster_.brick(1).end_sessions(a_.volume->components().topology.client_options().client);
  ASSERT_EQ(b_.lock(wire::LockType::kWrite), 0);
  ASSERT_EQ(b_.lock(wire::LockType::kUnlock), 0);
  ASSERT_EQ(::sched_setaffinity(0, sizeof allowed, &allowed), 0);
  std::atomic<bool> is_back = false;
  const auto has_been_asked = [&] {
    return is_back && nlohmann::json::parse(cluster_.brick(1).status())["operations"].contains("lock");
  };
  b_.volume->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    if (request.header().flags & wire::kRequestFlagReclaim)
      wait_until(kDeadlineMs, has_been_asked);  // so long it lasts
    return {};
  };
  cluster_.kill(1);
  cluster_.restart(1);
  is_back = true;
  const std::vector<std::byte> data(4, std::byte{'a'});
  EXPECT_EQ(code(a_.volume->write(a_.file, 0, data, 0, kRoot)), EIO);
  EXPECT_TRUE(has_been_asked());
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), 0);  // when all is reclaimed, and nobody is in what stands above
  b_.volume->components().rpc.before_request = nullptr;
}

TEST_F(LocksFault, HostReboots_LockIsTakenAgain) {
  ASSERT_EQ(a_.lock(wire::LockType::kWrite), 0);
  cluster_.reboot_host(1);
  EXPECT_EQ(b_.lock(wire::LockType::kWrite), EAGAIN);
}

// flock(2) with LOCK_NB, refused right after a close of the file: the brick goes when it is asked once more, and comes
// back.
TEST_F(LocksFault, FlockAskedForAgain_BrickRestarts_OtherBricksAnswer) {
  auto made = a_.volume->create(a_.volume->root(), cluster_.name_at(2, a_.volume->root(), "other"), 0644,
                                O_RDWR | O_CREAT, kRoot);
  ASSERT_EQ(code(made), 0);
  auto found = b_.volume->lookup(b_.volume->root(), made->file->node()->name().name, kRoot);
  ASSERT_EQ(code(found), 0);
  auto theirs = b_.volume->open(found->node, O_RDWR, kRoot);
  ASSERT_EQ(code(theirs), 0);
  const auto flock = [](Client& client, const dht::OpenFilePtr& file, std::function<void(int)> end) {
    client.volume->lock(file, {wire::LockKind::kFlock, wire::LockType::kWrite, client.owner, 0, INT64_MAX, 1}, false,
                        kRoot, client.volume->next_ticket(), std::move(end));
  };
  for (const auto& file : {b_.file, *theirs}) flock(b_, file, [](int error) { EXPECT_EQ(error, 0); });

  std::atomic<int> asked = 0, here = -1, there = -1;
  std::atomic<bool> killed = false, answered = false;
  a_.volume->components().rpc.before_request = [&](uint16_t ordinal, const wire::Request& request) -> Result<void> {
    if (request.header().op != static_cast<uint16_t>(wire::Op::kLock)) return {};
    for (const auto& file : {a_.file, made->file}) file->node()->state().note_close();
    if (ordinal == 1 && ++asked == 2) wait_until(kDeadlineMs, [&] { return killed.load(); });
    return {};
  };
  at_reclaim(b_, [&] { wait_until(kDeadlineMs, [&] { return answered.load(); }); });
  const auto other_answers = [&] {
    there = -1;
    flock(a_, made->file, [&](int error) { there = error; });
    return wait_until(kDeadlineMs / 3, [&] { return there == EAGAIN; });
  };
  flock(a_, a_.file, [&](int error) { here = error; });
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return asked == 2; }));
  cluster_.kill(1);
  killed = true;
  EXPECT_TRUE(other_answers());
  cluster_.restart(1);  // and is in its grace period until the holder has come back
  EXPECT_TRUE(wait_until(
      kDeadlineMs, [&] { return nlohmann::json::parse(cluster_.brick(1).status())["operations"].contains("lock"); }));
  EXPECT_TRUE(other_answers());
  EXPECT_EQ(here, -1);
  answered = true;
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return here == EAGAIN; })) << here;
  for (const Client* client : {&a_, &b_}) client->volume->components().rpc.before_request = nullptr;
  b_.volume->release(*theirs, kRoot);
  a_.volume->release(made->file, kRoot);
}

// The kernel has given the owner's number to the next open of the file, which takes a lock while the old ones go.
TEST_F(LocksFault, OpenEnds_ItsOwnerLocksAPartAgain_RestIsFree) {
  const auto part = [](const Client& client, uint64_t start, uint64_t end) {
    Request request = client.request(wire::LockType::kWrite);
    request.start = start, request.end = end;
    return request;
  };
  ASSERT_EQ(a_.lock(part(a_, 0, 99)), 0);
  Client next{std::move(a_.volume), nullptr, a_.owner};
  open(next, a_.owner);
  std::atomic<bool> is_taken = false;
  next.volume->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    const bool goes = request.header().op == static_cast<uint16_t>(wire::Op::kLockCancel);
    if (goes && !is_taken.exchange(true)) {
      EXPECT_EQ(next.lock(part(next, 0, 9)), 0);
    }
    return {};
  };
  next.volume->drop_locks_of_open(a_.file, kRoot);
  EXPECT_TRUE(is_taken);
  next.volume->components().rpc.before_request = nullptr;
  EXPECT_EQ(b_.lock(part(b_, 10, 99)), 0);
  EXPECT_EQ(b_.lock(part(b_, 0, 9)), EAGAIN);
  next.volume->release(next.file, kRoot);
  EXPECT_EQ(b_.lock(part(b_, 0, 9)), 0);
  a_.volume = std::move(next.volume);
}

// Two waits for each other, of which one has ended before the other can be taken back: that is no deadlock.
TEST_F(LocksFault, Cycle_OpenedBeforeItIsRefused_IsWaitedOut) {
  const std::string other_name = cluster_.name_at(2, a_.volume->root(), "other");
  Client a{std::move(a_.volume), nullptr, a_.owner},
      b{std::move(b_.volume), nullptr, b_.owner};  // with the file of the other brick
  auto made = a.volume->create(a.volume->root(), other_name, 0644, O_RDWR | O_CREAT, kRoot);
  ASSERT_EQ(code(made), 0);
  a.file = made->file;
  auto found = b.volume->lookup(b.volume->root(), other_name, kRoot);
  ASSERT_EQ(code(found), 0);
  b.file = *b.volume->open(found->node, O_RDWR, kRoot);
  const auto lock = [](Client& client, const dht::OpenFilePtr& file, wire::LockType type, bool wait,
                       std::function<void(int)> granted) {
    client.volume->lock(file, client.request(type), wait, kRoot, client.volume->next_ticket(), std::move(granted));
  };
  std::promise<int> b_waits, a_waits;
  ASSERT_EQ(a.lock(wire::LockType::kWrite), 0);
  lock(b, b_.file, wire::LockType::kWrite, false, [](int error) { EXPECT_EQ(error, 0); });
  b.ask(wire::LockType::kWrite, true, [&](int error) { b_waits.set_value(error); });
  std::atomic<int> refusals = 0;
  a.volume->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    auto copy = request;
    if (copy.header().op != static_cast<uint16_t>(wire::Op::kLockCancel) || refusals++ != 0) return {};
    EXPECT_EQ(a.lock(wire::LockType::kUnlock), 0);
    return fail(EIO);
  };
  lock(a, a_.file, wire::LockType::kWrite, true, [&](int error) { a_waits.set_value(error); });
  EXPECT_EQ(b_waits.get_future().get(), 0);
  EXPECT_EQ(refusals, 1);
  lock(b, b_.file, wire::LockType::kUnlock, false, [](int error) { EXPECT_EQ(error, 0); });
  EXPECT_EQ(a_waits.get_future().get(), 0);
  a.volume->components().rpc.before_request = nullptr;
  for (Client* client : {&a, &b}) client->volume->release(client->file, kRoot);
  a_.volume = std::move(a.volume), b_.volume = std::move(b.volume);
}

}  // namespace
}  // namespace voldfs::test
