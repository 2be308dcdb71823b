#pragma once

#include <mutex>

#include "brick/base/unique_fd.h"
#include "fuse/transport.h"

namespace voldfs::fuse {

// Requests by read(2), replies by writev(2). Each worker has a descriptor of its own (FUSE_DEV_IOC_CLONE), so that
// the kernel keeps the requests in hand by worker and not behind one lock. Any thread.
class DevFuseTransport final : public Transport {
 public:
  // `device`: an open /dev/fuse that is mounted.
  explicit DevFuseTransport(unique_fd device);

  Result<std::shared_ptr<Channel>> open_channel() override;
  // The device itself: for INIT, and for notifications from threads that work on no request.
  const std::shared_ptr<Channel>& first_channel() const { return first_; }
  int device() const;
  // Call when requests come by rings, and little else than FORGET here, before channels are opened. The kernel sends
  // one after each unlink, and waking a thread for it takes a fifth of the unlink's time. So channels read in turns,
  // and pause after a FORGET: the kernel gathers the next ones. An INTERRUPT may be late by that millisecond.
  void gather_forgets() { turn_ = std::make_shared<std::mutex>(); }

 private:
  std::shared_ptr<Channel> first_;
  std::shared_ptr<std::mutex> turn_;  // null: all channels read at once
};

}  // namespace voldfs::fuse
