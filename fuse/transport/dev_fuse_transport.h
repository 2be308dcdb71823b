#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>

#include "brick/base/unique_fd.h"
#include "fuse/transport/transport.h"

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

  // For when all that an application waits for comes by rings. Each unlink is followed by a FORGET, and to wake a
  // reader for it costs the application a tenth of the unlink. So from here on nobody reads for kForgetPauseUs after
  // one, and the kernel sends the next ones together. That ends with the first other request: a kernel that could not
  // set its rings up sends all of them here.
  void gather_forgets() { pause_->is_on = true; }

 private:
  class DeviceChannel;
  struct Pause {
    std::atomic<bool> is_on = false;
    std::mutex mutex;      // held while reading: a second reader would be woken all the same
    int64_t until_us = 0;  // guarded by mutex
  };

  const std::shared_ptr<Pause> pause_ = std::make_shared<Pause>();
  std::shared_ptr<Channel> first_;
};

}  // namespace voldfs::fuse
