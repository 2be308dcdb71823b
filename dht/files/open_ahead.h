#pragma once

#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "dht/names/namespace.h"
#include "dht/prefetch/scans.h"

namespace voldfs::dht {

// Opens the next files of a scan in the background, with their content. The reply to such an open serves one open(2),
// if the brick would still say the same. Any thread; mutex_ comes before that of TaskPool.
class OpenAhead {
 public:
  static constexpr size_t kOpensMax = 64;      // under way or at hand
  static constexpr int64_t kUnusedMs = 1'000;  // then an open is closed again, after twice this at the latest

  explicit OpenAhead(const Namespace& ns) : ns_(ns) {}

  Scans& scans() { return scans_; }
  // Call when a file has been opened for reading through the network. The next ones are opened alike.
  void opened(const Node& node, uint32_t flags, const Caller& caller);
  // Empty: the brick has to be asked. Waits a little for a request that is under way.
  std::optional<wire::Reply> take(const NodePtr& node, uint32_t flags, const Caller& caller);
  void release_all();
  void stop();

  size_t size() const;  // opens under way or at hand

 private:
  struct Open {
    NodePtr node;
    uint32_t flags = 0;
    Caller opener;
    int64_t begun_ms = 0;
    bool is_answered = false;
    std::optional<wire::Reply> reply{};
  };

  void fetch(const NodePtr& dir, const std::string& name, uint32_t flags, const Caller& opener);
  void release_begun_before(int64_t time_ms);
  void schedule_sweep() REQUIRES(mutex_);

  const Namespace& ns_;
  Scans scans_;
  std::atomic<size_t> queued_ = 0;  // tasks of pool_
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<Id, Open> opens_ GUARDED_BY(mutex_);
  bool is_sweeping_ GUARDED_BY(mutex_) = false;
  ConditionVariable answered_;
  TaskPool pool_{kThreadsPerBrick};
  TaskPool timer_;
};

}  // namespace voldfs::dht
