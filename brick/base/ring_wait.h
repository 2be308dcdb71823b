#pragma once

#include <liburing.h>

#include <cstdint>

namespace voldfs {

// Whether the kernel (6.15 and later) can be told that a wait on this ring is not one for a disk.
inline bool can_avoid_iowait(const io_uring& ring) { return ring.features & 1u << 17; }  // IORING_FEAT_NO_IOWAIT

// Submits what is prepared, and waits for `count` completions or for `timeout` (null: without end). Returns below 0 as
// liburing does, -ETIME too; and may return with fewer completions.
//
// The kernel counts a CPU as waiting for I/O while a thread sleeps on a ring there, so that an idle mount or brick
// would show as 100 % iowait. liburing has a switch against that from 2.10 on; Debian's are older.
inline int submit_and_wait(io_uring& ring, unsigned count, const __kernel_timespec* timeout = nullptr) {
  constexpr unsigned kEnterNoIowait = 1u << 7;  // IORING_ENTER_NO_IOWAIT
  io_uring_sq& queue = ring.sq;
  queue.sqe_head = queue.sqe_tail;
  io_uring_smp_store_release(queue.ktail, queue.sqe_tail);
  io_uring_getevents_arg wait{};
  wait.ts = reinterpret_cast<uintptr_t>(timeout);
  const unsigned flags = IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG | (can_avoid_iowait(ring) ? kEnterNoIowait : 0);
  return ::io_uring_enter2(static_cast<unsigned>(ring.ring_fd), ::io_uring_sq_ready(&ring), count, flags,
                           reinterpret_cast<sigset_t*>(&wait), sizeof wait);
}

// Enters a new ring without work. A seccomp filter may permit io_uring_setup and refuse io_uring_enter. Returns below 0
// as liburing does.
inline int try_enter(io_uring& ring) { return submit_and_wait(ring, 0); }

}  // namespace voldfs
