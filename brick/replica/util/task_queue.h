#pragma once

#include <deque>
#include <functional>
#include <thread>
#include <vector>

#include "brick/replica/util/lock_order.h"

namespace voldfs::replica {

// Runs tasks that block on the disk, and begins them in order. Threads are made as they are needed. Any thread.
class TaskQueue {
 public:
  TaskQueue(const char* thread_name, size_t threads_max) : thread_name_(thread_name), threads_max_(threads_max) {}
  ~TaskQueue();  // runs what is left
  TaskQueue(const TaskQueue&) = delete;
  TaskQueue& operator=(const TaskQueue&) = delete;

  void add(std::function<void()> task);
  bool is_idle() const;
  void await_idle();

 private:
  void work();

  const char* const thread_name_;
  const size_t threads_max_;

  mutable Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable added_, idle_;
  std::deque<std::function<void()>> waiting_;  // guarded by mutex_, as all below
  size_t unfinished_ = 0;
  bool is_stopping_ = false;
  std::vector<std::thread> threads_;
};

}  // namespace voldfs::replica
