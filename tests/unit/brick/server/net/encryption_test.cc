#include <gtest/gtest.h>

#include "tests/unit/brick/server/access_fixture.h"

// What somebody on the wire between a client and a brick can see and do.
namespace voldfs::server {
namespace {

class Encryption : public testing::WithParamInterface<Backend>, public AccessFixture {
 protected:
  static constexpr size_t kLengthAt = 3;  // in a record

  Encryption() : AccessFixture(GetParam()) {}

  client::BrickAddress relayed() const { return {brick_.brick, 1, "127.0.0.1", relay_.port(), ""}; }
  auto open(Kind kind) const { return client::Connection::open(relayed(), brick_.client_options(), kind, 0); }
  client::BrickClient mount() const {
    return {relayed(), std::make_shared<client::ClientOptions>(brick_.client_options()), {}};
  }
  static wire::Request in_session(const client::Connection& connection, wire::Request request, uint64_t sequence = 1) {
    request.header().session = connection.welcome().session;
    request.header().sequence = sequence;
    return request;
  }
  // Makes, writes and reads a file. Returns how many of its name, its content and its content coming back were visible.
  int visible_of(client::BrickClient& client, const std::string& name) const {
    const std::string line = "content of " + name;
    std::string content;
    while (content.size() + line.size() <= wire::kDataMax) content += line;
    const uint32_t open = must_create(client, "name of " + name);
    EXPECT_TRUE(client.call(write_request(open, 0, std::as_bytes(std::span(content))), kRoot));
    std::string back(content.size(), '\0');
    EXPECT_TRUE(client.call(read_request(open, 0, wire::kDataMax), kRoot, std::as_writable_bytes(std::span(back))));
    EXPECT_TRUE(content == back);
    return shows(Relay::kToBrick, "name of " + name) + shows(Relay::kToBrick, line) + shows(Relay::kToClient, line);
  }
  bool shows(Relay::Direction direction, const std::string& text) const {
    return relay_.seen(direction).find(text) != std::string::npos;
  }
  bool comes_to_use(const std::string& transport) const {
    return eventually([&] { return status()["clients"][0]["transport"] == transport; });
  }

  Relay relay_{brick_.options.port};
};
using EncryptionSlow = Encryption;
INSTANTIATE_TEST_SUITE_P(Streams, Encryption, both_backends(), testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Streams, EncryptionSlow, both_backends(), testing::PrintToStringParamName());

TEST_P(Encryption, NamesAndContent_UnlessItIsOff_AreNotOnTheWire) {
  auto client = mount();
  EXPECT_EQ(0, visible_of(client, "default"));
  ASSERT_TRUE(client::ask(relayed(), brick_.client_options(), wire::Op::kMapGet));
  EXPECT_FALSE(shows(Relay::kToClient, "incarnation"));
  const auto before = status()["clients"][0];
  EXPECT_EQ(true, before["encrypted"]);
  EXPECT_EQ("127.0.0.1", before["address"]);

  set_option("transport.encryption", "off");
  ASSERT_TRUE(comes_to_use("tcp"));
  EXPECT_EQ(3, visible_of(client, "off"));

  set_option("transport.encryption", "on");
  ASSERT_TRUE(comes_to_use("tls"));
  // A request to a connection that the relay has not closed yet would still be in the clear.
  ASSERT_TRUE(eventually([&] { return relay_.connections() == 1; }));
  EXPECT_EQ(0, visible_of(client, "on again"));
  EXPECT_EQ(before["session"], status()["clients"][0]["session"]);
}

TEST_P(Encryption, Handshake_TakesTwoRoundTrips) {
  EXPECT_TRUE(open(Kind::kRequests).value()->is_encrypted());
  EXPECT_EQ(2U, relay_.pieces(Relay::kToBrick));
  EXPECT_EQ(2U, relay_.pieces(Relay::kToClient));
}

TEST_P(Encryption, ChangedByte_EitherWay_EndsTheConnection) {
  for (const Kind kind : {Kind::kRequests, Kind::kControl}) {
    const wire::Request request(kind == Kind::kControl ? wire::Op::kHeartbeat : wire::Op::kStatfs);
    for (const auto direction : {Relay::kToBrick, Relay::kToClient}) {
      for (const size_t at : {0U, 1U, 5U, 40U, 90U}) {
        const auto connection = open(kind).value();
        relay_.flip_once(direction, at);
        EXPECT_EQ(direction == Relay::kToBrick ? ECONNRESET : EBADMSG,
                  error_of(connection->ask_within(in_session(*connection, request), kSoonMs)))
            << at;
      }
    }
  }
  EXPECT_EQ(10, status()["protocol_errors"]);
  EXPECT_EQ(5, status()["operations"]["statfs"]["count"]);
}

TEST_P(Encryption, ChangedByte_InAnAppendAndARead_IsRepeatedUnnoticed) {
  auto client = mount();
  const uint32_t open = must_create(client, "file");
  const auto data = pattern(10'000);
  relay_.flip_once(Relay::kToBrick, 5000);
  ASSERT_TRUE(client.call(write_request(open, 0, data, wire::kIoAppend), kRoot));
  relay_.flip_once(Relay::kToClient, 5000);
  EXPECT_TRUE(data == client.call(read_request(open, 0, 30'000), kRoot).value().owned_data);
  EXPECT_EQ(1, status()["protocol_errors"]);
  EXPECT_EQ(2, status()["operations"]["read"]["count"]);
}

TEST_P(EncryptionSlow, RecordMadeLonger_EitherWay_EndsTheConnectionInTime) {
  for (const auto direction : {Relay::kToBrick, Relay::kToClient}) {
    const auto connection = open(Kind::kAsk).value();
    relay_.flip_once(direction, kLengthAt, 0x20);
    ASSERT_TRUE(connection->send(wire::Request(wire::Op::kMapGet)));
    wire::Reply reply;
    EXPECT_EQ(direction == Relay::kToBrick ? ECONNRESET : ETIMEDOUT, error_of(connection->receive(reply, {})));
  }
}

TEST_P(EncryptionSlow, RecordMadeLonger_OnTheControlConnection_CostsNoSession) {
  auto client = mount();
  ASSERT_TRUE(client.connect(kSoonMs));
  for (const auto direction : {Relay::kToBrick, Relay::kToClient}) {
    const auto before = status()["clients"][0];
    relay_.flip_once(direction, kLengthAt, 0x20);
    ASSERT_TRUE(eventually([&] { return status()["clients"][0]["host"] != before["host"] && client.is_up(); }));
    EXPECT_EQ(before["session"], status()["clients"][0]["session"]);
  }
}

TEST_P(Encryption, Status_ChangedBeforeTheProof_IsNotBelieved) {
  for (const int forged : {int{wire::kSessionGone}, wire::kAddressRefused}) {
    relay_.set_edit([forged](Relay::Direction direction, size_t, std::string& piece) {
      if (direction == Relay::kToClient)
        std::memcpy(&piece[offsetof(wire::ReplyHeader, status)], &forged, sizeof forged);
    });
    EXPECT_EQ(EPROTO, error_of(open(Kind::kRequests)));
  }
}

TEST_P(Encryption, Downgrade_ByFeatureBitsOrNonce_Fails) {
  constexpr size_t kOffer = sizeof(wire::RequestHeader) + offsetof(wire::HelloBody, features);
  constexpr size_t kMark = kOffer - 1;
  constexpr size_t kAnswer = sizeof(wire::ReplyHeader) + offsetof(wire::ChallengeBody, features);
  for (unsigned edits = 1; edits < 8; ++edits) {
    relay_.set_edit([edits](Relay::Direction direction, size_t offset, std::string& piece) {
      EXPECT_EQ(0U, offset) << "the client has gone on";
      if (direction == Relay::kToBrick && (edits & 1)) piece.at(kOffer) &= ~char{wire::kFeatureTls};
      if (direction == Relay::kToBrick && (edits & 2)) piece.at(kMark) ^= 1;
      if (direction == Relay::kToClient && (edits & 4)) piece.at(kAnswer) &= ~char{wire::kFeatureTls};
    });
    EXPECT_EQ(EACCES, error_of(open(Kind::kControl))) << edits;
  }
  EXPECT_EQ(0U, brick_.server->sessions());
}

TEST_P(Encryption, Handshake_WithAnyByteOfItsBodiesChanged_Fails) {
  for (size_t at = 0; at < sizeof(wire::HelloBody); ++at) {
    relay_.flip_once(Relay::kToBrick, sizeof(wire::RequestHeader) + at);
    EXPECT_FALSE(open(Kind::kControl)) << at;
  }
  for (size_t at = 0; at < sizeof(wire::ChallengeBody); ++at) {
    relay_.flip_once(Relay::kToClient, sizeof(wire::ReplyHeader) + at);
    EXPECT_FALSE(open(Kind::kControl)) << at;
  }
  EXPECT_EQ(0U, brick_.server->sessions());
}

TEST_P(Encryption, ClearBytes_AddedBeforeTls_EndTheConnection) {
  for (const auto wanted : {Relay::kToBrick, Relay::kToClient}) {
    relay_.set_edit([wanted](Relay::Direction direction, size_t offset, std::string& piece) {
      if (direction == wanted && offset == 0) piece += bytes_of(whole(wire::Request(wire::Op::kMapGet)));
    });
    EXPECT_FALSE(open(Kind::kAsk));
  }
  EXPECT_FALSE(status()["operations"].contains("map_get"));
}

TEST_P(Encryption, Requests_ThatArriveTogether_AreAllAnswered) {
  constexpr uint64_t kCount = 300;  // more than a lane's input holds
  for (const Kind kind : {Kind::kRequests, Kind::kControl}) {
    relay_.set_edit({});
    const auto connection = open(kind).value();
    relay_.set_edit([held = std::string()](Relay::Direction direction, size_t, std::string& piece) mutable {
      if (direction == Relay::kToClient) return;
      held += std::exchange(piece, "");
      if (held.size() == kCount * (sizeof(wire::RequestHeader) + 22)) piece = held;
    });
    const wire::Request request(kind == Kind::kControl ? wire::Op::kHeartbeat : wire::Op::kStatfs);
    for (uint64_t i = 1; i <= kCount; ++i) ASSERT_TRUE(connection->send(in_session(*connection, request, i)));
    for (uint64_t i = 1; i <= kCount; ++i) {
      wire::Reply reply;
      ASSERT_TRUE(connection->receive(reply, {}));
      ASSERT_EQ(i, reply.header.sequence);
    }
  }
}

using OlderPeers = AccessFixture;

TEST_F(OlderPeers, Mount_IsAdmittedUntilTlsIsRequired) {
  const unique_fd running = raw_socket();
  ASSERT_EQ(0, greet_as_older_mount(running));
  EXPECT_EQ(false, status()["clients"][0]["knows_tls"]);
  set_option("transport.encryption", "required");
  EXPECT_TRUE(is_hung_up(running.get(), kLeaseMsDefault / 2));
  EXPECT_EQ(EPROTONOSUPPORT, greet_as_older_mount(raw_socket()));

  auto options = brick_.client_options();
  EXPECT_EQ(0, try_open(options));
  options.offers_tls = false;
  EXPECT_EQ(wire::kTlsRequired, try_open(options, Kind::kAsk));
  EXPECT_EQ(0, try_open(options, Kind::kControl, true));
}

TEST_F(OlderPeers, Brick_IsUsedUntilTlsIsRequired) {
  const test::Loopback listener = test::bind_loopback();
  ASSERT_EQ(0, ::listen(listener.socket.get(), 1));
  auto options = brick_.client_options();
  const auto answer = [](const unique_fd& socket, wire::Op op, const auto& body) {
    wire::ReplyHeader header{};
    header.magic = wire::kReplyMagic, header.version = wire::kVersion;
    header.op = static_cast<uint16_t>(op), header.body_size = sizeof body;
    send_bytes(socket.get(), {reinterpret_cast<const char*>(&header), sizeof header});
    send_bytes(socket.get(), {reinterpret_cast<const char*>(&body), sizeof body});
  };
  for (const bool is_required : {false, true}) {
    options.requires_tls = [is_required] { return is_required; };
    const std::jthread older_brick([&] {
      const unique_fd socket(::accept4(listener.socket.get(), nullptr, nullptr, SOCK_CLOEXEC));
      receive_raw<wire::RequestHeader>(socket);
      const auto hello = receive_raw<wire::HelloBody>(socket);
      const wire::ProofParts parts{std::to_array(hello.nonce), {}, hello.volume, hello.client, brick_.brick};
      wire::ChallengeBody challenge{brick_.brick, {}, {}, 0, wire::kVersion, {}};
      std::ranges::copy(wire::make_proof(options.secret, wire::Side::kBrick, parts), challenge.proof);
      answer(socket, wire::Op::kHello, challenge);
      if (is_required) return;
      receive_raw<wire::RequestHeader>(socket);
      EXPECT_EQ(wire::make_proof(options.secret, wire::Side::kClient, parts), receive_raw<wire::Proof>(socket));
      answer(socket, wire::Op::kAuth, wire::WelcomeBody{});
    });
    const client::BrickAddress address{brick_.brick, 1, "127.0.0.1", listener.port, ""};
    EXPECT_EQ(is_required ? wire::kTlsRequired : 0,
              error_of(client::Connection::open(address, options, Kind::kAsk, 0)));
  }
}

}  // namespace
}  // namespace voldfs::server
