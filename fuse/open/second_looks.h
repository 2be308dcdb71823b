#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <string_view>
#include <unordered_map>

#include "brick/base/task_pool.h"
#include "dht/volume.h"

namespace voldfs::fuse {

// A file may be replaced after its name was looked up and before the request comes that the lookup was for. The kernel
// then looks the path up once more, and tells the application ESTALE if that file has gone too (fs/namei.c,
// do_filp_open; linux/namei.h, retry_estale), which no local file system does. So a file that a thread looks up after
// ESTALE is opened before the kernel hears of it: what is open stays, whoever removes it. Any thread.
class SecondLooks {
 public:
  // Call before the thread is told ESTALE. 0, of another PID namespace, is no thread.
  void note(dht::Volume& volume, TaskPool& later, uint32_t thread);
  // As Volume::lookup. If it may be the thread's second look, a file that is found is held open for a while.
  Result<dht::Entry> lookup(dht::Volume& volume, const dht::NodePtr& dir, std::string_view name,
                            const dht::Caller& caller, dht::Grant* missing);

  // Whether an open for writing has to fail with ESTALE if the file has no name. The kernel may have come by a name
  // that is gone, and what is written would be lost. It then looks again; if it comes to the same file, it has come
  // through /proc/PID/fd or a handle, and the open succeeds.
  bool must_have_name(uint32_t thread, const dht::Node& file);
  // Call when such an open has failed.
  void note_nameless(uint32_t thread, const dht::Node& file);

 private:
  static constexpr int64_t kDueMs = 1'000;
  static constexpr size_t kThreadsMax = 1'024;  // at a time; further ones look up as always

  struct Look {
    int64_t end_ms = 0;                    // CLOCK_BOOTTIME
    std::array<dht::OpenFilePtr, 2> held;  // the last that it has found: a system call has two paths at most
  };

  bool is_due(uint32_t thread);
  dht::OpenFilePtr hold(uint32_t thread, dht::OpenFilePtr file);  // returns what is not held any more, or null
  void end_later(dht::Volume& volume, TaskPool& later, uint32_t thread);

  std::array<std::atomic<uint64_t>, kThreadsMax> nameless_{};  // hashes of a thread and the file that it was refused
  std::atomic<bool> used_ = false;
  std::mutex mutex_;
  std::unordered_map<uint32_t, Look> looks_;  // guarded by mutex_; by thread
};

}  // namespace voldfs::fuse
