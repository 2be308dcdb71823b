#include <gtest/gtest.h>

#include <future>

#include "brick/base/clock.h"
#include "brick/client/ask_replicas.h"
#include "brick/client/connection.h"
#include "tests/lib/eventually.h"
#include "tests/lib/turned_clock.h"
#include "tests/unit/brick/client/fake_replica.h"

namespace voldfs::client {
namespace {

using test::eventually;
using wire::Op;

// Outcomes are numbers: the port of the replica that has answered, or the negative error.
class Failover : public testing::Test {
 protected:
  Failover() {
    options_.client = Id::random();
    options_.secret = FakeReplica::secret();
    options_.connect_timeout_ms = 3'600'000;  // so that a wait for a silent replica fails the test
    options_.cancel = cancel_.get_token();
    notifications_.reclaim = [this](uint16_t, bool) {
      ++reclaims_;
      return client_->call(wire::Request(Op::kOpen), {}).has_value();
    };
    notifications_.map_changed = [this](uint16_t) { ++map_changes_; };
    a_.lead(1);
  }
  void TearDown() override { cancel_.request_stop(); }

  void connect(const BrickAddress& address) {
    client_.emplace(address, std::make_shared<ClientOptions>(options_), notifications_);
  }
  static int port_in(std::span<const std::byte> data) {
    return std::to_integer<int>(data[0]) | std::to_integer<int>(data[1]) << 8;
  }
  void begin_call(const Caller& caller = {}, std::span<const std::byte> data = {}) {
    if (!client_) connect(set_);
    call_ = std::async(std::launch::async, [this, caller, data] {
      const auto reply = client_->call(wire::Request(Op::kUnlink, data), caller);
      return reply ? port_in(reply->data) : -reply.error().code;
    });
  }
  bool has_ended() const { return call_.wait_for(std::chrono::seconds(0)) == std::future_status::ready; }
  int outcome() {
    if (!eventually([this] { return has_ended(); })) {
      ADD_FAILURE() << "the call hangs";
      cancel_.request_stop();
    }
    return call_.get();
  }
  int call(const Caller& caller = {}) {
    begin_call(caller);
    return outcome();
  }
  int ask_for(Op op) {
    call_ = std::async(std::launch::async, [this, op] {
      const auto data = ask(set_, options_, op);
      return data ? port_in(*data) : -data.error().code;
    });
    return outcome();
  }
  // For longer than one attempt to connect takes.
  static void await_search(const FakeReplica& replica) {
    const int64_t enough = replica.views_told + 2 * kPrimaryWaitMs / kViewPollFirstMs;
    ASSERT_TRUE(eventually([&] { return replica.views_told >= enough; }));
  }
  // Does what a mount does when it is told of a newer map.
  void expect_map_fetch(const std::function<void()>& change, const BrickAddress& next) {
    ASSERT_TRUE(eventually([&] { return map_changes_ == 1; }));  // of the first answer
    change();
    ASSERT_TRUE(eventually([&] { return map_changes_ > 1; }));
    client_->move_to(next);
  }

  FakeReplica a_, b_, c_;
  BrickAddress set_{FakeReplica::kBrick, 1, "", 0, "", {a_.address(), b_.address(), c_.address()}};
  std::stop_source cancel_;
  ClientOptions options_;
  Notifications notifications_;
  std::atomic<int> reclaims_ = 0, map_changes_ = 0;
  std::optional<BrickClient> client_;
  std::future<int> call_;
};

TEST_F(Failover, PreferredHostIsOff_DelaysNothing) {
  const test::Loopback reserved = test::bind_loopback();
  const test::SilentPort off("127.0.0.1", reserved.port);
  set_.replicas[0].port = reserved.port;
  c_.lead(2);
  EXPECT_EQ(ask_for(Op::kStatus), c_.port());
  EXPECT_EQ(call(), c_.port());
  EXPECT_EQ(client_->address().port, c_.port());
}

TEST_F(Failover, PrimaryFreezesInARequest_ItIsResentInItsSlot) {
  const std::vector<std::byte> payload(wire::kDataMax);
  ASSERT_EQ(call(), a_.port());
  a_.set({.is_primary = true, .serves = true, .freezes_at = Op::kUnlink});
  begin_call({}, payload);
  EXPECT_TRUE(eventually([&] { return a_.is_frozen.load(); }));
  const int64_t begin_ms = boottime_ms();
  b_.lead(2);
  EXPECT_EQ(outcome(), b_.port());
  EXPECT_TRUE(test::in_time(boottime_ms() - begin_ms, kSetDownMs - kSilenceMs));
  EXPECT_EQ(reclaims_, 1);
  EXPECT_EQ(b_.last_request().slot, a_.last_request().slot);
  EXPECT_EQ(b_.last_request().sequence, a_.last_request().sequence);
  EXPECT_TRUE(b_.last_request().flags & wire::kRequestFlagResend);
}

TEST_F(Failover, SuccessorFreezesInTheReclaim_TheNextOneIsFollowed) {
  options_.on_brick_down = OnBrickDown::kError;
  ASSERT_EQ(call(), a_.port());
  a_.kill();
  b_.set({.term = 2, .is_primary = true, .serves = true, .freezes_at = Op::kOpen});
  begin_call();
  ASSERT_TRUE(eventually([&] { return b_.is_frozen.load(); }));
  c_.lead(3);
  EXPECT_EQ(outcome(), c_.port());
  EXPECT_EQ(reclaims_, 2);
}

TEST_F(Failover, OlderTerm_IsNotFollowedWhileTheNewerIsAway) {
  a_.set({});
  b_.lead(2);
  ASSERT_EQ(call(), b_.port());
  b_.kill();
  a_.lead(1);
  begin_call();
  await_search(a_);
  EXPECT_FALSE(has_ended());
  a_.lead(3);
  EXPECT_EQ(outcome(), a_.port());
}

TEST_F(Failover, NoPrimary_CountsAsDownOnlyAfterTenSeconds) {
  options_.on_brick_down = OnBrickDown::kError;
  options_.down_timeout_ms = 1;
  ASSERT_EQ(call(), a_.port());
  a_.kill();
  begin_call({.only_if_up = true});
  await_search(b_);
  EXPECT_FALSE(has_ended());
  EXPECT_EQ(client_->down_for_ms(), 0);
  test::turn_clock_forward(kSetDownMs);
  EXPECT_LT(outcome(), 0);
  ASSERT_TRUE(eventually([&] { return client_->down_for_ms() != 0; }));
  EXPECT_EQ(call({.only_if_up = true}), -EHOSTDOWN);
  EXPECT_GE(client_->down_for_ms(), kSetDownMs);
  EXPECT_EQ(call(), -EIO);
  b_.lead(2);
  ASSERT_TRUE(eventually([&] { return client_->is_up(); }));
  EXPECT_EQ(call(), b_.port());
}

TEST_F(Failover, StoppedVolumeOrInterruptedCaller_DoesNotWaitForAPrimary) {
  ASSERT_EQ(call(), a_.port());
  a_.kill();
  const std::atomic<bool> interrupted = true;
  EXPECT_EQ(call({.interrupted = &interrupted}), -EINTR);
  client_->set_on_brick_down(OnBrickDown::kStopped, 0);
  EXPECT_EQ(call(), -ENOTCONN);
  EXPECT_EQ(client_->down_for_ms(), 0);
}

TEST_F(Failover, Cancel_EndsARequestToAFrozenPrimary) {
  a_.set({.is_primary = true, .serves = true, .freezes_at = Op::kUnlink});
  begin_call();
  ASSERT_TRUE(eventually([&] { return a_.is_frozen.load(); }));
  cancel_.request_stop();
  EXPECT_EQ(outcome(), -EIO);
}

TEST_F(Failover, PlainBrickBecomesASecondary_TheMapIsFetched) {
  connect(set_.of_replica(0));
  ASSERT_EQ(call(), a_.port());
  EXPECT_EQ(a_.views_told, 0);
  b_.lead(2);
  expect_map_fetch([&] { a_.set({.term = 2}), a_.close_connections(); }, set_);
  EXPECT_EQ(call(), b_.port());
}

TEST_F(Failover, SetBecomesPlainAndThenANewSet_TermsCountAnew) {
  a_.lead(7);
  ASSERT_EQ(call(), a_.port());
  expect_map_fetch([&] { b_.set({.serves = true, .is_plain = true}), a_.kill(); }, set_.of_replica(1));
  EXPECT_EQ(call(), b_.port());
  client_->move_to(set_);
  b_.kill();
  c_.lead(2);
  EXPECT_EQ(call(), c_.port());
}

TEST_F(Failover, PrimaryIsNotInOurMap_TheMapIsFetched) {
  BrickAddress old = set_;
  old.replicas.pop_back();
  connect(old);
  ASSERT_EQ(call(), a_.port());
  c_.lead(2);
  expect_map_fetch([&] { b_.set({.term = 2, .map_version = 2}), a_.kill(); }, set_);
  EXPECT_EQ(call(), c_.port());
}

TEST_F(Failover, Ask_ReachesAPrimaryThatDoesNotServe_AndAnyReplicaForTheMap) {
  a_.kill();
  c_.kill();
  EXPECT_EQ(ask_for(Op::kStatus), -wire::kNotPrimary);
  EXPECT_EQ(ask_for(Op::kMapGet), b_.port());
  b_.set({.is_primary = true});
  EXPECT_EQ(ask_for(Op::kReplicaCommand), b_.port());
  options_.secret.assign(32, 0xbb);
  EXPECT_EQ(ask_for(Op::kMapGet), -EACCES);
}

}  // namespace
}  // namespace voldfs::client
