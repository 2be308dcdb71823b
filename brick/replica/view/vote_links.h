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

// Carries the heartbeats of the election protocol between this replica and the others of its set. It keeps an outgoing
// link to each peer, on which it sends requests, and reconnects when that link fails or receives nothing for one
// election timeout. It replies on the links that the peers have opened.
//
// Each link has its own thread, so a peer that hangs delays no other. There is no send queue: a heartbeat contains the
// sender's whole state, so each thread fetches the current state just before it sends.
//
// The Voter owns one VoteLinks. It calls set_peers() when the set's members change, serve() for each incoming link, and
// broadcast() whenever heartbeats are due. Any thread may call any method.
class VoteLinks {
 public:
  // The callbacks that produce and consume the messages. They run concurrently on the links' threads, without this
  // class's lock. Replicas are identified by their voter ids (their ids in elections).
  struct Handlers {
    // Returns the heartbeat to send. `asked_ms` is the current time for a request, and the request's time for a reply.
    std::function<Heartbeat(int64_t asked_ms)> heartbeat;
    std::function<void(const Id&from, const Heartbeat&)> on_request, on_reply;
    // These callbacks produce and receive the watermarks, which detect a rollback of a replica's disk.
    std::function<Watermarks(const Id& to)> watermarks;
    std::function<void(const Id& from, const Watermarks&)> on_watermarks;
    // These optional callbacks produce and receive a report about the mounts (clients) that are searching for the
    // primary.
    std::function<std::vector<std::byte>()> searches;
    std::function<void(const Id& from, std::span<const std::byte>)> on_searches;
  };

  VoteLinks(Dialer dial, Timing timing, Handlers handlers);
  ~VoteLinks() { stop(); }

  // Shuts down all links, and waits until their threads have exited or returned from serve().
  void stop();

  // Keeps an outgoing link to each of `peers`, and closes the other outgoing links. Does not wait for the network.
  void set_peers(const std::vector<Id>& peers);

  // Answers the requests on an incoming link on the calling thread, and returns when the link ends.
  void serve(Link& link);

  // Makes every outgoing link send a request, and every incoming link answer its last request again. Does not wait.
  void broadcast();

 private:
  // The state of one incoming link, or of the successive outgoing links to one peer.
  struct Channel {
    Id dialed;  // The peer to connect to, or the null id for an incoming link.
    Link* link GUARDED_BY(&VoteLinks::mutex_) = nullptr;
    bool is_due GUARDED_BY(&VoteLinks::mutex_) = false;  // True if a heartbeat should be sent.
    bool is_closed GUARDED_BY(&VoteLinks::mutex_) = false;
    bool has_ended GUARDED_BY(&VoteLinks::mutex_) = false;  // True if `thread` can be joined without waiting.
    std::thread thread;
  };

  void keep_dialing(Channel& channel);
  void exchange(Channel& channel, Link& link);

  // Sends the report of Handlers::searches if `due_ms` has passed, and advances `due_ms`. Returns false if the link
  // fails.
  bool send_searches(Link& link, int64_t& due_ms) const;
  // Returns whether a heartbeat is due on the channel, and clears that flag.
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
