#include "dht/files/lock_waits.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <tuple>
#include <utility>

#include "dht/files/file_call.h"
#include "dht/files/wait_cycle.h"

// Locks. A brick keeps those of its files; a wait is queued there and its end told by a notification. What goes over
// bricks is done here: the search for cycles of waits, and taking locks again after a restart.
namespace voldfs::dht {
namespace {

constexpr auto kAgainDelay = std::chrono::milliseconds(100);  // a brick that is down or in its grace period
constexpr int kDeadlockChecks = 6;  // of a wait, in 62 ms, before it gets EDEADLK

// For requests that are given up when the brick is down.
const std::atomic<bool> kInterrupted = true;

Caller without_waiting() {
  Caller caller;
  caller.interrupted = &kInterrupted;
  return caller;
}

bool is_brick_away(Error error) {
  return error.code == EHOSTDOWN || error.code == EINTR || error.code == EIO || error.code == ENOTCONN;
}

Caller without_patience() {
  Caller caller;
  caller.only_if_up = true;
  return caller;
}

}  // namespace

void LockWaits::clear() {
  decltype(waits_) ending;  // after the mutex is released
  std::lock_guard guard(mutex_);
  ending.swap(waits_);
}

uint64_t LockWaits::reserve() {
  std::lock_guard guard(mutex_);
  waits_.try_emplace(next_ticket_);
  return next_ticket_++;
}

wire::LockBody LockWaits::body(const OpenFile& file, const LockRequest& request) const {
  const OpenFile::Address at = file.address();
  wire::LockBody body{};
  body.object = at.object;
  body.owner = {topology_.client_options().client, request.owner};
  body.start = request.start, body.end = request.end;
  body.kind = request.kind, body.type = request.type;
  body.pid = request.pid;
  body.open = at.open;
  return body;
}

void LockWaits::lock(const OpenFilePtr& file, const LockRequest& request, bool wait, const Caller& caller,
                     uint64_t ticket, Granted granted) {
  {
    std::lock_guard guard(mutex_);
    Wait& entry = waits_[ticket];
    entry.wait = wait && request.type != wire::LockType::kUnlock;
    entry.file = file;
    entry.lock = body(*file, request);
    entry.lock.ticket = ticket;
    entry.lock.flags = entry.wait ? wire::kLockWait : 0;
    entry.caller = caller;
    // A wait for a lock ends by any signal (fcntl(2), flock(2)), whatever it is that keeps it waiting.
    entry.caller.only_if_killed = !entry.wait;
    entry.granted = std::move(granted);
  }
  send(ticket);
}

// The answer may be that of a brick which has died since: when everything was taken again, this was not yet known to be
// held, or waited for.
bool LockWaits::is_overtaken(const Wait& wait) const {
  const auto now = reclaims_.find(wait.brick);
  return now != reclaims_.end() && now->second != wait.reclaims && wait.lock.type != wire::LockType::kUnlock;
}

// A refusal of a request that does not wait. The kernel tells of the last close after close(2) has returned, so the lock
// of an open that has ended may be in the way: shortly after a close(2) that left locks it is asked for again.
bool LockWaits::is_left_over(Wait& wait) {
  return !wait.wait && !*wait.cancelled && ++wait.refusals < kRefusalsMax &&
         wait.file->node()->state().was_closed_lately();
}

// Ends the wait unless somebody else has.
void LockWaits::end(uint64_t ticket, int error) {
  Granted granted;
  std::optional<wire::LockBody> unsure;
  uint16_t brick = 0;
  {
    std::unique_lock guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end()) return;
    if (error == 0 && is_overtaken(found->second)) {
      found->second.is_unsure = true;  // or it is that of the brick's new life
      guard.unlock();
      return send_again(ticket);
    }
    // An unlock that the brick was away for is told later; one that it has no room for has not happened.
    const bool stays = found->second.lock.type != wire::LockType::kUnlock || error == ENOLCK;
    if (error == 0) held_.apply(found->second.lock, found->second.file.get());
    else if (stays) held_.restore(std::exchange(found->second.given_up, {}));
    // The kernel may give a new open the owner number of one whose release is still under way. The locks of the one and
    // the wait of the other then look like a cycle, on any mount. That ends with the release, and a true cycle lasts.
    const bool may_pass = error == EDEADLK && ++found->second.refusals < kDeadlockChecks;
    if (may_pass || (error == EAGAIN && is_left_over(found->second))) {
      const auto delay = may_pass ? kCloseDelay * (1 << found->second.refusals) : kCloseDelay;
      found->second.state = State::kAgain;
      found->second.caller.only_if_up = true;
      guard.unlock();
      return later_.run(delay, [this, ticket] { send(ticket); });
    }
    if (error != 0 && found->second.is_unsure) unsure = found->second.lock, brick = found->second.file->brick();
    granted = std::move(found->second.granted);
    waits_.erase(found);
  }
  if (unsure) make_sure(brick, *unsure);
  granted(error);
}

Result<wire::Reply> LockWaits::call(OpenFile& file, wire::Op op, wire::LockBody lock, const Caller& caller) {
  const auto make = [&](const wire::ObjectRef& object, uint32_t open) {
    lock.object = object, lock.open = open;
    return wire::Request(op, lock);
  };
  return call_open(rpc_, file, make, caller);
}

void LockWaits::send(uint64_t ticket) {
  OpenFilePtr file;
  wire::LockBody lock;
  Caller caller;
  std::shared_ptr<std::atomic<bool>> interrupted;
  bool cancelled = false;
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end()) return;
    Wait& wait = found->second;
    interrupted = wait.cancelled;
    cancelled = *interrupted && wait.wait;
    wait.state = State::kSent;
    wait.brick = wait.file->brick();
    wait.reclaims = reclaims_[wait.brick];
    if (!cancelled) {
      const bool lets_go = wait.lock.type == wire::LockType::kUnlock || wait.lock.kind == wire::LockKind::kFlock;
      wait.is_unsure |= lets_go && !held_.held_in(wait.lock).empty();
      for (const HeldLocks::Held& each : held_.give_up(wait.lock)) wait.given_up.push_back(each);
    }
    file = wait.file, lock = wait.lock, caller = wait.caller;
  }
  if (cancelled) return end(ticket, EINTR);
  caller.interrupted = interrupted.get();
  const auto make = [&lock](const wire::ObjectRef& object, uint32_t open) {
    lock.object = object, lock.open = open;
    return wire::Request(wire::Op::kLock, lock);
  };
  // A brick locks an id without looking for the file, which may have moved while this mount had no session there.
  if (file->is_refused() || topology_.is_gone(file->brick()))
    if (const auto found = file->find_again(caller); !found && found.error().code != ESTALE)
      return answered(ticket, fail(found.error()));
  if (const auto told = tell_first(file->brick(), caller); !told) return answered(ticket, fail(told.error()));
  // What is sent again does not keep the one thread of later_ while the brick is in its grace period; what is asked
  // first and does not wait, may keep its worker.
  const auto reply = (lock.flags & wire::kLockWait) || caller.only_if_up ? call_open(rpc_, *file, make, caller)
                                                                         : call_file(rpc_, file, false, make, caller);
  {
    std::unique_lock guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found != waits_.end()) {
      found->second.is_unsure = !reply && is_brick_away(reply.error());
    } else if ((reply || reply.error().code == wire::kQueued) && !held_.covers(lock)) {
      // Its end was told already. Sent again over a new connection, the request may have come behind that, and behind
      // the unlock too.
      guard.unlock();
      return give_back(file->brick(), lock);
    }
  }
  answered(ticket, reply);
}

void LockWaits::answered(uint64_t ticket, const Result<wire::Reply>& reply) {
  if (reply) return end(ticket, 0);
  switch (reply.error().code) {
    case wire::kQueued: {
      bool cancelled = false, overtaken = false;
      {
        std::lock_guard guard(mutex_);
        const auto found = waits_.find(ticket);
        if (found == waits_.end()) return;  // its end was told before its beginning
        overtaken = is_overtaken(found->second);
        found->second.is_unsure = overtaken;
        found->second.state = State::kQueued;
        cancelled = *found->second.cancelled;
      }
      if (overtaken) return send_again(ticket);
      if (cancelled) return give_up(ticket, EINTR);
      if (is_in_cycle(ticket)) end_cycle(ticket);
      return;
    }
    case EHOSTDOWN:
    case wire::kGrace:
    case wire::kOpenUnknown: return send_again(ticket);
    default: return end(ticket, reply.error().is_errno() ? reply.error().code : EIO);
  }
}

void LockWaits::send_again(uint64_t ticket) {
  Caller caller;
  std::shared_ptr<std::atomic<bool>> interrupted;
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end()) return;
    found->second.state = State::kAgain;
    found->second.caller.only_if_up = true;  // from here on it is the one thread of later_ that sends
    caller = found->second.caller, interrupted = found->second.cancelled;
  }
  caller.interrupted = interrupted.get();
  if (caller.gives_up()) return end(ticket, EINTR);
  later_.run(kAgainDelay, [this, ticket] { send(ticket); });
}

void LockWaits::notified(uint16_t brick, const wire::LockBody& lock) {
  bool is_known = false, is_held = false;
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(lock.ticket);
    is_known = found != waits_.end() && found->second.state != State::kReserved;
    // The file has moved, and the wait with it. What its old brick grants excludes nobody.
    if (is_known && found->second.file->brick() != brick) return;
    is_held = held_.covers(lock);
  }
  if (is_known && lock.flags == wire::kGrace) return send_again(lock.ticket);  // the file is about to move
  if (is_known) return end(lock.ticket, static_cast<int>(lock.flags));
  // Given up while the brick could not be told, and granted after that: it goes back.
  if (lock.flags == 0 && !is_held) give_back(brick, lock);
}

void LockWaits::cancel(uint64_t ticket) {
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end()) return;
    *found->second.cancelled = true;
    // Who has it in hand sees the mark.
    const State state = found->second.state;
    if (state == State::kReserved || state == State::kSent || !found->second.wait) return;
  }
  give_up(ticket, EINTR);
}

bool LockWaits::waits_for_brick(uint64_t ticket) {
  uint16_t ordinal = 0;
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end() || found->second.state == State::kReserved) return false;
    if (found->second.state != State::kQueued) return true;
    ordinal = found->second.brick;
  }
  const Subvolume* const brick = topology_.subvolume(ordinal);
  return brick != nullptr && brick->down_for_ms() != 0;
}

void LockWaits::give_up(uint64_t ticket, int error) {
  wire::LockBody lock;
  OpenFilePtr file;
  bool queued = false;
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end()) return;
    lock = found->second.lock, file = found->second.file;
    queued = found->second.state == State::kQueued;
  }
  if (queued) {
    const auto gone = call(*file, wire::Op::kLockCancel, lock, without_waiting());
    // The wait has ended by itself: the notification of how is on its way.
    if (!gone && gone.error().code == ENOENT) return;
    std::lock_guard guard(mutex_);
    if (const auto found = waits_.find(ticket); found != waits_.end()) found->second.is_unsure = !gone;
  }
  end(ticket, error);
}

// Something was granted of which nobody waits any more. By its ticket, for its owner may have taken another lock on the
// file since.
void LockWaits::give_back(uint16_t brick, wire::LockBody lock) {
  lock.flags = wire::kLockHeldToo;
  tell_later(brick, wire::Op::kLockCancel, lock);
}

// The brick was away when a request failed, and may have carried it out, or may let it wait. When it is back it is told
// what the request's owner has there: what he had before, and nothing that he let go of. He hears of the failure after
// this, so that nothing he asks for next comes before it (tell_first()).
void LockWaits::make_sure(uint16_t brick, wire::LockBody failed) {
  failed.flags = 0;
  if (failed.type == wire::LockType::kUnlock) return tell_later(brick, wire::Op::kLock, failed);
  tell_later(brick, wire::Op::kLockCancel, failed);
  // A conversion gives up the old lock first, flock(2).
  if (failed.kind == wire::LockKind::kFlock) return tell_later(brick, wire::Op::kLockDrop, failed);
  std::vector<HeldLocks::Held> before;
  {
    std::lock_guard guard(mutex_);
    before = held_.held_in(failed);
  }
  HeldLocks rest;
  rest.apply(failed, nullptr);
  for (auto [lock, via] : before) {
    lock.type = wire::LockType::kUnlock;
    rest.apply(lock, nullptr);
  }
  // First what he did not have: it goes by its ticket, and the brick has what borders on a lock of the same type under
  // the newest one's. What he had takes the place of what was granted there without a gap.
  for (const wire::LockBody& lock : rest.taken_via(failed.object.id, nullptr)) give_back(brick, lock);
  for (auto& [lock, via] : before) {
    lock.flags = 0;
    tell_later(brick, wire::Op::kLock, lock);
  }
}

void LockWaits::tell_later(uint16_t brick, wire::Op op, const wire::LockBody& lock) {
  bool is_first = false;
  {
    std::lock_guard guard(mutex_);
    auto& waiting = untold_[brick];
    is_first = waiting.empty();
    waiting.push_back({op, lock});
  }
  if (is_first) tell_again(brick);  // until all are told
  else later_.see_to_thread();
}

void LockWaits::tell_again(uint16_t brick) {
  later_.run(kAgainDelay, [this, brick] {
    if (!tell(brick)) tell_again(brick);
  });
}

// A lock that its owner had when the brick went away, and has no more: it was lost with the session, or he has ended.
bool LockWaits::is_over(const Untold& untold) const {
  return untold.op == wire::Op::kLock && untold.lock.type != wire::LockType::kUnlock &&
         held_.held_in(untold.lock).empty();
}

// By one at a time, so that nothing of it is on its way any more when it has been told. EHOSTDOWN: the brick is away;
// kGrace: not now.
Result<void> LockWaits::tell(uint16_t brick) {
  const std::unique_lock telling(telling_, std::try_to_lock);
  if (!telling) return fail(wire::kGrace);
  for (;;) {
    Untold next;
    {
      std::lock_guard guard(mutex_);
      const auto found = untold_.find(brick);
      if (found == untold_.end()) return {};
      next = found->second.front();
      if (is_over(next)) next.lock.type = wire::LockType::kUnlock;
    }
    const auto told = rpc_.call(brick, wire::Request(next.op, next.lock), without_patience());
    if (!told && is_brick_away(told.error())) return fail(EHOSTDOWN);
    // In the grace period nothing is known of it yet; a session that is gone has no locks.
    if (!told && told.error().code == wire::kGrace) return fail(wire::kGrace);
    std::lock_guard guard(mutex_);
    if (is_over(next)) continue;  // since it was sent: now it is an unlock
    auto& waiting = untold_[brick];
    waiting.pop_front();
    if (waiting.empty()) untold_.erase(brick);
  }
}

// Whoever wants a lock after a process that ended while the brick was away: what that one held goes first. Its number
// as an owner may be the new one's, too, whose lock would go along.
Result<void> LockWaits::tell_first(uint16_t brick, const Caller& caller) {
  for (;;) {
    {
      std::lock_guard guard(mutex_);
      if (!untold_.contains(brick)) return {};
    }
    const auto told = tell(brick);
    if (told || told.error().code != EHOSTDOWN) return told;
    if (const auto there = rpc_.call(brick, wire::Request(wire::Op::kStatus), caller); !there)
      return fail(there.error());
  }
}

// --- Cycles -------------------------------------------------------------------------------------------------

std::vector<wire::LockOwner> LockWaits::waits_of(const wire::LockOwner& owner) {
  std::vector<wire::LockOwner> owners;
  const auto make = [&owner](uint16_t) { return wire::Request(wire::Op::kLockWaits, owner); };
  for (const Answer& answer : rpc_.ask(topology_.all_ordinals(), make, without_patience())) {
    if (!answer.status) continue;
    if (const auto more = wire::parse_array<wire::LockOwner>(answer.reply.data))
      owners.insert(owners.end(), more->begin(), more->end());
  }
  return owners;
}

// Each brick finds the cycles of its own. One that goes over several is found by the client whose wait closes it: a
// wait is queued before it is chased, so that of two that close it together at least one sees it whole.
bool LockWaits::is_in_cycle(uint64_t ticket) {
  wire::LockOwner self;
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end() || found->second.lock.kind != wire::LockKind::kPosix) return false;
    self = found->second.lock.owner;
  }
  if (topology_.all_ordinals().size() < 2) return false;
  return is_in_wait_cycle(self, [this](const wire::LockOwner& owner) { return waits_of(owner); });
}

// The cycle holds only if this wait has lasted through the search, which the brick confirms by taking it back. Where
// that is not known it goes on, and is looked at again.
void LockWaits::end_cycle(uint64_t ticket) {
  wire::LockBody lock;
  uint16_t brick = 0;
  {
    std::lock_guard guard(mutex_);
    const auto found = waits_.find(ticket);
    if (found == waits_.end()) return;
    lock = found->second.lock, brick = found->second.file->brick();
  }
  const auto gone = rpc_.call(brick, wire::Request(wire::Op::kLockCancel, lock), without_waiting());
  if (gone) return end(ticket, EDEADLK);
  if (gone.error().code != ENOENT) send_again(ticket);  // ENOENT: the notification of its end is on its way
}

// --- Restarts -----------------------------------------------------------------------------------------------

bool LockWaits::reclaim(OpenFile& file, bool lost) { return reclaim_at(file, file.address(), Caller{}, lost); }

bool LockWaits::reclaim_at(OpenFile& file, const OpenFile::Address& at, const Caller& caller, bool lost) {
  std::vector<wire::LockBody> taken;
  std::vector<uint64_t> waiting;
  {
    std::lock_guard guard(mutex_);
    ++reclaims_[file.brick()];
    taken = held_.taken_via(file.node()->id(), &file);
    for (const auto& [ticket, wait] : waits_)
      if (wait.file.get() == &file && wait.state == State::kQueued) waiting.push_back(ticket);
  }
  for (wire::LockBody& lock : taken) {
    lock.object = at.object;
    lock.open = at.open;
    lock.flags = 0;
    wire::Request request(wire::Op::kLock, lock);
    request.header().flags |= wire::kRequestFlagReclaim;
    if (const auto again = rpc_.call(at.brick, std::move(request), caller); !again) {
      if (again.error().code == EHOSTDOWN) return false;  // the waits too come when it is back
      spdlog::error("lock_not_reclaimed file={} start={} end={} status={} session_lost={}", file.node()->id().hex(),
                    lock.start, lock.end, again.error().code, lost);
      file.set_lock_lost();
      std::lock_guard guard(mutex_);
      lock.type = wire::LockType::kUnlock;
      held_.apply(lock, &file);
    }
  }
  for (const uint64_t ticket : waiting) send_again(ticket);
  return true;
}

}  // namespace voldfs::dht
