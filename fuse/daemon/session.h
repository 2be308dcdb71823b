#pragma once

#include <fuse_lowlevel.h>

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "fuse/transport/dev_fuse_transport.h"
#include "fuse/protocol/fuse_protocol.h"
#include "fuse/ops/mount.h"
#include "fuse/transport/ring_transport.h"
#include "fuse/transport/workers.h"

namespace voldfs::fuse {

// A mounted /dev/fuse being served: libfuse's session, which decodes requests and encodes replies, over a
// transport of our own, and the workers. Made and ended by the main thread.
class Session {
 public:
  // Answers INIT and starts serving. The mount outlives the session.
  static Explained<std::unique_ptr<Session>> start(Mount& mount, unique_fd device);
  ~Session();  // REQUIRES: the mount has ended, or the process is about to
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // Waits until the mount has ended and everything is answered; false after `timeout_ms` (0: without end).
  bool wait(uint32_t timeout_ms);
  // Waits until the mount has ended; requests may still be at work. Nobody waits for a parked one from then on.
  void wait_over();
  // False once the kernel has ended the connection, by the last unmount or by an abort.
  bool is_connected() const;
  bool over_io_uring() const { return !queues_.empty(); }

 private:
  Session(Mount& mount, unique_fd device);
  Explained<void> negotiate();
  Explained<void> serve_caches();
  Result<void> start_workers();
  void process(std::span<std::byte> request);
  void interrupt_parked(uint64_t ticket);
  void process_statx(const protocol::InHeader& header, const protocol::StatxIn& in);

  Mount& mount_;
  DevFuseTransport transport_;
  Workers workers_;

  // FUSE over io_uring: a queue and its workers for each CPU; workers_ then get what still comes through /dev/fuse
  // (FORGET, INTERRUPT). Empty: everything does.
  struct Queue {
    Queue(int device, unsigned cpu, MachineLoad* load, RingTransport::KnownFiles known_files, Workers::Process process)
        : transport(device, cpu, load, std::move(known_files)), workers(transport, std::move(process)) {}
    RingTransport transport;
    Workers workers;
  };
  bool can_expire_ = false;    // the kernel has FUSE_EXPIRE_ONLY
  bool ring_offered_ = false;  // by the kernel's INIT, and taken by our answer
  MachineLoad load_;
  std::vector<std::unique_ptr<Queue>> queues_;
};

}  // namespace voldfs::fuse
