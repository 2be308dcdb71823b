#include "brick/base/task_pool.h"

#include <pthread.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

namespace voldfs {

void TaskPool::run(std::chrono::milliseconds after, Task task, uint16_t lane) {
  const MutexLock lock(mutex_);
  if (is_stopped_) return;
  lanes_[lane].waiting.emplace(Clock::now() + after, std::move(task));
  ++unfinished_;
  staff(lane);
  lanes_[lane].changed.notify_one();
}

void TaskPool::see_to_thread() {
  if (!lacks_thread_.load(std::memory_order_relaxed)) return;
  const MutexLock lock(mutex_);
  for (const auto& [number, lane] : lanes_) staff(number);
  lacks_thread_ =
      std::ranges::any_of(lanes_, [this](const auto& each) { return each.second.lacks_thread(threads_max_); });
}

void TaskPool::staff(uint16_t number) try {
  for (Lane& lane = lanes_[number]; lane.lacks_thread(threads_max_); ++lane.threads)
    threads_.emplace_back([this, number] { work(number); });
} catch (const std::system_error& error) {
  if (!lacks_thread_.exchange(true)) spdlog::warn("thread_missing tasks=late error=\"{}\"", error.code().message());
}

bool TaskPool::is_idle(std::chrono::milliseconds wait) {
  see_to_thread();
  MutexLock lock(mutex_);
  if (unfinished_ != 0 && wait.count() != 0) idle_.wait_for(lock, wait);
  return unfinished_ == 0;
}

void TaskPool::await_idle() {
  while (!is_idle(std::chrono::seconds(1))) continue;  // each round tries to start a missing thread
}

void TaskPool::stop() {
  decltype(Lane::waiting) dropped;
  MutexLock lock(mutex_);
  is_stopped_ = true;
  for (auto& [number, lane] : lanes_) {
    dropped.merge(lane.waiting);
    lane.changed.notify_all();
  }
  unfinished_ -= dropped.size();
  std::vector<std::thread> ending = std::exchange(threads_, {});
  lock.unlock();
  dropped.clear();  // a running task may wait for what they hold
  for (std::thread& thread : ending) thread.join();
}

void TaskPool::work(uint16_t number) {
  if (name_ != nullptr) ::pthread_setname_np(::pthread_self(), name_);
  // A thread inherits the CPUs of the one that starts it, and a mount's worker keeps to the CPU of its application.
  // There the tasks would take the application's time while other CPUs are idle.
  if (cpu_set_t cpus; ::sched_getaffinity(::getpid(), sizeof cpus, &cpus) == 0)
    ::sched_setaffinity(0, sizeof cpus, &cpus);
  MutexLock lock(mutex_);
  for (Lane& lane = lanes_[number]; !is_stopped_;) {
    if (lane.waiting.empty()) {
      lane.changed.wait(lock);
    } else if (const auto due = lane.waiting.begin()->first; Clock::now() < due) {
      lane.changed.wait_until(lock, due);
    } else {
      Task task = std::move(lane.waiting.extract(lane.waiting.begin()).mapped());
      ++lane.running;
      lock.unlock();
      std::exchange(task, nullptr)();
      lock.lock();
      --lane.running;
      if (--unfinished_ == 0) idle_.notify_all();
    }
  }
}

}  // namespace voldfs
