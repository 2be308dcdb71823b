#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "brick/client/ack_queue.h"
#include "brick/client/connection.h"
#include "brick/client/locator.h"

namespace voldfs::client {

// The session that requests may be sent in.
struct Standing {
  uint64_t session = 0;
  uint64_t incarnation = 0;  // of the brick
  uint64_t epoch = 0;  // grows whenever the brick was restarted or the session lost: connections made before are void
};

// The session with a brick and the control connection that keeps it: one thread, which makes the connection again
// whenever it is lost, sends heartbeats, takes notifications, and has everything reclaimed before others may go on. The
// other functions: any thread.
class Control {
 public:
  struct Callbacks {
    std::function<void()> idle;     // a few times a second
    std::function<bool()> has_stuck_request;  // one has had no answer for kStuckMs
    std::function<void()> on_down;  // the brick has been silent for the time of a lease, or nothing can be reclaimed
    // Called before other requests may go on: makes sure that those which were given up cannot run any more. On failure
    // the connection is made once more.
    std::function<Result<void>(const Standing&)> settle;
  };
  Control(Locator& locator, const ClientOptions& options, const Notifications& notifications,
          Callbacks callbacks);
  ~Control() { stop(); }

  // Returns at once: the session if requests may be sent, otherwise why not. EAGAIN: not known yet; what connect says
  // when the last attempt failed. Asks for a session if nobody did before.
  Result<Standing> standing();
  bool is_up() const;
  // A replica set has no primary, but does not count as down yet. standing() says EAGAIN.
  bool is_failing_over() const;
  // Since the brick was last there, or was first looked for. 0: it is there, or nobody has looked yet.
  int64_t down_for_ms() const;
  // Whether the brick is down because auth.allow or auth.reject refuses this host's address.
  bool is_refused() const;
  // Waits until standing() may have changed, at most so long.
  void wait(uint32_t milliseconds);
  // Requests made by the thread that reclaims pass, and never wait.
  bool is_this_thread() const { return thread_id_.load() == std::this_thread::get_id(); }
  // Waits for an answer in that thread, which cannot look at heartbeats meanwhile. ETIMEDOUT: none within the time of a
  // lease. ECANCELED: stop() was called.
  Result<void> await_answer(const Connection& connection);

  // A request was told that this session is gone: a new one is made.
  void session_gone(uint64_t session);
  // A connection met a brick of another incarnation, or failed: the control connection is looked at.
  void look();
  // A reply told of a map of this version; the client's own is `known` (0: not said).
  void met_map(uint64_t version, uint64_t known);

  void leave_unfinished() { leaves_unfinished_ = true; }
  void stop();  // says kBye when connected

 private:
  enum class State { kNew, kFailingOver, kDown, kReclaiming, kUp };

  bool start();  // the thread; false: not now
  void run();
  Result<void> connect();
  Result<void> reclaim();
  void serve();
  Result<void> heartbeat();
  bool has_newer_secret();
  void suspect_path();
  bool take_message();
  void deliver(const wire::Reply& message);
  void send_acks();
  void begin_grants(int64_t asked_ms);
  void heartbeat_answered(const wire::Reply& answer);
  void renew_lease(int64_t asked_ms, uint32_t lease_ms);  // from when the brick was asked to
  // Also when the lease is over: the kernel may not know, for its clock stands still while the host is suspended.
  void drop_cached();
  void lose_connection();  // whether the brick is down, the next attempt to connect shows
  void go_down(Error error);
  void look_for_map(Error why_not_connected);
  void back_off(uint32_t& milliseconds);
  void say_bye();
  bool sleep(uint32_t milliseconds);  // false: stopping

  Locator& locator_;
  const BrickAddress address_;  // for its id and ordinal, which stay
  const ClientOptions& options_;
  const Notifications& notifications_;
  const Callbacks callbacks_;

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  State state_ = State::kNew;    // guarded by mutex_
  Standing standing_;            // guarded by mutex_
  Error why_down_{EAGAIN};       // guarded by mutex_
  int64_t down_since_ms_ = 0;    // guarded by mutex_; 0: not since the last time it was up
  uint64_t gone_session_ = 0;    // guarded by mutex_
  bool reclaim_failed_ = false;  // guarded by mutex_; the last one, so that the brick is down until one succeeds
  bool wanted_ = false, stopping_ = false;  // guarded by mutex_
  std::atomic<uint64_t> map_version_{0};    // the newest met
  std::atomic<bool> tell_map_{false};
  std::atomic<bool> leaves_unfinished_{false};

  // The thread's own.
  std::unique_ptr<Connection> connection_;
  uint64_t last_notification_ = 0;  // of this life of the brick: what comes again was not acknowledged in time
  bool reclaim_due_ = false,
       lost_ = false;              // since a brick was met that has forgotten something, until all is reclaimed
  bool may_have_cached_ = false;   // the brick has been there since drop_cached() was called last
  int64_t heartbeat_sent_ms_ = 0;  // of the first one that is not answered; 0: none
  uint64_t heartbeat_ = 0;         // its sequence
  int64_t next_heartbeat_ms_ = 0;
  int64_t lease_end_ms_ = INT64_MAX;  // of what may be cached; INT64_MAX: nothing
  int64_t names_end_ms_ = 0;          // the last lease_end_ms_ of a brick that recalls names
  Secret first_secret_;               // that connection_ was tried with
  int64_t next_secret_look_ms_ = 0;
  int64_t next_map_look_ms_ = 0;
  int64_t missed_since_ms_ = 0;  // when the brick last failed to answer after it was up, or was first looked for
  uint64_t sequence_ = 0;
  const std::shared_ptr<AckQueue> acks_ = std::make_shared<AckQueue>();
  uint64_t connection_number_ = 0;  // in acks_
  const unique_fd wake_;            // eventfd
  std::atomic<std::thread::id> thread_id_;
  std::jthread thread_;  // guarded by mutex_ until stopping_
};

}  // namespace voldfs::client
