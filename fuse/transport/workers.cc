#include "fuse/transport/workers.h"

#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/mman.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <new>

#include "brick/base/clock.h"
#include "brick/client/limits.h"
#include "fuse/protocol/fuse_protocol.h"
#include "fuse/protocol/limits.h"
#include "fuse/transport/reply_hook.h"

namespace voldfs::fuse {
namespace {

constexpr size_t kPageBytes = 4096;
// The page that ends with a request's headers, its payload, and the reply's payload.
constexpr size_t kBytes = kPageBytes + kPayloadMax + kPageBytes + kPayloadMax;

static_assert(client::kDownWaitsMax < kWorkersMax);

}  // namespace

WorkerBuffers::WorkerBuffers() {
  void* memory = ::mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (memory == MAP_FAILED) throw std::bad_alloc();
  memory_ = static_cast<std::byte*>(memory);
}

WorkerBuffers::~WorkerBuffers() { ::munmap(memory_, kBytes); }

std::span<std::byte> WorkerBuffers::request() {
  const size_t start = kPageBytes - protocol::kWriteHeaderSize;
  return {memory_ + start, kBytes - kPayloadMax - start};
}

std::span<std::byte> WorkerBuffers::payload() {
  if (!channel_room_.empty()) return channel_room_;
  return {memory_ + kBytes - kPayloadMax, kPayloadMax};
}

WorkerBuffers& WorkerBuffers::current() { return *current_; }

Workers::Workers(Transport& transport, Process process) : transport_(transport), process_(std::move(process)) {}

Workers::~Workers() { wait(0); }

Result<void> Workers::start() { return spawn(); }

bool Workers::wait(uint32_t timeout_ms) {
  std::unique_lock lock(mutex_);
  const auto over = [this] { return threads_ == 0; };
  if (timeout_ms == 0) {
    changed_.wait(lock, over);
    return true;
  }
  return changed_.wait_for(lock, std::chrono::milliseconds(timeout_ms), over);
}

bool Workers::wait(std::span<Workers* const> all, uint32_t timeout_ms) {
  const int64_t end_ms = boottime_ms() + timeout_ms;
  return std::all_of(all.begin(), all.end(), [&](Workers* workers) {
    return workers->wait(timeout_ms == 0 ? 0 : static_cast<uint32_t>(std::max<int64_t>(1, end_ms - boottime_ms())));
  });
}

void Workers::wait_over() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return over_.load(); });
}

void Workers::abandon_parked() { abandon_.request_stop(); }

Result<std::shared_ptr<Channel>> Workers::take_channel() {
  {
    std::lock_guard lock(mutex_);
    if (!channels_.empty()) {
      auto channel = std::move(channels_.back());
      channels_.pop_back();
      return channel;
    }
  }
  return transport_.open_channel();
}

struct Workers::Thread {
  Workers* workers;
  std::shared_ptr<Channel> channel;

  static void* start(void* argument) {
    std::unique_ptr<Thread> self(static_cast<Thread*>(argument));
    Workers* const workers = self->workers;
    workers->run(self->channel);
    {
      std::lock_guard lock(workers->mutex_);
      if (!workers->over_ && !workers->abandon_.stop_requested())
        workers->channels_.push_back(std::move(self->channel));
    }
    self.reset();
    workers->ended();
    return nullptr;
  }
};

void Workers::ended() {
  std::lock_guard lock(mutex_);
  live_.fetch_sub(1, std::memory_order_relaxed);
  if (--threads_ == 0) changed_.notify_all();  // under the lock: who waits may destroy this right after
}

Result<void> Workers::spawn() {
  auto channel = take_channel();
  if (!channel) return fail(channel.error());
  auto thread = std::make_unique<Thread>(Thread{this, std::move(*channel)});
  pthread_attr_t attributes;
  ::pthread_attr_init(&attributes);
  ::pthread_attr_setstacksize(&attributes, kWorkerStackBytes);
  ::pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
  {
    std::lock_guard lock(mutex_);
    threads_++;
  }
  live_.fetch_add(1, std::memory_order_relaxed);
  calm_.store(0, std::memory_order_relaxed);
  idle_.fetch_add(1);
  pthread_t id;
  const int error = ::pthread_create(&id, &attributes, &Thread::start, thread.get());
  ::pthread_attr_destroy(&attributes);
  if (error != 0) {
    idle_.fetch_sub(1);
    ended();
    return fail(error);
  }
  thread.release();
  return {};
}

// The last idle worker, before it turns to its request, sees to it that another one waits for the next.
void Workers::begin_request(WorkerBuffers& own) {
  const bool was_last = idle_.fetch_sub(1) <= 1, are_enough = live_ >= kWorkersMax;
  own.is_followed_ = !was_last || are_enough || spawn().has_value();
  own.is_last_ = was_last && (are_enough || !own.is_followed_);
}

// Who waits for a lock is not at work: what gives the lock back may be the next request of this very queue.
bool Workers::await_answer(Channel& channel) {
  live_.fetch_sub(1);
  if (idle_ == 0 && !spawn()) spdlog::warn("worker_not_started workers={}", count());
  channel.await_answer(abandon_.get_token());
  live_.fetch_add(1);
  return !abandon_.stop_requested();
}

// With many requests in flight the number of those who wait goes up and down all the time; a thread ended and made
// again each time costs more than the requests.
bool Workers::is_needless(unsigned idle) {
  if (idle < kIdleWorkersMax || !transport_.channels_are_reusable()) return false;
  return idle >= kIdleWorkersInBurstMax || calm_.fetch_add(1, std::memory_order_relaxed) >= kCalmRequests;
}

bool Workers::end_request() {
  unsigned idle = idle_.load(std::memory_order_relaxed);
  do {
    if (is_needless(idle)) return false;
  } while (!idle_.compare_exchange_weak(idle, idle + 1));
  return true;
}

void Workers::run(const std::shared_ptr<Channel>& channel) {
  ::pthread_setname_np(::pthread_self(), "voldfs-worker");
  WorkerBuffers buffers;
  WorkerBuffers::current_ = &buffers;
  for (;;) {
    const auto request = channel->receive(buffers.request());
    if (!request || request->empty()) {
      if (!request) spdlog::error("receive_failed error=\"{}\"", std::strerror(request.error().code));
      {
        std::lock_guard lock(mutex_);
        over_ = true;
      }
      changed_.notify_all();
      idle_.fetch_sub(1);
      break;
    }
    begin_request(buffers);
    if (!buffers.is_followed_) spdlog::warn("worker_not_started workers={}", count());
    {
      ReplyChannel reply_through(channel);
      buffers.channel_room_ = channel->payload_room();
      process_(*request);
      buffers.channel_room_ = {};
    }
    if (!channel->is_free() && !await_answer(*channel)) break;
    if (!end_request()) break;
  }
  run_reply_hook();
  WorkerBuffers::current_ = nullptr;
}

}  // namespace voldfs::fuse
