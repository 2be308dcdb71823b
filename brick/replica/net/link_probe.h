#pragma once

#include <atomic>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/net/link.h"

namespace voldfs::replica {

inline constexpr int64_t kSlowLinkBytesPerMs = 2'000;  // 16 Mbit/s

// Measures the network path to another replica in both directions. It has a link of its own, so no disk delays the
// answers. Any thread.
class LinkProbe {
 public:
  LinkProbe(Dialer dial, const Id& replica);
  ~LinkProbe() { stop(); }
  LinkProbe(const LinkProbe&) = delete;
  LinkProbe& operator=(const LinkProbe&) = delete;

  // It sends nothing while it is not wanted.
  void set_wanted(bool is_wanted) { is_wanted_ = is_wanted; }
  // True from the start of a measurement until one has passed, so only a lasting doubt means something.
  bool is_in_doubt() const { return is_in_doubt_.load(); }
  // Does not wait.
  void stop();
  bool has_stopped() const { return has_stopped_.load(); }

 private:
  Result<void> probe_while_wanted();

  const Dialer dial_;
  const Id replica_;
  std::atomic<bool> is_wanted_{false}, is_in_doubt_{false}, has_stopped_{false};
  Mutex<LockLevel::kLeaf> mutex_;
  std::weak_ptr<Link> link_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

// Serves a kProbe link until it ends.
void answer_probes(Link& link);

}  // namespace voldfs::replica
