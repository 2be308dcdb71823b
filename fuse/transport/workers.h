#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <stop_token>
#include <vector>

#include "fuse/transport/transport.h"

namespace voldfs::fuse {

// A worker's buffers, for a request and for a reply's payload. Pages are used only once touched.
class WorkerBuffers {
 public:
  WorkerBuffers();
  ~WorkerBuffers();
  WorkerBuffers(const WorkerBuffers&) = delete;
  WorkerBuffers& operator=(const WorkerBuffers&) = delete;

  // Begins where a write's data falls on a page.
  std::span<std::byte> request();
  std::span<std::byte> payload();  // kPayloadMax bytes, on a page; of the channel, where it has room

  // Those of this thread. REQUIRES: it is a worker.
  static WorkerBuffers& current();

  // Another worker takes the next request while this one is at work. False: the system has no thread left.
  bool is_followed() const { return is_followed_; }
  // None does, for that reason or because there are kWorkersMax.
  bool is_last() const { return is_last_; }

 private:
  friend class Workers;
  std::byte* memory_;
  std::span<std::byte> channel_room_;
  bool is_followed_ = true, is_last_ = false;
  inline static thread_local WorkerBuffers* current_ = nullptr;
};

// The threads that serve the mount. Each takes a request from a channel of its own, does what it asks, blocking, and
// answers it. However many are at work, one more waits for the next request, up to kWorkersMax; when more than
// kIdleWorkersMax wait for long, they end one by one. Any thread.
class Workers {
 public:
  using Process = std::function<void(std::span<std::byte> request)>;

  Workers(Transport& transport, Process process);
  ~Workers();  // REQUIRES: the mount has ended
  Workers(const Workers&) = delete;
  Workers& operator=(const Workers&) = delete;

  Result<void> start();
  // Waits until the mount has ended and the last worker is gone; false after `timeout_ms` (0: without end).
  bool wait(uint32_t timeout_ms);
  // The same for several, which have that time together.
  static bool wait(std::span<Workers* const> all, uint32_t timeout_ms);
  // Waits until the mount has ended.
  void wait_over();
  // Ends the workers that wait with a parked request, now or later. REQUIRES: the mount has ended.
  void abandon_parked();
  unsigned count() const { return live_.load(std::memory_order_relaxed); }

 private:
  struct Thread;
  Result<void> spawn();
  void run(const std::shared_ptr<Channel>& channel);
  void begin_request(WorkerBuffers& own);
  bool await_answer(Channel& channel);  // false: the worker is to go
  bool end_request();                   // the same
  bool is_needless(unsigned idle);      // the worker that ends a request while so many wait
  Result<std::shared_ptr<Channel>> take_channel();
  void ended();

  Transport& transport_;
  const Process process_;
  std::atomic<unsigned> idle_ = 0;
  std::atomic<unsigned> live_ = 0;  // but for those that wait for the answer to a parked request
  std::atomic<unsigned> calm_ = 0;  // requests that ended since a worker was made, while more waited than need be
  std::atomic<bool> over_ = false;
  std::stop_source abandon_;

  std::mutex mutex_;
  std::condition_variable changed_;
  unsigned threads_ = 0;                            // guarded by mutex_
  std::vector<std::shared_ptr<Channel>> channels_;  // guarded by mutex_: of workers that have gone
};

}  // namespace voldfs::fuse
