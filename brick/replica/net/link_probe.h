#pragma once

#include <atomic>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/net/link.h"

namespace voldfs::replica {

// A network path that is slower than this (16 Mbit/s) counts as slow.
inline constexpr int64_t kSlowLinkBytesPerMs = 2'000;

// Measures the network path to another replica in both directions. The primary keeps one probe for each secondary. If
// the paths to all secondaries stay slow, while the secondaries reach each other quickly, the primary's own network
// port is at fault, and another replica should take over.
//
// The constructor starts a thread, which stays idle until compare_with() names a third replica. The thread then has 9
// KiB echoed every second, and measures the rate with larger messages only if the echo is slow. It uses a separate
// kProbe link, so that no disk delays the answers. The owner polls seems_slow(). Any thread may call any method.
class LinkProbe {
 public:
  LinkProbe(Dialer dial, const Id& replica);
  ~LinkProbe() { stop(); }
  LinkProbe(const LinkProbe&) = delete;
  LinkProbe& operator=(const LinkProbe&) = delete;

  // Sets the replica that serves as a reference. A slow path is reported only if the probed replica has a fast path to
  // `third`, because otherwise no other primary would do better. If `third` is the null id, the probe sends nothing.
  void compare_with(const Id& third);

  // Returns true from the start of a measurement until a measurement has found the path fast. The result is therefore
  // briefly true on a healthy path too, and is significant only if it stays true.
  bool seems_slow() const { return seems_slow_.load(); }

  // Asks the thread to stop, without waiting for it. has_stopped() returns true once the thread is done.
  void stop();
  bool has_stopped() const { return has_stopped_.load(); }

 private:
  Id third() const;

  // Opens a link and probes for as long as that is useful. Returns the pause before the next call, in milliseconds.
  int64_t probe_while_wanted();

  const Dialer dial_;
  const Id replica_;
  std::atomic<bool> seems_slow_{false}, has_stopped_{false};
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Id third_ GUARDED_BY(mutex_);
  std::weak_ptr<Link> link_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

// Serves the other end of a LinkProbe's link, and returns when the link ends. `dial` is used when the prober asks about
// the path from this replica to a third one.
void answer_probes(Link& link, const Dialer& dial);

}  // namespace voldfs::replica
