#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <future>
#include <memory>
#include <string>

#include "brick/base/clock.h"
#include "brick/server/net/ring_stream.h"
#include "brick/server/net/socket_stream.h"
#include "brick/server/net/stream_factory.h"
#include "tests/lib/failing_call.h"
#include "tests/unit/brick/server/backend.h"

namespace voldfs::server {
namespace {

class StreamTest : public testing::TestWithParam<Backend> {
 protected:
  static constexpr size_t kMoreThanASocketHolds = size_t{8} << 20;

  void SetUp() override {
    std::array<int, 2> ends{};
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()), 0);
    own = unique_fd(ends[0]);
    peer = unique_fd(ends[1]);
    if (GetParam() == Backend::kSockets) {
      stream = std::make_unique<SocketStream>(own.get());
      return;
    }
    auto ring = std::make_unique<RingStream>(own.get());
    ASSERT_TRUE(ring->open());
    stream = std::move(ring);
  }

  static int64_t soon() { return monotonic_us() + 20'000; }
  static int64_t late() { return monotonic_us() + 30'000'000; }

  // Begins to send that many bytes, in three parts.
  void begin_send(size_t size, unique_fd descriptor = {}) {
    sent.resize(size);
    for (size_t i = 0; i < size; ++i) sent[i] = static_cast<char>(i % 251);
    wire::Gather message{};
    message.add(sent.data(), 1);
    message.add(sent.data() + 1, size / 2);
    message.add(sent.data() + 1 + size / 2, size - 1 - size / 2);
    stream->begin_send(message, std::move(descriptor));
  }

  struct Taken {
    std::string bytes;
    std::vector<unique_fd> descriptors;
  };
  // What the peer receives, in small pieces, until it has `size` bytes or the stream ends.
  Taken take(size_t size) const {
    Taken taken;
    while (taken.bytes.size() < size) {
      std::array<char, 4096> piece{};
      alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
      iovec part{piece.data(), piece.size()};
      msghdr message{nullptr, 0, &part, 1, control.data(), control.size(), 0};
      const ssize_t more = ::recvmsg(peer.get(), &message, MSG_CMSG_CLOEXEC);
      if (more <= 0) break;
      taken.bytes.append(piece.data(), static_cast<size_t>(more));
      if (const cmsghdr* rights = CMSG_FIRSTHDR(&message)) {
        int descriptor = -1;
        std::memcpy(&descriptor, CMSG_DATA(rights), sizeof descriptor);
        taken.descriptors.emplace_back(descriptor);
      }
    }
    return taken;
  }

  struct Pipe {
    unique_fd reader, writer;
    bool has_writer() const {
      pollfd state{reader.get(), POLLIN, 0};
      return ::poll(&state, 1, 0) == 0 || (state.revents & POLLHUP) == 0;
    }
  };
  static Pipe make_pipe() {
    std::array<int, 2> ends{-1, -1};
    EXPECT_EQ(::pipe2(ends.data(), O_CLOEXEC), 0);
    return {unique_fd(ends[0]), unique_fd(ends[1])};
  }

  unique_fd own, peer;
  std::string sent;
  std::array<std::byte, 16> input{};
  std::unique_ptr<Stream> stream;  // last: it borrows the others
};
INSTANTIATE_TEST_SUITE_P(Streams, StreamTest, both_backends(), testing::PrintToStringParamName());

TEST_P(StreamTest, Send_MoreThanTheSocketHolds_ArrivesWholeWithOneDescriptor) {
  Pipe pipe = make_pipe();
  auto taking = std::async(std::launch::async, [&] { return take(kMoreThanASocketHolds); });
  begin_send(kMoreThanASocketHolds, std::move(pipe.writer));
  EXPECT_TRUE(stream->finish_send(late()));
  ::shutdown(own.get(), SHUT_WR);
  Taken taken = taking.get();
  EXPECT_TRUE(taken.bytes == sent);
  EXPECT_EQ(taken.descriptors.size(), 1u);
  EXPECT_TRUE(pipe.has_writer());
  taken.descriptors.clear();
  stream.reset();
  EXPECT_FALSE(pipe.has_writer());
}

TEST_P(StreamTest, Receive_WithASendUnderWay_FinishesBoth) {
  ASSERT_EQ(::send(peer.get(), "next", 4, 0), 4);
  auto taking = std::async(std::launch::async, [&] { return take(kMoreThanASocketHolds); });
  begin_send(kMoreThanASocketHolds);
  stream->begin_receive(input);
  EXPECT_TRUE(stream->receiving());
  EXPECT_EQ(stream->finish_receive(late(), late()), size_t{4});
  EXPECT_FALSE(stream->receiving());
  EXPECT_EQ(std::memcmp(input.data(), "next", 4), 0);
  ::shutdown(own.get(), SHUT_WR);
  EXPECT_TRUE(taking.get().bytes == sent);
}

TEST_P(StreamTest, Receive_PeerIsSilent_TimesOut) {
  const int64_t deadline_us = soon();
  stream->begin_receive(input);
  EXPECT_EQ(stream->finish_receive(deadline_us, 0), Result<size_t>(fail(ETIMEDOUT)));
  EXPECT_GE(monotonic_us(), deadline_us);
}

TEST_P(StreamTest, Receive_ReplyHasLeft_OutlastsTheSendsDeadline) {
  const int64_t send_deadline_us = soon(), deadline_us = send_deadline_us + 50'000;
  begin_send(10);
  stream->begin_receive(input);
  EXPECT_EQ(stream->finish_receive(deadline_us, send_deadline_us), Result<size_t>(fail(ETIMEDOUT)));
  EXPECT_GE(monotonic_us(), deadline_us);
  EXPECT_EQ(take(10).bytes, sent);
}

TEST_P(StreamTest, Send_PeerTakesNothing_TimesOut) {
  begin_send(kMoreThanASocketHolds);
  stream->begin_receive(input);
  EXPECT_EQ(stream->finish_receive(0, soon()), Result<size_t>(fail(ETIMEDOUT)));
}

TEST_P(StreamTest, Send_PeerHasClosed_IsEPIPEAndClosesTheDescriptor) {
  Pipe pipe = make_pipe();
  peer.reset();
  begin_send(10, std::move(pipe.writer));
  const auto done = stream->finish_send(late());
  ASSERT_FALSE(done);
  EXPECT_EQ(done.error().code, EPIPE);
  stream.reset();
  EXPECT_FALSE(pipe.has_writer());
}

TEST_P(StreamTest, Send_ShutDownByAnotherThread_Ends) {
  const auto cutting = std::async(std::launch::async, [&] {
    take(1);
    ::shutdown(own.get(), SHUT_RDWR);
  });
  begin_send(kMoreThanASocketHolds);
  const auto done = stream->finish_send(0);
  ASSERT_FALSE(done);
  EXPECT_EQ(done.error().code, EPIPE);
}

TEST_P(StreamTest, Receive_ShutDownByAnotherThread_IsTheEnd) {
  const auto stopping = std::async(std::launch::async, [&] {
    take(10);
    ::shutdown(own.get(), SHUT_RD);
  });
  begin_send(10);
  stream->begin_receive(input);
  EXPECT_EQ(stream->finish_receive(0, 0), size_t{0});
}

TEST(StreamFactoryTest, Make_RingIsRefusedMeanwhile_FallsBackForThatConnectionAlone) {
  StreamFactory factory;
  const auto makes_ring = [&] { return dynamic_cast<RingStream*>(factory.make(-1).get()) != nullptr; };
  EXPECT_TRUE(makes_ring());
  test::with_failing_call({SYS_io_uring_setup, ENOMEM}, [&] { EXPECT_FALSE(makes_ring()); });
  EXPECT_TRUE(makes_ring());
}

}  // namespace
}  // namespace voldfs::server
