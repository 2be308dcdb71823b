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

// Brings pages of files into the page cache, many at once, through one io_uring and its thread. Where the kernel
// refuses that, the caller's thread reads. An error is left to whoever needs the page. Any thread.
class PageReader {
 public:
  struct Page {
    std::shared_ptr<const unique_fd> file;
    uint64_t offset = 0;
    std::shared_ptr<void> waiter;  // is released when the page is there
  };

  PageReader();
  ~PageReader();  // waits for all pages
  PageReader(const PageReader&) = delete;
  PageReader& operator=(const PageReader&) = delete;

  void read(Page page);

 private:
  struct Read {
    Page page;
    std::byte sink{};
  };

  void start();
  void run();
  bool submit_waiting(size_t& in_flight);  // false: it is to stop, and nothing waits
  void wake() const;

  std::once_flag started_;
  std::unique_ptr<io_uring> ring_;  // null: there is none
  unique_fd wakeup_;                // an eventfd
  Mutex<LockLevel::kLeaf> mutex_;
  std::deque<Page> waiting_ GUARDED_BY(mutex_);
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace voldfs::replica
