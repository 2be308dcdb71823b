#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "brick/replica/stream/messages.h"
#include "brick/replica/stream/resend_buffer.h"

// Chain replication (docs/design/replication.md, "The chain"). A primary that streams its changes to two secondaries
// sends every byte twice, which halves the throughput of its network port. Under heavy load it therefore sends the
// records only to one secondary, the middle. The other secondary, the tail, fetches them from the middle over a kRelay
// link. This header has the two ends of that link, and each secondary's Follower owns one of each.
//
// Both secondaries still report directly to the primary, so correctness does not depend on the relay. Neither end
// reports a failure: the primary notices that the tail makes no progress, and resumes sending to it directly.
namespace voldfs::replica {

// The middle's end of a relay. It sends records from the middle's ResendBuffer, which keeps in memory the newest
// records that the middle has applied. The thread of the incoming link runs serve(), and the thread that applies the
// stream calls wake(). Any thread may call any method.
class RelaySender {
 public:
  explicit RelaySender(const ResendBuffer& buffer) : buffer_(buffer) {}

  // Sends the records after `position` until the relay ends, and returns the reason: ESTALE if `goes_on` has returned
  // false, ENOBUFS if the buffer lacks the records, ETIMEDOUT if there was nothing to send for kStreamSilenceMs, EPROTO
  // if the tail has sent a message, or the link's error.
  Error serve(Link& link, Position position, const std::function<bool()>& goes_on);

  // Tells all calls of serve() that the buffer has new records.
  void wake();

 private:
  Error send_after(Link& link, Position position, const std::function<bool()>& goes_on) const;

  const ResendBuffer& buffer_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::vector<Link*> links_ GUARDED_BY(mutex_);
};

// The tail's end of a relay. It only sets up the link; the Follower receives from it. It connects on a background
// thread, so that a middle that does not respond cannot keep the tail from listening to the primary. Any thread may
// call any method.
class RelayReceiver {
 public:
  // `connected` is called on the background thread, without a lock, when an attempt to connect has succeeded.
  RelayReceiver(Dialer dial, std::function<void()> connected)
      : dial_(std::move(dial)), connected_(std::move(connected)) {}

  // Starts to connect to `middle` and to request the records after `position`, and abandons any earlier link or
  // attempt. `opening` is the one that the primary has sent. The call does not wait, and a failed attempt is not
  // repeated.
  void open(const Id& middle, const Opening& opening, Position position);
  void close();

  // Returns the link to the middle, or null if no relay is open or the link is not established.
  std::shared_ptr<Link> link() const;

 private:
  struct Attempt {
    std::shared_ptr<Link> link;
  };

  const Dialer dial_;
  const std::function<void()> connected_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  // The current attempt. The background thread holds only a weak pointer, so the result of an abandoned one is dropped.
  std::shared_ptr<Attempt> attempt_ GUARDED_BY(mutex_);
  TaskPool dialing_{1, "relay"};
};

}  // namespace voldfs::replica
