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

  // A slow path is in doubt only if the replica has a fast one to `third`, because otherwise no primary would do
  // better. Without a third replica it sends nothing.
  void compare_with(const Id& third);
  // True from the start of a measurement until one has passed, so only a lasting doubt means something.
  bool seems_slow() const { return seems_slow_.load(); }
  // Does not wait.
  void stop();
  bool has_stopped() const { return has_stopped_.load(); }

 private:
  Id third() const;
  int64_t probe_while_wanted();  // returns the pause until the next call

  const Dialer dial_;
  const Id replica_;
  std::atomic<bool> seems_slow_{false}, has_stopped_{false};
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Id third_ GUARDED_BY(mutex_);
  std::weak_ptr<Link> link_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

// Serves a kProbe link until it ends.
void answer_probes(Link& link, const Dialer& dial);

}  // namespace voldfs::replica
