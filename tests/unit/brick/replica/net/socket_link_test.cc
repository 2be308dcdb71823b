
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <algorithm>
#include <random>
#include <thread>

#include "tests/lib/narrow_sockets.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/net/link_pair.h"
#include "tests/unit/brick/server/server_requests.h"

namespace voldfs::replica {
namespace {

class SocketLinkTest : public testing::Test {
 protected:
  void SetUp() override {
    int ends[2];
    ASSERT_EQ(0, ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends));
    raw_.reset(ends[0]);
    link_ = SocketLink::make(unique_fd(ends[1]), Id{}).value();
  }
  void send_raw(std::initializer_list<uint8_t> bytes) const {
    ASSERT_EQ(std::ssize(bytes), ::send(raw_.get(), bytes.begin(), bytes.size(), 0));
  }
  int receive_error(int64_t timeout_ms) const {
    const auto message = link_->receive(timeout_ms);
    return message ? 0 : message.error().code;
  }

  unique_fd raw_;
  std::unique_ptr<Link> link_;
};

TEST_F(SocketLinkTest, MessagesOfAllSizes_InManyParts_ArriveWholeAndInOrder) {
  const LinkPair links = make_link_pair().value();
  const auto data = server::pattern(kMessageMax);
  const std::vector<size_t> sizes{7, 40'000, 8, 32'760, kMessageMax, 9, 300'001};
  const std::jthread sender([&] {
    const auto at = [&](size_t offset, size_t size = 1) { return std::span(data).subspan(offset, size); };
    for (const size_t size : sizes)
      EXPECT_TRUE(links.first->send(3, {at(0), at(1), {}, at(2), at(3), at(4), at(5), at(6, size - 6)}));
  });
  for (const size_t size : sizes)
    EXPECT_TRUE(std::ranges::equal(std::span(data).first(size), links.second->receive(30'000).value().payload)) << size;
  EXPECT_EQ(fail(EMSGSIZE), link_->send(3, {data, std::span(data).first(1)}));
}

TEST_F(SocketLinkTest, RandomMessages_OverNarrowSocketsWithAndWithoutTls_AreEchoedWhole) {
  const uint64_t seed = test::begin_with_seed();
  std::mt19937_64 random(seed);
  const auto data = server::pattern(kMessageMax);
  for (const bool is_encrypted : {false, true}) {
    test::NarrowSockets sockets = test::connect_narrow_sockets(seed, is_encrypted);
    const auto far = SocketLink::make(std::move(sockets.brick), Id{}, std::move(sockets.brick_tls)).value();
    const std::jthread echo([&] {
      auto message = far->receive(60'000);
      while (message && far->send(message->type, {message->payload})) message = far->receive(60'000);
    });
    const auto near = SocketLink::make(std::move(sockets.client), Id{}, std::move(sockets.client_tls)).value();
    for (uint16_t type = 0; type < 30; ++type) {
      const auto sent = std::span(data).subspan(random() % 1000, random() % (size_t{1} << random() % 21));
      ASSERT_TRUE(near->send(type, {sent.first(sent.size() / 3), sent.subspan(sent.size() / 3)}));
      auto message = near->receive(0);  // most waits end inside of the message, or of a TLS record
      while (message == fail(EAGAIN)) message = near->receive(static_cast<int64_t>(random() % 2));
      ASSERT_TRUE(message);
      EXPECT_EQ(message->type, type);
      EXPECT_TRUE(std::ranges::equal(message->payload, sent));
    }
  }
}

TEST_F(SocketLinkTest, PartOfAMessage_IsKeptOverATimeout) {
  send_raw({2, 0, 0});
  EXPECT_EQ(EAGAIN, receive_error(0));
  send_raw({0, 9, 1, 0, 0, 'a'});
  EXPECT_EQ(EAGAIN, receive_error(2));
  send_raw({'b'});
  const Message message = link_->receive(0).value();
  EXPECT_EQ(0x109, message.type);
  EXPECT_TRUE(std::ranges::equal(message.payload, std::as_bytes(std::span("ab", 2))));
}

TEST_F(SocketLinkTest, OversizedMessage_IsRefused) {
  send_raw({1, 0, 0x20, 0, 1, 0, 0, 0});
  EXPECT_EQ(EPROTO, receive_error(0));
}

TEST_F(SocketLinkTest, Wake_EndsOneWait_AndShutDownAll) {
  link_->wake();
  EXPECT_EQ(EAGAIN, receive_error(INT64_MAX));
  const std::jthread other([this] { link_->shut_down(); });
  EXPECT_EQ(ECONNRESET, receive_error(INT64_MAX));
  EXPECT_FALSE(link_->send(1, {server::pattern(kMessageMax)}));
}

}  // namespace
}  // namespace voldfs::replica
