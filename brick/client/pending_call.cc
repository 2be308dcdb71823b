#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstring>
#include <thread>
#include <utility>

#include "brick/base/clock.h"
#include "brick/client/brick_client_impl.h"
#include "brick/client/listing_order.h"
#include "brick/wire/access.h"
#include "brick/wire/echo.h"
#include "brick/wire/file_state.h"
#include "brick/wire/hints.h"
#include "brick/wire/op_info.h"
#include "brick/wire/snapshot.h"
#include "brick/wire/view.h"

namespace voldfs::client {
namespace {

// Mounts send this on every volume. A brick from before 0.4.0 would close the connection at the unknown operation.
bool tells_open_names(const wire::Request& request) {
  wire::SnapshotReadBody body;
  if (request.header().op != static_cast<uint16_t>(wire::Op::kSnapshotRead) || request.body().size() != sizeof body)
    return false;
  std::memcpy(&body, request.body().data(), sizeof body);
  return body.query == wire::SnapshotQuery::kOpenNames;
}

}  // namespace

// One request on its way: takes a slot, is sent, is answered; and from "lost" back to "sent" as often as it takes. The
// slot and its sequence are kept from the first sending on: by them the brick knows a repetition.
struct PendingCall::State {
  State(BrickClient::Impl& brick_in, wire::Request request_in, const Caller& caller_in,
        std::span<std::byte> data_into_in);

  ~State() {
    if (waits) BrickClient::Impl::leave_wait();
    if (is_polling) --polling_calls;
  }

  enum class Patience { kNone, kWaitForSlot };
  Result<void> try_send(Patience patience);
  Result<void> take_slot(Patience patience);
  Result<void> ensure_connection(const Standing& standing);
  Result<void> receive();
  Result<void> judge();
  Result<void> await_better_times();
  uint32_t poll_interval_ms();
  bool gives_up();
  void set_descriptor_flag(wire::RequestHeader& header);
  void drop_connection() { brick.pool.set(slot, nullptr, 0); }
  void release_slot();
  Result<void> end(Result<void> result);

  BrickClient::Impl& brick;
  wire::Request request;
  const Caller caller;
  const std::span<std::byte> data_into;
  wire::Reply reply;
  Result<void> result;
  bool once = false;
  bool started = false, in_flight = false, done = false;
  bool maybe_done = false;  // it was sent, and no answer says that it was not carried out
  bool answered = false;    // by the brick, and not that it is to be asked again
  uint32_t sent_count = 0;
  uint64_t session = 0;  // that it was sent in last
  Slot* slot = nullptr;
  int64_t looked_ms = 0;      // at the caller's signals
  int64_t down_since_ms = 0;  // 0: the brick was there when last looked at
  uint32_t pause_ms = 0;      // before the next attempt
  bool waits = false;         // enter_wait() has let it
  bool is_polling = false;    // counted in polling_calls
  inline static std::atomic<uint32_t> polling_calls = 0;
};

namespace {

// Whether nobody needs the answer but who is being killed, also while the brick is there: it changes nothing. A write
// does, and could come behind one that somebody else makes after the kill.
bool is_done_with(const wire::Request& request) {
  return wire::info_of(static_cast<wire::Op>(request.header().op)).repeat == wire::Repeat::kOrAbandon;
}

// What is written at a place may be written once more in a new session: what the old one had begun has ended by then,
// and nobody has heard yet that it is there. An append would be there twice.
bool is_write_in_place(const wire::Request& request) {
  wire::IoBody body;
  if (request.header().op != static_cast<uint16_t>(wire::Op::kWrite) || request.body().size() != sizeof body)
    return false;
  std::memcpy(&body, request.body().data(), sizeof body);
  return (body.flags & wire::kIoAppend) == 0;
}

}  // namespace

PendingCall::State::State(BrickClient::Impl& brick_in, wire::Request request_in, const Caller& caller_in,
                          std::span<std::byte> data_into_in)
    : brick(brick_in), request(std::move(request_in)), caller(caller_in), data_into(data_into_in) {
  wire::RequestHeader& header = request.header();
  header.uid = caller.uid;
  header.gid = caller.gid;
  if (caller.pid != 0) header.pid = caller.pid;  // A batch of writes has no caller, and names its writer itself.
  header.umask = caller.umask;
  const wire::OpInfo* info = wire::op_info(static_cast<wire::Op>(header.op));
  once = info != nullptr && info->once() && !is_write_in_place(request);
}

PendingCall::PendingCall(BrickClient& brick, wire::Request request, const Caller& caller,
                         std::span<std::byte> data_into)
    : state_(std::make_unique<State>(*brick.impl_, std::move(request), caller, data_into)) {}

PendingCall::~PendingCall() {
  if (state_->started && !state_->done) (void)wait();
}

wire::Reply& PendingCall::reply() { return state_->reply; }

// Never waits for a slot or for a brick that is down: the caller may hold what another needs. What cannot be sent now
// is sent by wait().
void PendingCall::send() {
  state_->started = true;
  (void)state_->try_send(State::Patience::kNone);
}

Result<void> PendingCall::wait() {
  State& state = *state_;
  state.started = true;
  while (!state.done) {
    Result<void> step;
    if (!state.in_flight) step = state.try_send(State::Patience::kWaitForSlot);
    if (step && !state.done) step = state.receive();
    if (!step && !state.done) step = state.await_better_times();
    if (!step && !state.done) (void)state.end(step);
  }
  state.release_slot();
  return state.result;
}

Result<void> PendingCall::State::end(Result<void> outcome) {
  done = true;
  result = outcome;
  return outcome;
}

void PendingCall::State::release_slot() {
  if (slot != nullptr) slot->unsure = maybe_done && !answered;
  if (slot != nullptr && slot->unsure && slot != brick.pool.reserved()) ++brick.unsure_slots;
  if (slot != nullptr) brick.pool.release(std::exchange(slot, nullptr));
}

Result<void> PendingCall::State::take_slot(Patience patience) {
  if (slot != nullptr) return {};
  if (brick.control.is_this_thread()) {
    slot = brick.pool.reserved();
  } else {
    slot = patience == Patience::kNone ? brick.pool.try_acquire() : brick.pool.acquire();
  }
  return slot != nullptr ? Result<void>{} : fail(EBUSY);
}

Result<void> PendingCall::State::ensure_connection(const Standing& standing) {
  if (slot->connection && slot->epoch == standing.epoch) return {};
  auto connection = brick.locator.open(ConnectionKind::kRequests, standing.session);
  if (!connection && connection.error().code == wire::kSessionGone) brick.control.session_gone(standing.session);
  if (!connection) return fail(connection.error());
  // A brick that has restarted behind our back: nothing may go there before everything was reclaimed.
  if ((*connection)->welcome().incarnation != standing.incarnation) return fail(ECONNRESET);
  brick.pool.set(slot, std::move(*connection), standing.epoch);
  return {};
}

// A reclaimed open says over any connection that its descriptor is here.
void PendingCall::State::set_descriptor_flag(wire::RequestHeader& header) {
  header.flags &= static_cast<uint16_t>(~wire::kRequestFlagTakesDescriptor);
  const auto op = static_cast<wire::Op>(header.op);
  const bool opens = op == wire::Op::kOpen || op == wire::Op::kCreate || op == wire::Op::kTmpfile;
  const bool reclaims = (header.flags & wire::kRequestFlagReclaim) != 0;
  if (caller.takes_descriptor && opens && (reclaims || slot->connection->passes_descriptors()))
    header.flags |= wire::kRequestFlagTakesDescriptor;
}

Result<void> PendingCall::State::try_send(Patience patience) {
  const auto standing = brick.control.standing();
  if (!standing) return fail(standing.error());
  if (caller.revoked && *caller.revoked) return end(fail(EIO));
  // What the slot would have remembered went with its session: nobody knows any more whether it was carried out.
  if (maybe_done && once && session != standing->session) return end(fail(wire::kUnsettled));
  if (auto taken = take_slot(patience); !taken) return taken;
  if (auto connected = ensure_connection(*standing); !connected) {
    brick.control.look();
    const bool is_full = connected.error().code == EUSERS && slot != brick.pool.reserved();
    if (is_full && sent_count == 0) brick.pool.put_aside(std::exchange(slot, nullptr));
    else if (is_full) brick.pool.give_one_up();
    return connected;
  }
  wire::RequestHeader& header = request.header();
  if ((header.flags & wire::kRequestFlagBringsDirectories) && !slot->connection->has_feature(wire::kFeatureDirectories))
    return end(fail(maybe_done ? wire::kUnsettled : EOPNOTSUPP));  // an older brick
  if (!slot->connection->has_feature(wire::kFeatureEcho) && tells_open_names(request)) return end(fail(EOPNOTSUPP));
  if (!slot->connection->has_feature(wire::kFeatureHints)) header.flags &= static_cast<uint16_t>(~wire::kRequestHints);
  if (!slot->connection->has_feature(wire::kFeatureFileState))
    header.flags &= static_cast<uint16_t>(~wire::kRequestFlagFileState);
  if (sent_count++ == 0) {
    header.slot = slot->number;
    header.sequence = ++slot->sequence;
  } else {
    header.flags |= wire::kRequestFlagResend;
  }
  header.session = session = standing->session;
  header.cpu = static_cast<uint16_t>(slot->cpu + 1);
  set_descriptor_flag(header);
  maybe_done = true;
  answered = false;
  if (auto sent = slot->connection->send(request); !sent) {
    drop_connection();
    return sent;
  }
  in_flight = true;
  return {};
}

Result<void> PendingCall::State::receive() {
  in_flight = false;
  Result<void> received;
  if (brick.control.is_this_thread()) received = brick.control.await_answer(*slot->connection);
  if (received) received = slot->connection->receive(reply, data_into);
  const wire::RequestHeader& header = request.header();
  if (received && (reply.header.op != header.op || reply.header.sequence != header.sequence)) received = fail(EPROTO);
  if (!received) {
    drop_connection();
    return received;
  }
  if (header.op == static_cast<uint16_t>(wire::Op::kReaddir) && slot->connection->has_feature(wire::kFeatureReplicas))
    reply.header.flags |= kReplyFlagHashOrder;
  down_since_ms = 0;
  brick.round_trips.fetch_add(1, std::memory_order_relaxed);
  brick.control.met_map(reply.header.map_version, header.map_version);
  return judge();
}

// What the reply's status means for the way of the request.
Result<void> PendingCall::State::judge() {
  const int status = static_cast<int>(reply.header.status);
  const auto op = static_cast<wire::Op>(reply.header.op);
  answered = status != wire::kSlotBusy;
  switch (status) {
    case 0: return end({});
    case wire::kGrace:
      maybe_done = false;  // had it been carried out, its slot would have answered
      // Locks and batches are refused until all have come back: who does not wait for a brick does not wait for that
      // either.
      if (caller.only_if_up && (op == wire::Op::kLock || op == wire::Op::kBatch)) return end(fail(status));
      return fail(status);
    case wire::kSlotBusy: return fail(status);
    case wire::kSessionGone:
      if (sent_count == 1) maybe_done = false;
      brick.control.session_gone(session);
      return fail(status);
    default: return end(fail(status));
  }
}

// Until the call looks at its caller again; what it waits for wakes it earlier. A call counts from its first wait to
// its end. If only sleeping calls counted, a busy CPU would shorten the interval.
uint32_t PendingCall::State::poll_interval_ms() {
  if (!std::exchange(is_polling, true)) ++polling_calls;
  return std::max(kInterruptMs, polling_calls * kLookSpacingMs);
}

bool PendingCall::State::gives_up() {
  if (caller.gives_up()) return true;
  const int64_t now = boottime_ms();
  if (now - looked_ms < kKilledMs) return false;
  looked_ms = now;
  return caller.is_being_killed();
}

// After an attempt that came to nothing. An error ends the call.
Result<void> PendingCall::State::await_better_times() {
  if (brick.control.is_this_thread()) return fail(EHOSTDOWN);  // reclaiming: the next connection starts it over
  if (brick.options->cancel.stop_requested()) return fail(caller.only_if_up ? EHOSTDOWN : EIO);
  const OnBrickDown on_brick_down = brick.on_brick_down.load(std::memory_order_relaxed);
  const bool is_failing_over = brick.control.is_failing_over();
  const auto standing = brick.control.standing();
  // What may have happened is given up while the brick is away alone: when it comes back, what was known of it is
  // dropped, and the slot settled, before others go on.
  const bool is_absent = !standing && (standing.error().code != EAGAIN || is_failing_over);
  if ((!maybe_done || is_absent || is_done_with(request)) && gives_up()) return fail(EINTR);
  if (standing) {
    // The brick is there, or not yet known to be down. The first time it is tried again at once.
    down_since_ms = 0;
    if (slot == nullptr && brick.pool.wait_if_exhausted(poll_interval_ms())) return {};
    const uint32_t pause = std::exchange(pause_ms, std::clamp(pause_ms * 2, kPollFirstMs, kPollLastMs));
    if (pause != 0) std::this_thread::sleep_for(std::chrono::milliseconds(pause));
    return {};
  }
  const int64_t now = boottime_ms();
  if (down_since_ms == 0) down_since_ms = now;
  // No primary is to be expected of a volume that is stopped.
  const bool is_away = on_brick_down == OnBrickDown::kStopped ? is_absent : standing.error().code != EAGAIN;
  int64_t timeout_ms = brick.down_timeout_ms.load(std::memory_order_relaxed);
  if (timeout_ms != 0 && !is_away && brick.locator.is_replicated()) timeout_ms = std::max(timeout_ms, kSetDownMs);
  const bool is_patient = on_brick_down == OnBrickDown::kWait && brick.control.down_for_ms() < caller.patience_ms;
  const bool is_refused = standing.error().code == wire::kAddressRefused;
  if (caller.only_if_up && is_away && (!is_patient || is_refused)) return fail(EHOSTDOWN);
  // Only EIO tells the caller that the outcome is unknown.
  if (is_refused) return fail(maybe_done && !is_done_with(request) ? EIO : EACCES);
  if (on_brick_down == OnBrickDown::kStopped && is_away) return fail(ENOTCONN);
  if (on_brick_down == OnBrickDown::kError && is_away) return fail(EIO);
  if (timeout_ms != 0 && now - down_since_ms >= timeout_ms) return fail(EIO);
  if (is_away && !waits) {
    if (auto entered = brick.enter_wait(); !entered) return entered;
    waits = true;
  }
  brick.control.wait(poll_interval_ms());
  return {};
}

}  // namespace voldfs::client
