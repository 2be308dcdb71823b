
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <algorithm>
#include <thread>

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
