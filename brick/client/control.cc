#include "brick/client/control.h"

#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/time.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "brick/base/clock.h"
#include "brick/client/background_thread.h"
#include "brick/client/secret_source.h"
#include "brick/wire/access.h"
#include "brick/wire/echo.h"

namespace voldfs::client {

namespace {

constexpr uint32_t kTickMs = 250;  // between two looks at the idle connections

}  // namespace

Control::Control(Locator& locator, const ClientOptions& options, const Notifications& notifications,
                 Callbacks callbacks)
    : locator_(locator),
      address_(locator.address()),
      options_(options),
      notifications_(notifications),
      callbacks_(std::move(callbacks)),
      wake_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (!start()) spdlog::warn("thread_missing brick={} ordinal={}", address_.brick.hex(), address_.ordinal);
}

bool Control::start() {
  thread_ = start_background_thread([this] { run(); });
  return thread_.joinable();
}

Result<Standing> Control::standing() {
  std::lock_guard lock(mutex_);
  if (state_ == State::kUp || (state_ == State::kReclaiming && is_this_thread())) return standing_;
  if (!stopping_ && !thread_.joinable()) start();  // who waits asks again and again
  if (!wanted_) {
    wanted_ = true;
    changed_.notify_all();
  }
  return fail(state_ == State::kDown || reclaim_failed_ ? why_down_ : Error(EAGAIN));
}

bool Control::is_up() const {
  std::lock_guard lock(mutex_);
  return state_ == State::kUp;
}

bool Control::is_failing_over() const {
  std::lock_guard lock(mutex_);
  return state_ == State::kFailingOver;
}

int64_t Control::down_for_ms() const {
  std::lock_guard lock(mutex_);
  return down_since_ms_ == 0 ? 0 : boottime_ms() - down_since_ms_;
}

bool Control::is_refused() const {
  std::lock_guard lock(mutex_);
  return state_ == State::kDown && why_down_.code == wire::kAddressRefused;
}

void Control::wait(uint32_t milliseconds) {
  std::unique_lock lock(mutex_);
  if (state_ == State::kUp || stopping_) return;
  changed_.wait_for(lock, std::chrono::milliseconds(milliseconds));
}

void Control::session_gone(uint64_t session) {
  {
    std::lock_guard lock(mutex_);
    if (standing_.session != session) return;
    gone_session_ = session;
    if (state_ == State::kUp) state_ = State::kNew;  // nobody sends more before the new one is there
  }
  ::eventfd_write(wake_.get(), 1);
}

void Control::look() { ::eventfd_write(wake_.get(), 1); }

void Control::met_map(uint64_t version, uint64_t known) {
  uint64_t newest = map_version_.load(std::memory_order_relaxed);
  while (version > newest && !map_version_.compare_exchange_weak(newest, version)) {
  }
  if (version <= newest || version <= known) return;
  tell_map_.store(true);
  look();
}

void Control::stop() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  look();
  if (thread_.joinable()) thread_.join();
}

void Control::run() {
  ::pthread_setname_np(::pthread_self(), "brick_control");
  thread_id_.store(std::this_thread::get_id());
  {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return wanted_ || stopping_; });
  }
  uint32_t backoff_ms = kBackoffFirstMs;
  missed_since_ms_ = boottime_ms();
  while (sleep(0)) {
    if (auto connected = connect(); !connected) {
      go_down(connected.error());
      look_for_map(connected.error());
      back_off(backoff_ms);
      continue;
    }
    backoff_ms = kBackoffFirstMs;
    serve();
    missed_since_ms_ = heartbeat_sent_ms_ != 0 ? heartbeat_sent_ms_ : boottime_ms();
    connection_.reset();
  }
}

bool Control::sleep(uint32_t milliseconds) {
  std::unique_lock lock(mutex_);
  if (milliseconds != 0) changed_.wait_for(lock, std::chrono::milliseconds(milliseconds), [this] { return stopping_; });
  return !stopping_;
}

// The brick may be out of reach only by our map: it has gained or lost its replicas, or has others.
void Control::look_for_map(Error why_not_connected) {
  const bool is_replicated = locator_.is_replicated();
  const bool is_converted = why_not_connected.code == (is_replicated ? EOPNOTSUPP : int{wire::kNotPrimary});
  if ((!is_replicated && !is_converted) || boottime_ms() < next_map_look_ms_) return;
  met_map(locator_.map_version(), 0);
  if (!tell_map_.exchange(false) && !is_converted) return;
  next_map_look_ms_ = boottime_ms() + kMapLookMs;
  if (notifications_.map_changed) notifications_.map_changed(address_.ordinal);
}

void Control::back_off(uint32_t& milliseconds) {
  if (locator_.is_replicated()) milliseconds = kBackoffFirstMs;  // the search for the primary sets the pace
  sleep(milliseconds);
  milliseconds = std::min(milliseconds * 2, kBackoffLastMs);
}

void Control::lose_connection() {
  {
    std::lock_guard lock(mutex_);
    if (state_ != State::kDown) state_ = State::kNew;
  }
  changed_.notify_all();
}

void Control::go_down(Error error) {
  const bool is_final = error.code == wire::kAddressRefused || options_.cancel.stop_requested();
  const bool is_replicated = locator_.is_replicated();
  const bool may_fail_over = is_replicated && !is_final && boottime_ms() - missed_since_ms_ < kSetDownMs;
  bool was_up, is_news;
  {
    std::lock_guard lock(mutex_);
    if (may_fail_over && down_since_ms_ == 0) {
      state_ = State::kFailingOver;
      return;
    }
    was_up = state_ != State::kDown;
    is_news = was_up || why_down_ != error;
    state_ = State::kDown;
    if (down_since_ms_ == 0) down_since_ms_ = is_replicated ? missed_since_ms_ : boottime_ms();
    why_down_ = error;
  }
  if (is_news) changed_.notify_all();
  if (was_up)
    spdlog::warn("brick_down brick={} ordinal={} error={}", address_.brick.hex(), address_.ordinal, error.code);
  if (is_news && (error.code == EACCES || error.code == wire::kAddressRefused || error.code == wire::kTlsRequired)) {
    spdlog::warn("access_refused brick={} ordinal={} reason=\"{}\"", address_.brick.hex(), address_.ordinal,
                 error.code == EACCES ? "the brick has another secret, or the key is revoked; replace the secret's file"
                                      : wire::connect_error_text(error));
  }
}

// Makes the connection and finds out what has become of the session; reclaims if something was lost.
Result<void> Control::connect() {
  uint64_t session;
  bool known;
  {
    std::lock_guard lock(mutex_);
    known = standing_.session != 0;
    session = standing_.session != gone_session_ ? standing_.session : 0;
  }
  if (std::exchange(may_have_cached_, false)) drop_cached();
  if (auto found = locator_.find_primary(); !found) return found;
  const int64_t asked_ms = boottime_ms();
  if (options_.secret_source) first_secret_ = options_.secret_source->candidates(address_.brick).front();
  auto connection = locator_.open(ConnectionKind::kControl, session);
  // EAGAIN says in standing() that nothing is known yet. Here it is a brick that cannot end our last session, because
  // its disk hangs: nobody is served by it.
  if (!connection) return fail(connection.error().code == EAGAIN ? Error(EBUSY) : connection.error());
  connection_ = std::move(*connection);
  if (connection_->has_previous_secret())
    spdlog::warn("secret_expires ordinal={} reason=\"the volume has a new secret\"", address_.ordinal);
  may_have_cached_ = true;
  const wire::WelcomeBody& welcome = connection_->welcome();
  connection_number_ = acks_->begin_connection();
  begin_grants(asked_ms);

  bool lost, restarted;
  Standing standing;
  {
    std::lock_guard lock(mutex_);
    lost = known && standing_.session != welcome.session;
    restarted = known && standing_.incarnation != welcome.incarnation;
    if (lost || restarted || !known) ++standing_.epoch;
    standing_.session = welcome.session;
    standing_.incarnation = welcome.incarnation;
    reclaim_due_ |= lost || restarted;
    lost_ |= lost;
    if (lost || restarted) last_notification_ = 0;
    if (reclaim_due_) state_ = State::kReclaiming;
    standing = standing_;
  }
  if (lost || restarted) {
    spdlog::info("brick_back brick={} ordinal={} session_lost={} restarted={}", address_.brick.hex(), address_.ordinal,
                 lost, restarted);
  }
  if (auto reclaimed = reclaim(); !reclaimed) return reclaimed;
  if (auto settled = callbacks_.settle(standing); !settled) return settled;
  heartbeat_sent_ms_ = 0;  // over the connection before
  // The first heartbeat tells the brick that we hold all that we want to.
  if (auto beat = heartbeat(); !beat) return beat;
  reclaim_due_ = lost_ = false;
  {
    std::lock_guard lock(mutex_);
    state_ = State::kUp;
    down_since_ms_ = 0;
    why_down_ = Error(EAGAIN);
  }
  changed_.notify_all();
  return {};
}

void Control::begin_grants(int64_t asked_ms) {
  const wire::WelcomeBody& welcome = connection_->welcome();
  const bool recalls_names = welcome.grants_ms != 0;
  if (notifications_.connected) notifications_.connected(address_.ordinal, recalls_names);
  // A brick that was put back to an older release would not recall the names that the kernel still caches. It changes
  // nothing before our first heartbeat.
  if (const int64_t left_ms = names_end_ms_ - boottime_ms(); !recalls_names && left_ms > 0)
    sleep(static_cast<uint32_t>(left_ms));
  renew_lease(asked_ms, recalls_names ? welcome.grants_ms : welcome.lease_ms);
}

Result<void> Control::reclaim() {
  const bool is_done = !reclaim_due_ || !notifications_.reclaim || notifications_.reclaim(address_.ordinal, lost_);
  {
    std::lock_guard lock(mutex_);
    reclaim_failed_ = !is_done;
  }
  if (is_done) return {};
  callbacks_.on_down();
  return fail(EHOSTDOWN);
}

Result<void> Control::await_answer(const Connection& connection) {
  const int64_t until = boottime_ms() + connection_->welcome().lease_ms;
  for (int64_t now; (now = boottime_ms()) < until;) {
    {
      std::lock_guard lock(mutex_);
      if (stopping_) return fail(ECANCELED);
    }
    pollfd ready[2] = {{connection.fd(), POLLIN, 0}, {wake_.get(), POLLIN, 0}};
    if (::poll(ready, 2, static_cast<int>(std::min(until - now, kStuckMs))) == 0) suspect_path();
    if (ready[0].revents != 0) return {};
    eventfd_t ignored;
    if (ready[1].revents != 0) ::eventfd_read(wake_.get(), &ignored);
  }
  return fail(ETIMEDOUT);
}

Result<void> Control::heartbeat() {
  wire::Request request(wire::Op::kHeartbeat);
  request.header().session = connection_->welcome().session;
  request.header().sequence = ++sequence_;
  if (connection_->has_feature(wire::kFeatureEcho) && locator_.loses_frames())
    request.header().flags |= wire::kRequestFlagLosesFrames;
  if (connection_->has_feature(wire::kFeatureEcho) && locator_.reaches_all())
    request.header().flags |= wire::kRequestFlagReachesAll;
  const int64_t now = boottime_ms();
  if (heartbeat_sent_ms_ == 0) heartbeat_sent_ms_ = now, heartbeat_ = sequence_;
  const wire::WelcomeBody& welcome = connection_->welcome();
  next_heartbeat_ms_ =
      now + (welcome.grants_ms != 0 ? welcome.grants_ms / kHeartbeatsPerGrant : welcome.lease_ms / kHeartbeatsPerLease);
  return connection_->send(request);
}

// Until the connection is lost, the session is gone, or the end.
void Control::serve() {
  const int64_t silence_max_ms = locator_.is_replicated() ? kSetDownMs : connection_->welcome().lease_ms;
  int64_t next_tick_ms = 0;
  for (;;) {
    {
      std::lock_guard lock(mutex_);
      if (stopping_) break;
      if (gone_session_ == standing_.session) return;
    }
    send_acks();
    const int64_t now = boottime_ms();
    if (now >= lease_end_ms_) drop_cached();
    if (now >= next_tick_ms) {
      if (has_newer_secret()) return lose_connection();
      if (callbacks_.has_stuck_request() || (heartbeat_sent_ms_ != 0 && now - heartbeat_sent_ms_ >= kStuckMs))
        suspect_path();
      callbacks_.idle();
      next_tick_ms = boottime_ms() + kTickMs;  // behind it: what has come meanwhile is read first
    }
    if (heartbeat_sent_ms_ != 0 && now - heartbeat_sent_ms_ > silence_max_ms) {
      spdlog::warn("brick_silent brick={} ordinal={} for_ms={}", address_.brick.hex(), address_.ordinal,
                   now - heartbeat_sent_ms_);
      missed_since_ms_ = heartbeat_sent_ms_;
      go_down(Error(ETIMEDOUT));
      callbacks_.on_down();
      return;
    }
    if (now >= next_heartbeat_ms_ && !heartbeat()) return lose_connection();
    if (tell_map_.exchange(false) && notifications_.map_changed) notifications_.map_changed(address_.ordinal);

    if (!connection_->has_input()) {
      pollfd ready[3] = {{connection_->fd(), POLLIN, 0}, {wake_.get(), POLLIN, 0}, {acks_->wake_fd(), POLLIN, 0}};
      const int64_t until = std::min({next_tick_ms, next_heartbeat_ms_, lease_end_ms_});
      ::poll(ready, 3, static_cast<int>(std::max<int64_t>(until - now, 1)));
      eventfd_t ignored;
      if (ready[1].revents != 0) ::eventfd_read(wake_.get(), &ignored);
      // A lease that has ended meanwhile comes before the recalls that have waited.
      if (ready[0].revents == 0 || boottime_ms() >= lease_end_ms_) continue;
    }
    if (!take_message()) return lose_connection();
  }
  say_bye();
}

void Control::suspect_path() {
  if (!connection_->is_local() && connection_->has_feature(wire::kFeatureEcho)) locator_.suspect_path();
}

// During a rotation: whether there is a secret that this connection was not tried with.
bool Control::has_newer_secret() {
  SecretSource* const source = options_.secret_source.get();
  if (source == nullptr || !connection_->has_previous_secret() || boottime_ms() < next_secret_look_ms_) return false;
  next_secret_look_ms_ = boottime_ms() + kSecretLookMs;
  source->refresh();
  return source->candidates(address_.brick).front() != first_secret_;
}

// One message; a brick that stops in the middle of one is silent, and the receive ends with TCP's own timeouts.
bool Control::take_message() {
  wire::Reply message;
  if (!connection_->receive(message, {})) return false;
  deliver(message);
  return true;
}

// Only that of the heartbeat whose sending was noted says from when on the lease counts.
void Control::heartbeat_answered(const wire::Reply& answer) {
  if (heartbeat_sent_ms_ == 0 || answer.header.sequence < heartbeat_) return;
  const auto body = answer.body<wire::HeartbeatBody>();
  if (body && body->grants_ms != 0) renew_lease(heartbeat_sent_ms_, body->grants_ms);
  if (answer.header.flags & wire::kReplyFlagTestPath) {
    suspect_path();
    if (!connection_->is_local()) locator_.survey_paths();
  }
  heartbeat_sent_ms_ = 0;
  locator_.trust_until(next_heartbeat_ms_ + kSilenceMs);
}

void Control::drop_cached() {
  lease_end_ms_ = INT64_MAX;
  if (notifications_.drop_cached) notifications_.drop_cached(address_.ordinal);
}

void Control::renew_lease(int64_t asked_ms, uint32_t lease_ms) {
  if (asked_ms >= lease_end_ms_) drop_cached();
  lease_end_ms_ = asked_ms + lease_ms;
  if (connection_->welcome().grants_ms != 0) names_end_ms_ = lease_end_ms_;
  if (notifications_.lease_renewed) notifications_.lease_renewed(address_.ordinal, lease_end_ms_);
}

void Control::deliver(const wire::Reply& message) {
  const auto op = static_cast<wire::Op>(message.header.op);
  met_map(message.header.map_version, 0);
  if (op == wire::Op::kHeartbeat) return heartbeat_answered(message);
  const bool is_new = message.header.sequence > last_notification_;
  last_notification_ = std::max(last_notification_, message.header.sequence);
  Acknowledge acknowledge = [acks = acks_, connection = connection_number_,
                             sequence = message.header.sequence](const Id& keeps) {
    acks->add(connection, {sequence, keeps});
  };
  // A recall that comes again may not have been completed, so it is carried out again.
  if (op == wire::Op::kNotifyRecall && notifications_.recall)
    if (const auto recall = message.body<wire::RecallBody>())
      return notifications_.recall(*recall, message.name, std::move(acknowledge));
  if (op == wire::Op::kNotifyListing && notifications_.is_listing)
    if (const auto dir = message.body<wire::DirRef>())
      return acknowledge(notifications_.is_listing(*dir) ? dir->id : Id{});
  if (!is_new) {
    // Acted upon already. A lock that was granted then may have been given back, and taken again.
  } else if (op == wire::Op::kNotifyLock && notifications_.lock_granted) {
    if (const auto lock = message.body<wire::LockBody>()) notifications_.lock_granted(*lock);
  } else if (op == wire::Op::kNotifyMoved && notifications_.moved) {
    if (const auto copy = message.body<wire::Link>()) notifications_.moved(*copy);
  } else if (op == wire::Op::kNotifyMap && notifications_.map_changed) {
    if (notifications_.map_announced) notifications_.map_announced();
    notifications_.map_changed(address_.ordinal);
  }
  acknowledge({});  // whatever it was: the brick is not to send it again
}

void Control::send_acks() {
  for (const wire::AckKeepBody& ack : acks_->take()) {
    const bool keeps = !ack.directory.is_none() && connection_->welcome().grants_ms != 0;
    wire::Request request =
        keeps ? wire::Request(wire::Op::kAck, ack) : wire::Request(wire::Op::kAck, wire::AckBody{ack.sequence});
    request.header().session = connection_->welcome().session;
    // A failure shows at the next receive.
    (void)connection_->send(request);
  }
}

void Control::say_bye() {
  wire::Request bye(wire::Op::kBye);
  if (leaves_unfinished_) bye.header().flags |= wire::kRequestFlagUnfinished;
  bye.header().session = connection_->welcome().session;
  bye.header().sequence = ++sequence_;
  connection_->set_timeouts(kByeMs);
  if (!connection_->send(bye)) return;
  // Until the answer, so that the brick has closed our files when the mount has ended; notifications may come before.
  const int64_t until = boottime_ms() + kByeMs;
  wire::Reply reply;
  while (boottime_ms() < until && connection_->receive(reply, {})) {
    if (reply.header.op == static_cast<uint16_t>(wire::Op::kBye)) return;
  }
}

}  // namespace voldfs::client
