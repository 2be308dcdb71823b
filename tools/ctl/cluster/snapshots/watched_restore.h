#pragma once

#include <fmt/format.h>

#include <atomic>
#include <csignal>
#include <string>

#include "brick/base/mutex.h"
#include "dht/restore/restore.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/progress.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {

// While it lives, the first Ctrl-C is only noted. A second one ends the program.
class NotedInterrupt {
 public:
  NotedInterrupt() {
    has_come_ = false;
    struct sigaction action {};
    action.sa_handler = [](int) { has_come_ = true; };
    action.sa_flags = SA_RESETHAND | SA_RESTART;
    ::sigaction(SIGINT, &action, &before_);
  }
  ~NotedInterrupt() { ::sigaction(SIGINT, &before_, nullptr); }
  NotedInterrupt(const NotedInterrupt&) = delete;
  NotedInterrupt& operator=(const NotedInterrupt&) = delete;

  bool has_come() const { return has_come_; }

 private:
  static inline std::atomic<bool> has_come_ = false;
  struct sigaction before_ {};
};

// Shows the progress of one pass of a restore, and lets Ctrl-C end it.
class WatchedRestore {
 public:
  explicit WatchedRestore(const Place& place, const char* verb = "snapshot restore")
      : verb_(verb), progress_(place.quiet(), [this] { return describe(); }) {}

  dht::RestoreOptions watching(dht::RestoreOptions options) {
    options.progress = [this](const dht::RestoreProgress& now) {
      const MutexLock lock(mutex_);
      latest_ = now;
      return !interrupt_.has_come();
    };
    return options;
  }

  Explained<Report> failure(const std::string& why) const {
    if (interrupt_.has_come()) return Report{"", {{"error", why}}, why, kExitInterrupted};
    return explain(why);
  }

 private:
  std::string describe() {
    const MutexLock lock(mutex_);
    if (latest_.phase == dht::RestorePhase::kComparing)
      return fmt::format("{}: compared {} of {}", verb_, latest_.done, latest_.total);
    return fmt::format("{}: step {} of {}, {} copied", verb_, latest_.done, latest_.total,
                       bytes_text(latest_.copied_bytes));
  }

  const char* const verb_;
  Mutex<LockLevel::kLeaf> mutex_;
  dht::RestoreProgress latest_ GUARDED_BY(mutex_);
  const NotedInterrupt interrupt_;
  const Progress progress_;
};

}  // namespace voldfs::ctl
