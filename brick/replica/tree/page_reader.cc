#include "brick/replica/tree/page_reader.h"

#include <liburing.h>
#include <poll.h>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <system_error>
#include <utility>

#include "brick/base/ring_wait.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

PageReader::PageReader() = default;

PageReader::~PageReader() {
  if (!ring_) return;
  {
    const MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  wake();
  thread_.join();
  ::io_uring_queue_exit(ring_.get());
}

void PageReader::read(Page page) {
  std::call_once(started_, [this] { start(); });
  if (!ring_) {
    std::byte sink{};
    if (::pread(page.file->get(), &sink, 1, static_cast<off_t>(page.offset)) < 0)
      spdlog::debug("prefetch_failed error={}", errno);
    return;
  }
  {
    const MutexLock lock(mutex_);
    waiting_.push_back(std::move(page));
  }
  wake();
}

void PageReader::start() {
  wakeup_.reset(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  auto ring = std::make_unique<io_uring>();
  if (!wakeup_ || ::io_uring_queue_init(kPrefetchedPagesMax + 1, ring.get(), 0) < 0) return;
  if (try_enter(*ring) >= 0) {
    ring_ = std::move(ring);
    try {
      thread_ = std::thread([this] { run(); });
      return;
    } catch (const std::system_error&) {
      ring = std::move(ring_);
    }
  }
  ::io_uring_queue_exit(ring.get());
}

// The write fails only if the counter is full, and in that case the thread is already awake.
void PageReader::wake() const { ::eventfd_write(wakeup_.get(), 1); }

void PageReader::run() {
  ::pthread_setname_np(::pthread_self(), "page_reader");
  size_t in_flight = 0;
  bool is_polling = false;
  while (submit_waiting(in_flight) || in_flight != 0) {
    if (!std::exchange(is_polling, true)) {
      io_uring_sqe* const poll = ::io_uring_get_sqe(ring_.get());
      ::io_uring_prep_poll_add(poll, wakeup_.get(), POLLIN);
      ::io_uring_sqe_set_data(poll, nullptr);
    }
    // What was not submitted stays in the ring for the next round.
    if (const int entered = submit_and_wait(*ring_, 1); entered < 0 && entered != -EINTR) ::usleep(1000);
    for (io_uring_cqe* done = nullptr; ::io_uring_peek_cqe(ring_.get(), &done) == 0;
         ::io_uring_cqe_seen(ring_.get(), done)) {
      if (const std::unique_ptr<Read> read{static_cast<Read*>(::io_uring_cqe_get_data(done))}) {
        --in_flight;
      } else {
        eventfd_t count = 0;
        ::eventfd_read(wakeup_.get(), &count);
        is_polling = false;
      }
    }
  }
}

bool PageReader::submit_waiting(size_t& in_flight) {
  const MutexLock lock(mutex_);
  for (; !waiting_.empty() && in_flight < kPrefetchedPagesMax; ++in_flight, waiting_.pop_front()) {
    auto read = std::make_unique<Read>(Read{std::move(waiting_.front())});
    io_uring_sqe* const entry = ::io_uring_get_sqe(ring_.get());
    ::io_uring_prep_read(entry, read->page.file->get(), &read->sink, 1, read->page.offset);
    ::io_uring_sqe_set_data(entry, read.release());
  }
  return !is_stopping_ || !waiting_.empty();
}

}  // namespace voldfs::replica
