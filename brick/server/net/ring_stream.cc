#include "brick/server/net/ring_stream.h"

#include <sys/socket.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/ring_wait.h"
#include "brick/base/thread_sanitizer.h"
#include "brick/server/state/limits.h"

namespace voldfs::server {

Result<void> RingStream::open() {
  const unsigned flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN;
  const int error = ::io_uring_queue_init(kLaneRingEntries, &ring_, flags);
  if (error < 0) return fail(-error);
  open_ = true;
  if (const int entered = try_enter(ring_); entered < 0) return fail(-entered);
  return {};
}

RingStream::~RingStream() {
  if (!open_) return;
  if (send_.pending || receive_.pending) ::shutdown(socket_, SHUT_RDWR);
  while (send_.pending || receive_.pending) {
    if (!submit_and_wait(1, 0)) break;
  }
  // A close that is linked to the last send may not have run yet. The ring's end would cancel it and leak the
  // descriptor.
  try_enter(ring_);
  ::io_uring_queue_exit(&ring_);
}

io_uring_sqe* RingStream::entry(Completion& completion) {
  io_uring_sqe* sqe = ::io_uring_get_sqe(&ring_);
  if (sqe == nullptr) std::abort();  // three operations at most are ever under way
  completion.pending = true;
  return sqe;
}

void RingStream::begin_receive(std::span<std::byte> into) {
  io_uring_sqe* sqe = entry(receive_);
  ::io_uring_prep_recv(sqe, socket_, into.data(), into.size(), 0);
  ::io_uring_sqe_set_data(sqe, &receive_);
}

void RingStream::begin_send(wire::Gather message, unique_fd descriptor) {
  sending_ = message;
  descriptor_ = std::move(descriptor);
  prepare_send();
}

// finish_receive() waits for two completions, and the peer sends nothing before it has the whole reply. So a send that
// meets a full socket must wake this thread by itself. A request that is linked to each send sees to that in both
// cases:
// - The kernel goes on with the send in task work. Newer kernels count such work as only one of the two completions,
//   and let the thread sleep, unless the request has a link (IOU_F_TWQ_LAZY_WAKE in io_uring/io_uring.c).
// - The send completes short in spite of MSG_WAITALL. The kernel then cancels the linked request, which gives the
//   second completion. After a whole send that request is silent.
//
// The linked request closes the descriptor, if there is one. A system call of its own between send and receive would
// let the peer, which the send wakes, run on this CPU before this thread sleeps, and the scheduler then takes the
// peer's caller elsewhere.
void RingStream::prepare_send() {
  io_uring_sqe* const send = entry(send_);
  ::io_uring_prep_sendmsg(send, socket_, message_.prepare(sending_, descriptor_.get()), MSG_NOSIGNAL | MSG_WAITALL);
  ::io_uring_sqe_set_data(send, &send_);
  send->flags |= IOSQE_IO_LINK;

  io_uring_sqe* const linked = ::io_uring_get_sqe(&ring_);
  if (linked == nullptr) std::abort();  // as in entry()
  if (descriptor_) {
    tsan::will_close(descriptor_.get());
    ::io_uring_prep_close(linked, descriptor_.get());
  } else {
    ::io_uring_prep_nop(linked);
  }
  ::io_uring_sqe_set_data(linked, nullptr);
  linked->flags |= IOSQE_CQE_SKIP_SUCCESS;
}

// Takes off what the completed send has carried. The descriptor has left with the first byte.
void RingStream::note_sent() {
  if (send_.result <= 0) return;
  sending_.advance(static_cast<size_t>(send_.result));
  if (sending_.bytes == 0) static_cast<void>(descriptor_.release());  // the linked request closes it
  else descriptor_.reset();
}

// Begins again if a send has completed and something is left.
Result<void> RingStream::continue_send() {
  if (send_.pending || sending_.bytes == 0) return {};
  if (send_.result < 0 && send_.result != -EINTR && send_.result != -EAGAIN) return fail(-send_.result);
  prepare_send();
  return {};
}

Result<void> RingStream::finish_send(int64_t deadline_us) {
  for (;;) {
    if (auto sent = continue_send(); !sent) return sent;
    if (!send_.pending) return {};
    if (auto waited = submit_and_wait(1, deadline_us); !waited) return waited;
  }
}

Result<size_t> RingStream::finish_receive(int64_t deadline_us, int64_t send_deadline_us) {
  for (;;) {
    if (auto sent = continue_send(); !sent) return fail(sent.error());
    if (!receive_.pending) {
      // Its caller will use the reply's memory again.
      if (auto sent = finish_send(send_deadline_us); !sent) return fail(sent.error());
      if (receive_.result < 0) return fail(-receive_.result);
      return static_cast<size_t>(receive_.result);
    }
    // With a reply on its way both are awaited together: one system call for one request.
    const bool sending = send_.pending;
    const int64_t until = sending ? send_deadline_us : deadline_us;
    auto waited = submit_and_wait(sending ? 2 : 1, until);
    if (waited) continue;
    // The peer has taken the reply and is silent since: it may be.
    if (sending && !send_.pending && waited.error().code == ETIMEDOUT) continue;
    return fail(waited.error());
  }
}

Result<void> RingStream::submit_and_wait(unsigned count, int64_t deadline_us) {
  const int64_t left_us = deadline_us == 0 ? 0 : std::max<int64_t>(deadline_us - monotonic_us(), 0);
  const __kernel_timespec left{left_us / 1'000'000, left_us % 1'000'000 * 1000};
  const int error = voldfs::submit_and_wait(ring_, count, deadline_us == 0 ? nullptr : &left);
  reap();
  if (error == -ETIME) return fail(ETIMEDOUT);
  if (error < 0 && error != -EINTR && error != -EAGAIN && error != -EBUSY) return fail(-error);
  return {};
}

void RingStream::reap() {
  io_uring_cqe* cqe;
  unsigned head, seen = 0;
  io_uring_for_each_cqe(&ring_, head, cqe) {
    auto* completion = static_cast<Completion*>(::io_uring_cqe_get_data(cqe));
    ++seen;
    if (completion == nullptr) continue;
    completion->pending = false;
    completion->result = cqe->res;
    if (completion == &send_) note_sent();
  }
  ::io_uring_cq_advance(&ring_, seen);
}

}  // namespace voldfs::server
