#include "dht/util/later.h"

#include <sched.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <system_error>
#include <utility>

namespace voldfs::dht {

namespace {

// A thread inherits the CPUs of the one that starts it, and a mount's worker keeps to the CPU of its application. There
// the tasks would take the application's time while other CPUs are idle.
void use_cpus_of_process() {
  cpu_set_t cpus;
  if (::sched_getaffinity(::getpid(), sizeof cpus, &cpus) == 0)
    static_cast<void>(::sched_setaffinity(0, sizeof cpus, &cpus));
}

}  // namespace

void Later::run(std::chrono::milliseconds after, std::function<void()> task) {
  std::lock_guard lock(mutex_);
  if (stopped_) return;
  tasks_.emplace(Clock::now() + after, std::move(task));
  if (!thread_.joinable()) start();
  changed_.notify_one();
}

void Later::see_to_thread() {
  if (!is_missing_.load(std::memory_order_relaxed)) return;
  std::lock_guard lock(mutex_);
  if (!stopped_ && !thread_.joinable()) start();
}

void Later::start() {
  try {
    thread_ = std::thread([this] { loop(); });
    is_missing_ = false;
  } catch (const std::system_error& error) {
    if (!is_missing_.exchange(true)) spdlog::warn("thread_missing tasks=late error=\"{}\"", error.code().message());
  }
}

void Later::stop() {
  std::thread thread;
  {
    std::lock_guard lock(mutex_);
    stopped_ = true;
    tasks_.clear();
    thread = std::move(thread_);
    changed_.notify_one();
  }
  if (thread.joinable()) thread.join();
}

void Later::loop() {
  use_cpus_of_process();
  std::unique_lock lock(mutex_);
  while (!stopped_) {
    if (tasks_.empty()) {
      changed_.wait(lock);
      continue;
    }
    const auto due = tasks_.begin()->first;
    if (Clock::now() < due) {
      changed_.wait_until(lock, due);
      continue;
    }
    auto task = std::move(tasks_.begin()->second);
    tasks_.erase(tasks_.begin());
    lock.unlock();
    task();
    lock.lock();
  }
}

}  // namespace voldfs::dht
