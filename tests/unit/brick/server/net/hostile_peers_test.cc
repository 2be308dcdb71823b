#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

#include <filesystem>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/descriptors.h"
#include "brick/base/unique_fd.h"
#include "brick/server/state/limits.h"
#include "tests/unit/brick/server/raw_frames.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

// Peers that do not keep to the protocol, or to its bounds: a brick that runs goes on serving the others.
namespace voldfs::server {
namespace {

using client::Connection;
using client::ConnectionKind;
using wire::Op;

class HostilePeers : public testing::TestWithParam<Backend> {
 protected:
  void SetUp() override {
    ASSERT_TRUE(make_room_for_descriptors());  // both ends of all connections are in this process
    must_create(*friend_, "file");
  }
  // Who was there before is served, and so is who comes.
  void TearDown() override { expect_others_are_served(); }
  void expect_others_are_served(uint32_t within_ms = kSoonMs) {
    for (const bool unix_socket : {false, true}) {
      const auto newcomer = brick_.connect({}, {}, unix_socket);
      const auto connected = newcomer->connect(within_ms);
      EXPECT_TRUE(connected) << "unix_socket=" << unix_socket << " error=" << connected.error().code;
    }
    const auto data = pattern(100'000);
    const uint32_t open = must_create(*friend_, "file");
    EXPECT_TRUE(friend_->call(write_request(open, 0, data), kRoot));
    std::vector<std::byte> back(data.size());
    EXPECT_TRUE(friend_->call(read_request(open, 0, static_cast<uint32_t>(back.size())), kRoot, back));
    EXPECT_EQ(data, back);
  }

  unique_fd stranger() const {
    unique_fd socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(brick_.options.port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(0, ::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address));
    return socket;
  }
  // Who has the secret; a client of its own, with a session, unless it joins one.
  std::unique_ptr<Connection> open(ConnectionKind kind, uint64_t session = 0) {
    auto connection = Connection::open(brick_.address(), member_, kind, session);
    if (!connection) ADD_FAILURE() << "not let in: " << connection.error().code;
    return connection ? std::move(*connection) : nullptr;
  }
  // The status of the reply to a request of the session that `connection` has joined.
  int ask(Connection& connection, wire::Request request) {
    request.header().session = connection.welcome().session, request.header().sequence = ++sequence_;
    wire::Reply reply;
    if (!connection.send(request) || !connection.receive(reply, {})) return -1;
    return static_cast<int>(reply.header.status);
  }
  wire::Request hello(uint16_t version_min = wire::kVersion, uint16_t version_max = wire::kVersion) const {
    wire::HelloBody body{};
    body.volume = brick_.volume, body.client = Id::random();
    body.version_min = version_min, body.version_max = version_max;
    body.kind = ConnectionKind::kRequests;
    return whole({Op::kHello, body});
  }
  uint64_t connections() const { return nlohmann::json::parse(brick_.server->status())["connections"]; }

  RunningBrick brick_{GetParam()};
  const client::ClientOptions member_ = brick_.options_without_tls();
  const Id friend_id_ = Id::random();
  const std::unique_ptr<client::BrickClient> friend_ =
      brick_.connect({}, [this](client::ClientOptions& options) { options.client = friend_id_; });

 private:
  uint64_t sequence_ = 0;  // of slot 0, whatever the session
};
INSTANTIATE_TEST_SUITE_P(Streams, HostilePeers, both_backends(), testing::PrintToStringParamName());

struct Damage {
  const char* name;
  std::function<void(wire::RequestHeader&)> apply;
};
const Damage kDamages[] = {
    {"magic", [](auto& header) { header.magic = wire::kReplyMagic; }},
    {"version", [](auto& header) { header.version = wire::kVersion + 1; }},
    {"body_size", [](auto& header) { header.body_size = wire::kBodyMax + 1; }},
    {"name_size", [](auto& header) { header.name_size = wire::kNameMax + 1; }},
    {"name2_size", [](auto& header) { header.name2_size = wire::kTextMax + 1; }},
    {"data_size", [](auto& header) { header.data_size = wire::kDataMax + 1; }},
    {"data_size, the highest", [](auto& header) { header.data_size = UINT32_MAX; }},
    {"flags", [](auto& header) { header.flags = 1 << 15; }},
    {"slot", [](auto& header) { header.slot = wire::kSlotsMax; }},
    {"umask", [](auto& header) { header.umask = 010000; }},
    {"reserved2", [](auto& header) { header.reserved2 = 1; }},
    {"a payload where none belongs", [](auto& header) { header.data_size = 1; }},
};

TEST_P(HostilePeers, DamagedHeader_OfAStranger_IsHungUpOn) {
  for (const Damage& damage : kDamages) {
    const unique_fd socket = stranger();
    wire::Request request = hello();
    damage.apply(request.header());
    send_bytes(socket.get(), bytes_of(request));
    EXPECT_TRUE(is_hung_up(socket.get())) << damage.name;
  }
}

TEST_P(HostilePeers, DamagedHeader_OfAMember_IsHungUpOn) {
  const auto control = open(ConnectionKind::kControl);
  for (const ConnectionKind kind : {ConnectionKind::kRequests, ConnectionKind::kControl, ConnectionKind::kAsk}) {
    for (const Damage& damage : kDamages) {
      const uint64_t session = kind == ConnectionKind::kRequests ? control->welcome().session : 0;
      const auto connection = open(kind, session);
      wire::Request request = whole(wire::Request(kind == ConnectionKind::kControl ? Op::kHeartbeat : Op::kStatfs));
      request.header().session = connection->welcome().session;
      damage.apply(request.header());
      send_bytes(connection->fd(), bytes_of(request));
      EXPECT_TRUE(is_hung_up(connection->fd())) << damage.name << ", kind " << static_cast<int>(kind);
    }
  }
}

TEST_P(HostilePeers, WrongShape_OfAMember_IsEPROTOAndTheConnectionLasts) {
  const auto control = open(ConnectionKind::kControl);
  const auto connection = open(ConnectionKind::kRequests, control->welcome().session);
  EXPECT_EQ(EPROTO, ask(*connection, {Op::kStatfs, wire::OpenRef{}}));
  EXPECT_EQ(EPROTO, ask(*connection, {Op::kLookup, wire::OpenRef{}, "file"}));
  EXPECT_EQ(EPROTO, ask(*connection, {Op::kGetattr, wire::ObjectBody{}, "a text that it does not take"}));
  EXPECT_EQ(ENOSYS, ask(*connection, wire::Request(static_cast<Op>(250))));
  EXPECT_EQ(0, ask(*connection, wire::Request(Op::kStatfs)));
}

// More often than there are payload buffers.
TEST_P(HostilePeers, FrameCutInTheMiddle_IsNotCarriedOut) {
  const auto control = open(ConnectionKind::kControl);
  const uint64_t session = control->welcome().session;
  const uint64_t before = connections();
  const auto data = pattern(wire::kDataMax);
  for (size_t i = 0; i < kPayloadBuffers + 4; ++i) {
    auto connection = open(ConnectionKind::kRequests, session);
    wire::Request create = create_request("cut"), write = whole(write_request(1, 0, data));
    create.header().session = write.header().session = session;
    create.header().sequence = write.header().sequence = i + 1;
    const std::string frame = bytes_of(i % 2 != 0 ? write : whole(create));
    send_bytes(connection->fd(), frame.substr(0, i % 4 == 0 ? sizeof(wire::RequestHeader) / 2 : frame.size() - 1));
  }
  EXPECT_TRUE(eventually([&] { return connections() <= before; }));
  wire::NameBody body{};
  body.dir.id = kRootId, body.dir.epoch = 1;
  const auto found = friend_->call(wire::Request(Op::kLookup, body, "cut"), kRoot);
  ASSERT_FALSE(found);
  EXPECT_EQ(ENOENT, found.error().code);
}

TEST_P(HostilePeers, HandshakeThatDoesNotGoOn_IsHungUpOnInTime) {
  const std::string greeting = bytes_of(hello());
  std::vector<unique_fd> sockets;
  for (const size_t said : {size_t{0}, size_t{1}, sizeof(wire::RequestHeader), greeting.size() - 1, greeting.size()}) {
    sockets.push_back(stranger());
    send_bytes(sockets.back().get(), greeting.substr(0, said));
  }
  expect_others_are_served();
  for (const unique_fd& socket : sockets) EXPECT_TRUE(is_hung_up(socket.get(), kHandshakeMs + kSoonMs));
}

// Programs of different releases agree on a version that both know, or part with a reason.
TEST_P(HostilePeers, Versions_TheCommonOneIsSpoken) {
  const struct {
    uint16_t min, max;
    int status;
  } kCases[] = {{1, 9, 0}, {2, 9, EPROTONOSUPPORT}, {0, 0, EPROTONOSUPPORT}, {2, 1, EPROTO}};
  for (const auto& one : kCases) {
    const unique_fd socket = stranger();
    send_bytes(socket.get(), bytes_of(hello(one.min, one.max)));
    wire::ReplyHeader header{};
    ASSERT_EQ(ssize_t{sizeof header}, ::recv(socket.get(), &header, sizeof header, MSG_WAITALL));
    EXPECT_EQ(one.status, static_cast<int>(header.status)) << one.min << " to " << one.max;
    if (header.status != 0) continue;
    wire::ChallengeBody challenge{};
    ASSERT_EQ(ssize_t{sizeof challenge}, ::recv(socket.get(), &challenge, sizeof challenge, MSG_WAITALL));
    EXPECT_EQ(wire::kVersion, challenge.version);
  }
}

// Whoever may come to the socket by its file's permissions: the brick asks the kernel who it is.
TEST_P(HostilePeers, UnixSocket_LetsInRootAlone) {
  const std::filesystem::path path = brick_.options.unix_socket;
  std::filesystem::permissions(path.parent_path(), std::filesystem::perms(0711));
  std::filesystem::permissions(path, std::filesystem::perms(0777));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.native().copy(address.sun_path, sizeof address.sun_path - 1);
  const std::string greeting = bytes_of(hello());
  for (const uid_t user : {uid_t{0}, uid_t{1000}}) {
    const pid_t child = ::fork();
    if (child == 0) {
      if (::setresuid(user, user, user) != 0) ::_exit(10);
      const int socket = ::socket(AF_UNIX, SOCK_STREAM, 0);
      if (::connect(socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) ::_exit(11);
      char answer;
      if (::send(socket, greeting.data(), greeting.size(), MSG_NOSIGNAL) < 0) ::_exit(1);
      ::_exit(::recv(socket, &answer, 1, 0) == 1 ? 0 : 1);
    }
    int status = 0;
    ASSERT_EQ(child, ::waitpid(child, &status, 0));
    ASSERT_TRUE(WIFEXITED(status));
    EXPECT_EQ(user == 0 ? 0 : 1, WEXITSTATUS(status)) << "uid " << user;
  }
}

TEST_P(HostilePeers, ManySilentStrangers_TheOldestGoesForWhoComes) {
  std::vector<unique_fd> strangers;
  for (uint32_t i = 0; i < kUnauthenticatedMax; ++i) strangers.push_back(stranger());
  expect_others_are_served(kHandshakeMs / 2);  // not when the strangers' time is over
  EXPECT_TRUE(is_hung_up(strangers.front().get(), kHandshakeMs / 2));
  for (uint32_t i = 0; i < 2 * kUnauthenticatedMax; ++i) strangers.push_back(stranger());
}

TEST_P(HostilePeers, TooManyConnectionsOfASession_AreEUSERS) {
  const auto control = open(ConnectionKind::kControl);
  const uint64_t session = control->welcome().session;
  std::vector<std::unique_ptr<Connection>> connections;
  for (uint32_t i = 1; i < kConnectionsPerSessionMax; ++i) {
    connections.push_back(open(ConnectionKind::kRequests, session));
    ASSERT_TRUE(connections.back());
    ASSERT_EQ(0, ask(*connections.back(), wire::Request(Op::kStatfs)));  // it is counted by then
  }
  const auto refused = Connection::open(brick_.address(), member_, ConnectionKind::kRequests, session);
  ASSERT_FALSE(refused);
  EXPECT_EQ(EUSERS, refused.error().code);
  connections.pop_back();
  EXPECT_TRUE(eventually(
      [&] { return Connection::open(brick_.address(), member_, ConnectionKind::kRequests, session).has_value(); }));
}

// As those of a client that was cut off, of which the brick has not heard: it comes back, and needs new ones.
TEST_P(HostilePeers, TooManyConnections_OneThatWasSilentForLongGoesForWhoComes) {
  constexpr uint32_t kConnections = 8;
  brick_.server.reset();
  brick_.options.connections_max = kConnections, brick_.options.silent_ms = 0;
  brick_.start();
  const auto control = open(ConnectionKind::kControl);
  ASSERT_TRUE(control);
  std::vector<std::unique_ptr<Connection>> connections;
  for (uint32_t i = 0; i < 2 * kConnections; ++i) {
    connections.push_back(open(ConnectionKind::kRequests, control->welcome().session));
    ASSERT_TRUE(connections.back());
    ASSERT_EQ(0, ask(*connections.back(), wire::Request(Op::kStatfs)));
  }
  EXPECT_TRUE(is_hung_up(connections.front()->fd()));
  EXPECT_EQ(0, ask(*connections.back(), wire::Request(Op::kStatfs)));
}

// Each would be missed, and its client come back for another's.
TEST_P(HostilePeers, TooManyConnections_NoneInUseGoesForWhoComes) {
  constexpr uint32_t kConnections = 8;
  brick_.server.reset();
  brick_.options.connections_max = kConnections;
  brick_.start();
  const auto control = open(ConnectionKind::kControl);
  ASSERT_TRUE(control);
  std::vector<std::unique_ptr<Connection>> connections;
  const auto come = [&] {
    return Connection::open(brick_.address(), member_, ConnectionKind::kRequests, control->welcome().session);
  };
  auto another = come();
  for (; another && connections.size() < kConnections; another = come()) {
    connections.push_back(std::move(*another));
    ASSERT_EQ(0, ask(*connections.back(), wire::Request(Op::kStatfs)));
  }
  ASSERT_FALSE(another);
  EXPECT_EQ(EUSERS, another.error().code);
  // All still answer, though the slot has gone over to the last one.
  for (const auto& connection : connections) EXPECT_NE(-1, ask(*connection, wire::Request(Op::kStatfs)));
}

// As many clients as there may be, all silent: no further one, until their leases end.
TEST(HostilePeersSlow, TooManySessions_AreEUSERS) {
  RunningBrick brick;
  Id last;  // that came; it does not come back, as `early` would
  const auto early = brick.connect();
  ASSERT_TRUE(early->connect(kSoonMs));
  const auto come = [&] {
    return Connection::open(brick.address(), brick.client_options(), ConnectionKind::kControl, 0);
  };
  for (size_t i = 1; i < kSessionsMax; ++i) {
    const auto options = brick.client_options();
    last = options.client;
    const auto control = Connection::open(brick.address(), options, ConnectionKind::kControl, 0);
    ASSERT_TRUE(control) << i << ": " << control.error().code;
  }
  const auto refused = come();
  ASSERT_FALSE(refused);
  EXPECT_EQ(EUSERS, refused.error().code);
  must_create(*early, "file");
  brick.server->end_sessions(last);
  EXPECT_TRUE(come());
}

// It waits for locks, is given them all, and acknowledges none. As many waits as it may have are not enough: it does so
// twice.
TEST_P(HostilePeers, ClientThatTakesNoNotifications_LosesItsSession) {
  constexpr uint64_t kFiles = 64, kWaits = kNotificationsMax / 2 + 1;
  static_assert(kWaits <= kLocksPerSessionMax);
  const auto control = open(ConnectionKind::kControl);
  const auto connection = open(ConnectionKind::kRequests, control->welcome().session);
  wire::LockBody lock{};
  lock.end = INT64_MAX, lock.kind = wire::LockKind::kFlock;
  const auto friend_locks = [&](wire::LockType type) {
    lock.owner = {friend_id_, 1}, lock.type = type, lock.flags = 0;
    for (uint8_t file = 1; file <= kFiles; ++file) {
      lock.object.id.bytes[0] = file;
      ASSERT_TRUE(friend_->call({Op::kLock, lock}, kRoot));
    }
  };
  const auto it_locks = [&](wire::LockType type, int expected) {
    lock.type = type, lock.flags = type == wire::LockType::kUnlock ? 0 : 1;
    for (uint64_t i = 1; i <= kWaits; ++i) {
      lock.object.id.bytes[0] = static_cast<uint8_t>(1 + i % kFiles);
      lock.owner = {member_.client, i}, lock.ticket = i;
      ASSERT_EQ(expected, ask(*connection, {Op::kLock, lock}));
    }
  };
  friend_locks(wire::LockType::kWrite);
  it_locks(wire::LockType::kRead, wire::kQueued);
  friend_locks(wire::LockType::kUnlock);
  it_locks(wire::LockType::kUnlock, 0);
  friend_locks(wire::LockType::kWrite);
  it_locks(wire::LockType::kRead, wire::kQueued);
  EXPECT_EQ(2u, brick_.server->sessions());
  friend_locks(wire::LockType::kUnlock);
  EXPECT_TRUE(eventually([&] { return brick_.server->sessions() == 1; }));
  EXPECT_TRUE(is_hung_up(control->fd()));
  friend_locks(wire::LockType::kWrite);  // its locks have gone with it
}

}  // namespace
}  // namespace voldfs::server
