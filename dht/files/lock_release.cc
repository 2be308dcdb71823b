#include <signal.h>

#include <algorithm>
#include <cerrno>
#include <vector>

#include "dht/files/lock_waits.h"

// Locks that go with an open file, or with the process that has it.
namespace voldfs::dht {
namespace {

// Returns whether a lock that has outlived a close(2) by `thread` may belong to the open, and not to a process. The
// kernel does not say which record locks are open file description locks. But only those outlive a close by the process
// that has taken them, and until that close the open cannot end. A pid of 0 is unknown.
bool may_belong_to_open(const wire::LockBody& lock, uint32_t thread) {
  if (lock.kind != wire::LockKind::kPosix || lock.pid == 0 || thread == 0) return true;
  const auto taker = static_cast<pid_t>(lock.pid);
  const bool is_of_other_process = ::tgkill(taker, static_cast<pid_t>(thread), 0) != 0 && errno == ESRCH;
  return !is_of_other_process || (::kill(taker, 0) != 0 && errno == ESRCH);  // The signal 0 only tests for existence.
}

}  // namespace

void LockWaits::drop(OpenFile& file, wire::LockKind kind, uint64_t owner, const Caller& caller) {
  const wire::LockBody lock = body(file, {kind, wire::LockType::kUnlock, owner, 0, INT64_MAX, caller.pid});
  {
    std::lock_guard guard(mutex_);
    const bool had_locks = held_.drop(lock);
    // The open's own locks go when the kernel releases it, if this was its last descriptor.
    const std::vector<wire::LockBody> left = held_.taken_via(file.node()->id(), &file);
    if (std::ranges::any_of(left, [&](const auto& each) { return may_belong_to_open(each, caller.pid); }))
      lock_owners_.insert(&file);
    if (!left.empty() && lock_owners_.contains(&file)) file.node()->state().note_close();
    if (!had_locks) return;  // the usual close: nothing was locked, nobody is asked
  }
  const auto told = call(file, wire::Op::kLockDrop, lock, caller);
  if (!told) tell_later(file.brick(), wire::Op::kLockDrop, lock);
}

namespace {

// Neighbours of one type are one range there, under the newest ticket.
std::vector<wire::LockBody> as_brick_has_them(std::vector<wire::LockBody> locks) {
  std::ranges::sort(locks, {}, &wire::LockBody::start);
  std::vector<wire::LockBody> joined;
  for (const wire::LockBody& lock : locks) {
    const bool goes_on = !joined.empty() && HeldLocks::same_owner(joined.back(), lock) &&
                         joined.back().type == lock.type && joined.back().end + 1 == lock.start;
    if (!goes_on) joined.push_back(lock);
    else joined.back().end = lock.end, joined.back().ticket = std::max(joined.back().ticket, lock.ticket);
  }
  return joined;
}

}  // namespace

// Each by its ticket, and not all of its owner: the kernel may have given the owner's number to a later open of the
// file, which has locks of its own.
void LockWaits::drop_open(OpenFile& file, const Caller& caller) {
  std::vector<wire::LockBody> left;
  {
    std::lock_guard guard(mutex_);
    lock_owners_.erase(&file);
    if (held_.size() == 0) return;
    left = as_brick_has_them(held_.taken_via(file.node()->id(), &file));
    for (wire::LockBody& lock : left) {
      lock.type = wire::LockType::kUnlock;
      held_.apply(lock, nullptr);
    }
  }
  for (wire::LockBody& lock : left) {
    lock.flags = wire::kLockHeldToo;
    const auto told = call(file, wire::Op::kLockCancel, lock, caller);
    lock.flags = 0;
    if (told) continue;
    // ENOENT: the brick has made it one with a lock of the next open, which overlaps it or borders on it.
    const bool is_away = told.error().code != ENOENT;
    for (const wire::LockBody& rest : not_taken_over(lock))
      if (is_away || !call(file, wire::Op::kLock, rest, caller)) tell_later(file.brick(), wire::Op::kLock, rest);
  }
}

std::vector<wire::LockBody> LockWaits::not_taken_over(wire::LockBody lock) {
  HeldLocks rest;
  lock.type = wire::LockType::kWrite;
  rest.apply(lock, nullptr);
  const auto without = [&rest](wire::LockBody other) {
    other.type = wire::LockType::kUnlock;
    rest.apply(other, nullptr);
  };
  {
    std::lock_guard guard(mutex_);
    for (const HeldLocks::Held& held : held_.held_in(lock)) without(held.lock);
    for (const auto& [ticket, wait] : waits_) without(wait.lock);
  }
  std::vector<wire::LockBody> left = rest.taken_via(lock.object.id, nullptr);
  for (wire::LockBody& each : left) each.type = wire::LockType::kUnlock;
  return left;
}

}  // namespace voldfs::dht
