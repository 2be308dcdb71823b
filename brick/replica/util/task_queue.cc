#include "brick/replica/util/task_queue.h"

#include <pthread.h>

#include "brick/store/disk/credentials.h"

namespace voldfs::replica {

TaskQueue::~TaskQueue() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  added_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

void TaskQueue::add(std::function<void()> task) {
  const std::lock_guard lock(mutex_);
  waiting_.push_back(std::move(task));
  if (++unfinished_ > threads_.size() && threads_.size() < threads_max_) threads_.emplace_back([this] { work(); });
  added_.notify_one();
}

bool TaskQueue::is_idle() const {
  const std::lock_guard lock(mutex_);
  return unfinished_ == 0;
}

void TaskQueue::await_idle() {
  std::unique_lock lock(mutex_);
  idle_.wait(lock, [this] { return unfinished_ == 0; });
}

void TaskQueue::work() {
  ::pthread_setname_np(::pthread_self(), thread_name_);
  const store::RootScope root;
  std::unique_lock lock(mutex_);
  for (;;) {
    added_.wait(lock, [this] { return is_stopping_ || !waiting_.empty(); });
    if (waiting_.empty()) return;
    const std::function<void()> task = std::move(waiting_.front());
    waiting_.pop_front();
    lock.unlock();
    task();
    lock.lock();
    if (--unfinished_ == 0) idle_.notify_all();
  }
}

}  // namespace voldfs::replica
