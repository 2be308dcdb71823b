#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <span>
#include <thread>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "brick/replica/net/link.h"
#include "brick/replica/view/heartbeat.h"
#include "brick/replica/view/limits.h"

namespace voldfs::replica::views {

// Carries heartbeats to and from the other replicas. Each link has its own thread, so that no peer waits for another,
// and no queue: it sends the state of the moment. Any thread.
class VoteLinks {
 public:
  // Called on the links' threads, without a lock.
  struct Handlers {
    std::function<Heartbeat(int64_t asked_ms)> heartbeat;
    std::function<void(const Id&from, const Heartbeat&)> on_request, on_reply;
    std::function<Watermarks(const Id& to)> watermarks;
    std::function<void(const Id& from, const Watermarks&)> on_watermarks;
    // As in VoterOptions.
    std::function<std::vector<std::byte>()> searches;
    std::function<void(const Id& from, std::span<const std::byte>)> on_searches;
  };

  VoteLinks(Dialer dial, Timing timing, Handlers handlers);
  ~VoteLinks() { stop(); }
  // Ends all links, and waits for their threads.
  void stop();

  // Keeps a link to each of these. Does not wait.
  void set_peers(const std::vector<Id>& peers);
  // Answers the requests on `link` until it ends.
  void serve(Link& link);
  // Makes every link send a heartbeat. Does not wait.
  void broadcast();

 private:
  // An incoming link, or one outgoing link after another.
  struct Channel {
    Id dialed;  // none: incoming
    Link* link GUARDED_BY(&VoteLinks::mutex_) = nullptr;
    bool is_due GUARDED_BY(&VoteLinks::mutex_) = false;
    bool is_closed GUARDED_BY(&VoteLinks::mutex_) = false;
    bool has_ended GUARDED_BY(&VoteLinks::mutex_) = false;  // `thread` can be joined at once
    std::thread thread;
  };

  void keep_dialing(Channel& channel);
  void exchange(Channel& channel, Link& link);
  bool send_searches(Link& link, int64_t& due_ms) const;  // false: the link has failed
  bool take_due(Channel& channel);
  void close(Channel& channel) REQUIRES(mutex_);

  const Dialer dial_;
  const Timing timing_;
  const Handlers handlers_;

  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable changed_;
  std::list<Channel> outgoing_ GUARDED_BY(mutex_), incoming_ GUARDED_BY(mutex_);
  bool is_stopped_ GUARDED_BY(mutex_) = false;
};

}  // namespace voldfs::replica::views
