#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "brick/replica/stream/messages.h"
#include "brick/replica/stream/resend_buffer.h"

// The two ends of a kRelay link, on which the middle of a chain passes the primary's records on to the tail
// (docs/design/replication.md, "The chain"). Neither tells of a failure. The primary sees that the tail stands still.
namespace voldfs::replica {

// At the middle. Any thread.
class RelaySender {
 public:
  explicit RelaySender(const ResendBuffer& buffer) : buffer_(buffer) {}

  // Sends the records after `position`, and returns why the link has ended. ESTALE: `goes_on` is false. ENOBUFS: the
  // buffer lacks them.
  Error serve(Link& link, Position position, const std::function<bool()>& goes_on);
  // The buffer has grown.
  void wake();

 private:
  Error send_after(Link& link, Position position, const std::function<bool()>& goes_on) const;

  const ResendBuffer& buffer_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::vector<Link*> links_ GUARDED_BY(mutex_);
};

// At the tail. It dials in the background, so that a silent middle does not keep it from the primary. Any thread.
class RelayReceiver {
 public:
  // `connected` is called when link() has become available.
  RelayReceiver(Dialer dial, std::function<void()> connected)
      : dial_(std::move(dial)), connected_(std::move(connected)) {}

  // Asks for the records after `position`, instead of what it has asked for before.
  void open(const Id& middle, const Opening& opening, Position position);
  void close();
  // Null: none is wanted, or it is not there yet.
  std::shared_ptr<Link> link() const;

 private:
  struct Attempt {
    std::shared_ptr<Link> link;
  };

  const Dialer dial_;
  const std::function<void()> connected_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::shared_ptr<Attempt> attempt_ GUARDED_BY(mutex_);  // the only one that counts
  TaskPool dialing_{1, "relay"};
};

}  // namespace voldfs::replica
