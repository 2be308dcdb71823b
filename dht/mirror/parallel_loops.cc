#include "dht/mirror/parallel_loops.h"

#include <algorithm>

namespace voldfs::dht {

ParallelLoops::ParallelLoops(size_t threads) {
  while (threads_.size() < threads) threads_.emplace_back([this] { help(); });
}

ParallelLoops::~ParallelLoops() {
  {
    const MutexLock lock(mutex_);
    is_stopped_ = true;
    has_work_.notify_all();
  }
  for (std::thread& thread : threads_) thread.join();
}

Result<void> ParallelLoops::for_all(size_t count, const LoopBody& body) {
  if (count <= 1) return count == 0 ? Result<void>() : body(0);
  Loop loop{count, body};
  MutexLock lock(mutex_);
  open_.push_back(&loop);
  for (size_t woken = 1; woken < std::min(count, threads_.size() + 1); ++woken) has_work_.notify_one();
  while (loop.has_item()) run_item(loop, lock);
  loop.ended.wait(lock, [&] { return loop.running == 0; });
  return loop.outcome;
}

void ParallelLoops::help() {
  MutexLock lock(mutex_);
  while (!is_stopped_) {
    if (open_.empty()) has_work_.wait(lock);
    else run_item(*open_.back(), lock);
  }
}

void ParallelLoops::run_item(Loop& loop, NativeLock<LockLevel::kLeaf>& lock) {
  const size_t index = loop.next++;
  if (!loop.has_item()) std::erase(open_, &loop);
  ++loop.running;
  lock.unlock();
  const Result<void> done = loop.body(index);
  lock.lock();
  if (!done && loop.outcome) {
    loop.outcome = done;
    std::erase(open_, &loop);
  }
  if (--loop.running == 0) loop.ended.notify_all();
}

}  // namespace voldfs::dht
