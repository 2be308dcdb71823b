// Seeded traffic over TCP sockets whose buffers hold a few hundred bytes, so that nearly each call is a short one.
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <algorithm>
#include <future>
#include <memory>
#include <random>
#include <tuple>
#include <vector>

#include "brick/base/clock.h"
#include "brick/server/net/ring_stream.h"
#include "brick/server/net/socket_stream.h"
#include "brick/server/net/tls_stream.h"
#include "tests/lib/narrow_sockets.h"
#include "tests/lib/seed.h"
#include "tests/lib/time_scale.h"
#include "tests/unit/brick/server/backend.h"

namespace voldfs::server {
namespace {

// The brick's end runs the stream under test, as a lane does. The client's end takes each reply in small pieces.
class NarrowSockets : public testing::TestWithParam<std::tuple<Backend, bool>> {
 protected:
  using Bytes = std::vector<std::byte>;
  struct Exchange {
    Bytes request, reply;
  };

  // One end of the connection. Only the thread that has made it uses it.
  class End {
   public:
    End(int socket, Backend backend, wire::TlsSession* tls) : socket_(socket) {
      if (backend == Backend::kSockets) {
        transport_ = std::make_unique<SocketStream>(socket);
      } else {
        auto ring = std::make_unique<RingStream>(socket);
        EXPECT_TRUE(ring->open());
        transport_ = std::move(ring);
      }
      if (tls != nullptr) encrypted_ = std::make_unique<TlsStream>(*transport_, *tls);
    }
    ~End() {
      if (HasFailure()) ::shutdown(socket_, SHUT_RDWR);
    }
    End(const End&) = delete;
    End& operator=(const End&) = delete;

    Stream& stream() const { return encrypted_ ? *encrypted_ : *transport_; }

    // Finishes a send that has begun, too. Returns fewer bytes if the stream fails.
    Bytes receive(size_t size, size_t piece_max, std::mt19937_64& random) const {
      Bytes bytes(size);
      for (size_t have = 0; have < size;) {
        stream().begin_receive(std::span(bytes).subspan(have, std::min(size - have, 1 + random() % piece_max)));
        const int64_t until_us = deadline_us();
        const size_t more = stream().finish_receive(until_us, until_us).value_or(0);
        EXPECT_LT(monotonic_us(), until_us) << "The stream has stalled after " << have << " of " << size << " bytes.";
        if (more == 0 || HasFailure()) return {};
        have += more;
      }
      return bytes;
    }

   private:
    const int socket_;
    std::unique_ptr<Stream> transport_;
    std::unique_ptr<TlsStream> encrypted_;
  };

  static int64_t deadline_us() { return monotonic_us() + int64_t{30'000'000} * test::time_scale(); }

  std::vector<Exchange> draw_exchanges() const {
    std::mt19937_64 random(seed_);
    const auto draw = [&](size_t size) {
      Bytes bytes(size);
      std::ranges::generate(bytes, [&] { return static_cast<std::byte>(random()); });
      return bytes;
    };
    const auto any_size = [&] { return 1 + random() % (size_t{1} << random() % 19); };
    std::vector<Exchange> exchanges(24);
    for (size_t i = 0; i < exchanges.size(); ++i)
      exchanges[i] = {draw(any_size()), draw(i % 8 == 3 ? wire::kDataMax : any_size())};
    return exchanges;
  }

  void play_client(const std::vector<Exchange>& exchanges) const {
    std::mt19937_64 random(seed_ + 1);
    const End client(sockets_.client.get(), Backend::kSockets, sockets_.client_tls.get());
    for (const Exchange& exchange : exchanges) {
      client.stream().begin_send(wire::gather(exchange.request), {});
      ASSERT_TRUE(client.receive(exchange.reply.size(), 700, random) == exchange.reply);
    }
  }

  const uint64_t seed_ = test::begin_with_seed();
  const test::NarrowSockets sockets_ = test::connect_narrow_sockets(seed_, std::get<1>(GetParam()));
};
INSTANTIATE_TEST_SUITE_P(Streams, NarrowSockets, testing::Combine(both_backends(), testing::Bool()),
                         [](const auto& each) {
                           return (std::get<1>(each.param) ? "Tls" : "Plain") +
                                  testing::PrintToString(std::get<0>(each.param));
                         });

TEST_P(NarrowSockets, Exchanges_ClientSendsOnlyAfterTheWholeReply_AllArriveWithoutAStall) {
  const std::vector<Exchange> exchanges = draw_exchanges();
  const auto client = std::async(std::launch::async, [&] { play_client(exchanges); });
  std::mt19937_64 random(seed_ + 2);
  const End brick(sockets_.brick.get(), std::get<0>(GetParam()), sockets_.brick_tls.get());
  for (const Exchange& exchange : exchanges) {
    ASSERT_TRUE(brick.receive(exchange.request.size(), 20'000, random) == exchange.request);
    const auto reply = std::span(exchange.reply);
    const size_t cut = random() % reply.size();
    wire::Gather parts{};
    parts.add(reply.data(), cut);
    parts.add(reply.data() + cut, reply.size() - cut);
    brick.stream().begin_send(parts, {});
    // Most replies are finished by the wait for the next request.
    if ((reply.size() != wire::kDataMax && random() % 3 == 0) || &exchange == &exchanges.back()) {
      ASSERT_TRUE(brick.stream().finish_send(deadline_us()));
    }
  }
}

// The requests fill one direction while each reply fills the other.
TEST_P(NarrowSockets, Exchanges_BuffersAreFullInBothDirections_AllArriveWithoutAStall) {
  const std::vector<Exchange> exchanges = draw_exchanges();
  Bytes requests, replies;
  for (const Exchange& exchange : exchanges) {
    requests.insert(requests.end(), exchange.request.begin(), exchange.request.end());
    replies.insert(replies.end(), exchange.reply.begin(), exchange.reply.end());
  }
  const Bytes sent = test::seal(sockets_.client_tls.get(), requests);
  const auto sender = std::async(std::launch::async, [&] {
    SocketStream raw(sockets_.client.get());
    raw.begin_send(wire::gather(sent), {});
    EXPECT_TRUE(raw.finish_send(deadline_us()));
  });
  const auto receiver = std::async(std::launch::async, [&] {
    std::mt19937_64 random(seed_ + 1);
    const End client(sockets_.client.get(), Backend::kSockets, sockets_.client_tls.get());
    EXPECT_TRUE(client.receive(replies.size(), 700, random) == replies);
  });
  std::mt19937_64 random(seed_ + 2);
  const End brick(sockets_.brick.get(), std::get<0>(GetParam()), sockets_.brick_tls.get());
  for (const Exchange& exchange : exchanges) {
    ASSERT_TRUE(brick.receive(exchange.request.size(), 20'000, random) == exchange.request);
    brick.stream().begin_send(wire::gather(exchange.reply), {});
  }
  ASSERT_TRUE(brick.stream().finish_send(deadline_us()));
}

}  // namespace
}  // namespace voldfs::server
