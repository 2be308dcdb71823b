#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "fuse/transport/idle_wait.h"
#include "fuse/transport/transport.h"

// FUSE over io_uring (kernel 6.14 and later, with /sys/module/fuse/parameters/enable_uring = Y): requests and replies
// change hands in memory that both sides have mapped, with one system call for a reply and the next request.
// Documentation/filesystems/fuse/fuse-io-uring.rst of the kernel.
namespace voldfs::fuse {

// Whether this process may have rings of the kind that RingTransport needs, and may run on every CPU: requests from a
// CPU where it may not could be left lying (fetch_what_waits). Once the kernel's offer is accepted there is no way
// back.
bool can_make_rings();

// The queue of one CPU: the kernel puts a request into the queue of the CPU that the application runs on. Each channel
// is one entry of the queue, with an io_uring of its own, and belongs to one worker for good: an entry cannot be taken
// back from the kernel, so the worker that has opened it listens to it until the mount ends.
class RingTransport final : public Transport {
 public:
  // Numbers of files that the kernel has, if there are any.
  using KnownFiles = std::function<std::vector<uint64_t>()>;
  // `device`: of the mount, outlives this. Workers run on CPU `queue`. `load`: outlives this too; null: they do not
  // wait with SCHED_IDLE (idle_wait.h).
  RingTransport(int device, unsigned queue, MachineLoad* load, KnownFiles known_files)
      : device_(device), queue_(queue), known_files_(std::move(known_files)) {
    if (load) idle_budget_.emplace(*load);
  }

  Result<std::shared_ptr<Channel>> open_channel() override;
  bool channels_are_reusable() const override { return false; }

 private:
  const int device_;
  const unsigned queue_;
  const KnownFiles known_files_;
  std::optional<IdleWaitBudget> idle_budget_;
};

}  // namespace voldfs::fuse
