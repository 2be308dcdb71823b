#pragma once

#include <future>
#include <map>
#include <mutex>
#include <utility>

namespace voldfs::mgmt {

// Calls with the same key that overlap in time share one run of the work (as Go's x/sync/singleflight). Nothing is kept
// when it has ended. Any thread.
template <class Key, class Value>
class SingleFlight {
 public:
  // Runs `work` on this thread, unless it runs for the key already. The future has what it returns or throws.
  template <class Work>
  std::shared_future<Value> run(const Key& key, Work work) {
    std::promise<Value> promise;
    const std::shared_future<Value> result = promise.get_future();
    {
      const std::lock_guard lock(mutex_);
      const auto [running, is_first] = running_.try_emplace(key, result);
      if (!is_first) return running->second;
    }
    auto done = std::async(std::launch::deferred, std::move(work));
    done.wait();
    {
      const std::lock_guard lock(mutex_);
      running_.erase(key);  // first: a caller who has the answer and asks again gets a new one
    }
    try {
      promise.set_value(done.get());
    } catch (...) {
      promise.set_exception(std::current_exception());
    }
    return result;
  }

 private:
  std::mutex mutex_;
  std::map<Key, std::shared_future<Value>> running_;  // guarded by mutex_
};

}  // namespace voldfs::mgmt
