#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "brick/server/state/limits.h"
#include "tests/lib/eventually.h"
#include "tests/unit/brick/server/raw_frames.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

// Peers that send or receive slowly, or not at all any more.
namespace voldfs::server {
namespace {

using client::Connection;
using client::ConnectionKind;
using wire::Op;

using StalledPeers = testing::TestWithParam<Backend>;
using StalledPeersSlow = StalledPeers;
INSTANTIATE_TEST_SUITE_P(Streams, StalledPeers, both_backends(), testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Streams, StalledPeersSlow, both_backends(), testing::PrintToStringParamName());

TEST_P(StalledPeersSlow, FrameThatDoesNotGoOn_IsHungUpOnInTime) {
  RunningBrick brick(120'000, GetParam());
  const auto options = brick.options_without_tls();
  const auto control = Connection::open(brick.address(), options, ConnectionKind::kControl, 0);
  ASSERT_TRUE(control);
  const auto data = pattern(wire::kDataMax);
  wire::Request write = whole(write_request(1, 0, data));
  write.header().session = (*control)->welcome().session;
  const std::string frame = bytes_of(write);
  std::vector<std::unique_ptr<Connection>> stalled;
  for (const size_t said : {size_t{1}, sizeof(wire::RequestHeader), frame.size() - 1}) {
    auto connection =
        Connection::open(brick.address(), options, ConnectionKind::kRequests, (*control)->welcome().session);
    ASSERT_TRUE(connection);
    send_bytes((*connection)->fd(), frame.substr(0, said));
    stalled.push_back(std::move(*connection));
  }
  for (const auto& connection : stalled) EXPECT_TRUE(is_hung_up(connection->fd(), kFrameMs + kSoonMs));
}

// A client of its own, which sends and receives as it likes.
struct Member {
  explicit Member(const RunningBrick& brick) : options(brick.options_without_tls()) {
    control = open(brick, ConnectionKind::kControl, 0);
    if (control) connection = open(brick, ConnectionKind::kRequests, control->welcome().session);
  }
  std::unique_ptr<Connection> open(const RunningBrick& brick, ConnectionKind kind, uint64_t session) const {
    auto opened = Connection::open(brick.address(), options, kind, session);
    if (!opened) ADD_FAILURE() << "not let in: " << opened.error().code;
    return opened ? std::move(*opened) : nullptr;
  }
  std::string frame(Op op, const wire::ObjectRef& file, std::span<const std::byte> data = {}) {
    wire::IoBody body{};
    body.object = file, body.size = wire::kDataMax;
    wire::Request request = whole({op, body, {}, {}, data});
    request.header().session = control->welcome().session, request.header().sequence = ++sequence;
    return bytes_of(request);
  }

  const client::ClientOptions options;
  std::unique_ptr<Connection> control, connection;
  uint64_t sequence = 0;
};

wire::ObjectRef make_long_file(RunningBrick& brick) {
  const auto client = brick.connect();
  const auto made = client->call(create_request("long"), kRoot);
  if (!made) return ADD_FAILURE(), wire::ObjectRef{};
  const auto entry = *made->body<wire::EntryBody>();
  const auto data = pattern(wire::kDataMax);
  EXPECT_TRUE(client->call(write_request(entry.open, 0, data), kRoot));
  return entry.object;
}

// More than the sockets hold.
constexpr size_t kReads = 16;
void ask_for_much(Member& member, const wire::ObjectRef& file) {
  for (size_t i = 0; i < kReads; ++i) send_bytes(member.connection->fd(), member.frame(Op::kRead, file));
}

TEST_P(StalledPeersSlow, ReplyThatNobodyTakes_IsHungUpOnInTime) {
  RunningBrick brick(120'000, GetParam());
  const wire::ObjectRef file = make_long_file(brick);
  Member member(brick);
  ASSERT_TRUE(member.connection);
  const auto connections = [&] { return nlohmann::json::parse(brick.server->status())["connections"].get<int>(); };
  ASSERT_TRUE(eventually([&] { return connections() == 2; }));
  ask_for_much(member, file);
  EXPECT_TRUE(eventually([&] { return connections() == 1; }, std::chrono::milliseconds(kSendMs + kSoonMs)));
}

// Over a slow line a megabyte may take a minute.
TEST_P(StalledPeersSlow, TransfersThatGoOn_AreNotHungUpOn) {
  constexpr size_t kPieces = 4, kTaken = 600'000;
  constexpr int kPauseMs = kFrameMs / 3 * 2;
  static_assert(kSendMs == kFrameMs);
  RunningBrick brick(120'000, GetParam());
  const wire::ObjectRef file = make_long_file(brick);
  Member reader(brick), writer(brick);
  ASSERT_TRUE(reader.connection && writer.connection);
  ask_for_much(reader, file);
  std::vector<char> taken(kReads * (sizeof(wire::ReplyHeader) + wire::kDataMax));
  const auto take = [&](size_t size) { return ::recv(reader.connection->fd(), taken.data(), size, MSG_WAITALL); };
  const auto data = pattern(wire::kDataMax);
  const std::string frame = writer.frame(Op::kWrite, file, data);
  const size_t piece = frame.size() / kPieces + 1;
  for (size_t i = 0; i < kPieces; ++i) {
    pollfd hung_up{writer.connection->fd(), POLLRDHUP, 0};
    if (i != 0) {
      ASSERT_EQ(0, ::poll(&hung_up, 1, kPauseMs));
      ASSERT_EQ(ssize_t{kTaken}, take(kTaken));
    }
    send_bytes(writer.connection->fd(), frame.substr(i * piece, piece));
  }
  wire::Reply reply;
  ASSERT_TRUE(writer.connection->receive(reply, {}));
  EXPECT_EQ(0u, reply.header.status);
  const size_t rest = taken.size() - (kPieces - 1) * kTaken;
  EXPECT_EQ(static_cast<ssize_t>(rest), take(rest));
}

// Nor does the brick wait for such a peer when it is to end: who stops it would kill it.
TEST_P(StalledPeers, OneThatTakesNoReply_BrickStopsInTime) {
  RunningBrick brick(GetParam());
  const wire::ObjectRef file = make_long_file(brick);
  Member member(brick);
  ASSERT_TRUE(member.connection);
  ask_for_much(member, file);
  const int64_t begin_ms = boottime_ms();
  brick.server->stop();
  EXPECT_TRUE(test::in_time(boottime_ms(), begin_ms + kSendMs / 2));
}

}  // namespace
}  // namespace voldfs::server
