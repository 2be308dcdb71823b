#include "fuse/transport/dev_fuse_transport.h"

#include <fcntl.h>
#include <sys/ioctl.h>

#include <chrono>
#include <cstdint>
#include <thread>

#include "brick/base/clock.h"
#include "fuse/protocol/fuse_protocol.h"
#include "fuse/protocol/limits.h"
#include "fuse/transport/reply_hook.h"

namespace voldfs::fuse {
namespace {

constexpr unsigned long kDevIocClone = _IOR(229, 0, uint32_t);  // FUSE_DEV_IOC_CLONE

uint32_t opcode_of(std::span<const std::byte> request) {
  if (request.size() < sizeof(protocol::InHeader)) return 0;
  return reinterpret_cast<const protocol::InHeader*>(request.data())->opcode;
}

}  // namespace

class DevFuseTransport::DeviceChannel final : public Channel {
 public:
  DeviceChannel(unique_fd device, std::shared_ptr<Pause> pause)
      : device_(std::move(device)), pause_(std::move(pause)) {}

  Result<std::span<std::byte>> receive(std::span<std::byte> buffer) override {
    run_reply_hook();
    if (!pause_->is_on) return read(buffer);
    std::lock_guard lock(pause_->mutex);
    std::this_thread::sleep_for(std::chrono::microseconds(pause_->until_us - monotonic_us()));
    const auto request = read(buffer);
    const uint32_t opcode = request ? opcode_of(*request) : 0;
    const bool is_forget = opcode == protocol::kOpForget || opcode == protocol::kOpBatchForget;
    if (is_forget) pause_->until_us = monotonic_us() + kForgetPauseUs;
    else if (opcode != protocol::kOpInterrupt) pause_->is_on = false;
    return request;
  }

  Result<void> send(const iovec* parts, int count) override {
    // The kernel takes a message whole or not at all.
    if (::writev(device_.get(), parts, count) < 0) return fail_errno();
    return {};
  }

  int device() const { return device_.get(); }

 private:
  Result<std::span<std::byte>> read(std::span<std::byte> buffer) const {
    for (;;) {
      const ssize_t size = ::read(device_.get(), buffer.data(), buffer.size());
      if (size >= 0) return buffer.first(static_cast<size_t>(size));
      switch (errno) {
        case ENOENT:  // the request was given up while it was copied
        case EINTR:
        case EAGAIN: continue;
        case ENODEV:        // unmounted
        case ECONNABORTED:  // through /sys/fs/fuse/connections/N/abort
          return std::span<std::byte>{};
        default: return fail_errno();
      }
    }
  }

  unique_fd device_;
  const std::shared_ptr<Pause> pause_;
};

DevFuseTransport::DevFuseTransport(unique_fd device)
    : first_(std::make_shared<DeviceChannel>(std::move(device), pause_)) {}

int DevFuseTransport::device() const { return static_cast<const DeviceChannel&>(*first_).device(); }

Result<std::shared_ptr<Channel>> DevFuseTransport::open_channel() {
  unique_fd clone(::open("/dev/fuse", O_RDWR | O_CLOEXEC));
  if (!clone) return fail_errno();
  uint32_t master = static_cast<uint32_t>(device());
  if (::ioctl(clone.get(), kDevIocClone, &master) < 0) return fail_errno();
  return std::make_shared<DeviceChannel>(std::move(clone), pause_);
}

}  // namespace voldfs::fuse
