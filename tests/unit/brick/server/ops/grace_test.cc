#include <atomic>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <vector>

#include "brick/server/state/limits.h"
#include "brick/wire/frame.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

// After a start clients ask for what they had, before others change anything.
namespace voldfs::server {
namespace {

using client::Caller;
using client::Connection;
using client::ConnectionKind;
using wire::Op;

TEST(BrickServerFault, Grace_ClientNeverReturns_EndsAndChangesGoOn) {
  RunningBrick brick;
  brick.options.store.grace_ms = 500;
  auto gone = brick.connect();
  must_create(*gone, "file");
  brick.kill();
  gone.reset();
  brick.start();
  auto other = brick.connect({}, [](client::ClientOptions& options) { options.down_timeout_ms = 10'000; });
  must_create(*other, "other");  // waits until nobody may reclaim any more
}

// Those who reclaim need the line that the payload would fill.
TEST(BrickServerFault, Grace_KilledAgainBehindAReboot_BeginsAnew) {
  RunningBrick brick;
  auto client = brick.connect();
  must_create(*client, "file");
  brick.options.store.boot = Id::random(), brick.options.store.grace_ms = 60'000;
  for (int life = 0; life < 2; ++life) {
    brick.kill();
    client.reset();
    brick.start();
    EXPECT_TRUE(nlohmann::json::parse(brick.server->status())["grace"].get<bool>()) << life;
  }
}

TEST(BrickServerFault, Grace_ChangeWithPayload_IsSentOnceMoreBehindIt) {
  RunningBrick brick;
  brick.options.store.grace_ms = kGraceAnswerMs / 2;
  auto gone = brick.connect();
  must_create(*gone, "file");
  const auto client = brick.connect();
  wire::XattrBody body{};
  body.object = client->call(create_request("other"), kRoot)->body<wire::EntryBody>()->object;
  brick.kill();
  gone.reset();
  brick.start();
  const auto value = pattern(1'000);
  EXPECT_TRUE(client->call(wire::Request(Op::kSetxattr, body, "user.note", {}, value), kRoot));
  EXPECT_LE(nlohmann::json::parse(brick.server->status())["operations"]["setxattr"]["count"], 2);
}

TEST(BrickServerFault, Grace_ChangeWithPayloadWasDoneBefore_IsSentOnce) {
  RunningBrick brick;
  brick.options.store.grace_ms = 500;
  auto gone = brick.connect();
  must_create(*gone, "file");
  const auto client = brick.connect();
  wire::XattrBody body{};
  body.object = client->call(create_request("other"), kRoot)->body<wire::EntryBody>()->object;
  const auto value = pattern(1'000);
  brick.server->faults().dial(Op::kSetxattr).hold_after = 1;
  client::PendingCall set(*client, wire::Request(Op::kSetxattr, body, "user.note", {}, value), kRoot);
  set.send();
  ASSERT_TRUE(eventually([&] { return brick.server->faults().held == 1; }));
  brick.kill();
  gone.reset();
  brick.start();
  ASSERT_TRUE(set.wait());
  EXPECT_NE(0, set.reply().header.flags & wire::kReplyFlagReplayed);
  EXPECT_EQ(1, nlohmann::json::parse(brick.server->status())["operations"]["setxattr"]["count"].get<int>());
}

// Who brings it has other bricks to tell.
TEST(BrickServerFault, Grace_Batch_IsRefusedBeforeItsEnd) {
  RunningBrick brick;
  brick.options.store.grace_ms = 10 * kGraceAnswerMs;
  auto gone = brick.connect();
  must_create(*gone, "file");
  const auto client = brick.connect();
  must_create(*client, "other");
  brick.kill();
  gone.reset();
  brick.start();
  std::vector<std::byte> requests;
  wire::append_request(requests, wire::Request(Op::kTxnFinish, wire::TxnRef{}));
  Caller caller = kRoot;
  caller.only_if_up = true;
  caller.patience_ms = 10'000;
  const auto told = client->call(wire::Request(Op::kBatch, std::span<const std::byte>(requests)), caller);
  EXPECT_EQ(wire::kGrace, told ? 0 : told.error().code);
}

// It was cut off, and is let in at once, to read what nobody changes meanwhile.
TEST(BrickServerFault, Grace_ClientWhoseChangeWaits_GetsItsNextSession) {
  RunningBrick brick;
  auto gone = brick.connect();
  must_create(*gone, "file");
  brick.kill();
  gone.reset();
  brick.start();
  const auto options = brick.client_options();
  const auto connect = [&](ConnectionKind kind, uint64_t session) {
    return Connection::open(brick.address(), options, kind, session);
  };
  const auto control = connect(ConnectionKind::kControl, 0);
  ASSERT_TRUE(control);
  const uint64_t session = (*control)->welcome().session;
  const auto older = connect(ConnectionKind::kRequests, session), newer = connect(ConnectionKind::kRequests, session);
  ASSERT_TRUE(older && newer);
  const auto send = [session](Connection& connection, wire::Request request, uint64_t sequence) {
    request.header().session = session, request.header().sequence = sequence;
    return connection.send(request).has_value();
  };
  ASSERT_TRUE(send(**newer, create_request("other"), 2));
  // Once it has its slot, nothing older is taken there.
  ASSERT_TRUE(eventually([&] {
    wire::Reply reply;
    return send(**older, wire::Request(Op::kStatfs), 1) && (*older)->receive(reply, {}) &&
           reply.header.status == uint32_t{wire::kSlotStale};
  }));
  brick.server->end_sessions(options.client);
  const auto next = connect(ConnectionKind::kControl, 0);
  EXPECT_TRUE(next) << next.error().code;
}

// As with more open files than can be opened again in that time. One that has no name any more would be gone.
TEST(BrickServerFault, Grace_ClientIsStillReclaiming_GoesOn) {
  constexpr uint32_t kGraceMs = 2'000;
  RunningBrick brick;
  brick.options.store.grace_ms = kGraceMs;
  std::vector<wire::OpenBody> opens;
  client::BrickClient* client = nullptr;
  std::atomic<int> errors{-1};
  client::Notifications notifications;
  notifications.reclaim = [&](uint16_t, bool) {
    const auto is_open = [&](const wire::OpenBody& open) {
      wire::Request request(Op::kOpen, open);
      request.header().flags = wire::kRequestFlagReclaim;
      return client->call(request, kRoot).has_value();
    };
    int refused = 0;
    for (const int64_t until = boottime_ms() + 2 * kGraceMs; boottime_ms() < until;) refused += !is_open(opens[0]);
    errors = refused + !is_open(opens[1]);
    return true;
  };
  const auto holder = brick.connect(notifications);
  client = holder.get();
  for (const char* const name : {"first", "last"}) {
    const auto made = holder->call(create_request(name), kRoot);
    ASSERT_TRUE(made);
    const auto entry = *made->body<wire::EntryBody>();
    opens.push_back({entry.object, O_RDWR, entry.open});
    const wire::UnlinkBody unlink{{kRootId, 0, 1, 0}, {}, 0, 0, {}};
    ASSERT_TRUE(holder->call(wire::Request(Op::kUnlink, unlink, name), kRoot));
  }
  brick.kill();
  brick.start();
  EXPECT_TRUE(eventually([&] { return errors != -1; }));
  EXPECT_EQ(0, errors);
}

}  // namespace
}  // namespace voldfs::server
