#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"

struct io_uring;

namespace voldfs::replica {

// Loads pages of files into the page cache in the background, many at once, for the Prefetcher. It reads one byte of
// each page and discards it. Errors are ignored, because the code that later needs the page will get them itself.
//
// The first read() sets up an io_uring and a thread that serves it. If that fails, for example because the kernel
// forbids io_uring, read() reads the page on the caller's thread instead. Any thread may call read().
class PageReader {
 public:
  struct Page {
    std::shared_ptr<const unique_fd> file;
    uint64_t offset = 0;
    // This reference is released when the read has finished. To wait for several pages, give them all the same pointer
    // with a deleter that signals completion.
    std::shared_ptr<void> waiter;
  };

  PageReader();
  ~PageReader();  // Waits for all queued reads.
  PageReader(const PageReader&) = delete;
  PageReader& operator=(const PageReader&) = delete;

  // Queues the page, and normally returns without waiting for it.
  void read(Page page);

 private:
  struct Read {
    Page page;
    std::byte sink{};
  };

  void start();
  void run();
  // Moves queued pages into the ring, and adds their number to `in_flight`. Returns false if the reader is stopping and
  // the queue is empty.
  bool submit_waiting(size_t& in_flight);
  void wake() const;

  std::once_flag started_;
  std::unique_ptr<io_uring> ring_;  // Null before the first read, and if io_uring is unavailable.
  unique_fd wakeup_;                // An eventfd that wakes the thread.
  Mutex<LockLevel::kLeaf> mutex_;
  std::deque<Page> waiting_ GUARDED_BY(mutex_);
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace voldfs::replica
