#include "fuse/transport/dev_fuse_transport.h"

#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fuse/protocol/fuse_protocol.h"

namespace voldfs::fuse {
namespace {

constexpr int kForgets = 100;

// A socket stands in for the device. A request is always there to be read, so the reader sleeps for its pauses alone.
class GatheredForgets : public testing::Test {
 protected:
  void SetUp() override {
    int ends[2];
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends), 0);
    kernel_.reset(ends[0]);
    transport_ = std::make_unique<DevFuseTransport>(unique_fd(ends[1]));
    transport_->gather_forgets();
  }
  void pass(uint32_t opcode) {
    protocol::InHeader header{};
    header.len = sizeof header, header.opcode = opcode;
    ASSERT_EQ(::write(kernel_.get(), &header, sizeof header), ssize_t{sizeof header});
    const auto request = transport_->first_channel()->receive(std::as_writable_bytes(std::span(&header, 1)));
    ASSERT_TRUE(request && request->size() == sizeof header);
  }
  bool pauses_after_forgets() {
    rusage before{}, after{};
    ::getrusage(RUSAGE_THREAD, &before);
    for (int i = 0; i < kForgets; ++i) pass(protocol::kOpForget);
    ::getrusage(RUSAGE_THREAD, &after);
    return after.ru_nvcsw - before.ru_nvcsw > kForgets / 2;
  }

  unique_fd kernel_;
  std::unique_ptr<DevFuseTransport> transport_;
};

TEST_F(GatheredForgets, AfterAnInterrupt_ReaderStillPauses) {
  pass(protocol::kOpInterrupt);
  EXPECT_TRUE(pauses_after_forgets());
}

TEST_F(GatheredForgets, AfterARequestThatRingsWouldHaveBrought_ReaderPausesNoMore) {
  pass(protocol::kOpOpen);
  EXPECT_FALSE(pauses_after_forgets());
}

}  // namespace
}  // namespace voldfs::fuse
