#include "brick/base/mutex.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <span>

namespace voldfs {
namespace {

struct HeldLock {
  LockLevel level;
  const void* mutex;
};
// Without a destructor, because those of static objects run later, and may lock.
thread_local std::array<HeldLock, 16> held_locks;
thread_local size_t held_count = 0;

}  // namespace

void note_locking(LockLevel level, const void* mutex) {
  for (const HeldLock& held : std::span(held_locks).first(held_count)) {
    if (held.level < level) continue;
    if (held.level == level && level == LockLevel::kFile && std::less<>()(held.mutex, mutex)) continue;
    std::fprintf(stderr, "lock_order_broken held=%d wanted=%d\n", static_cast<int>(held.level),
                 static_cast<int>(level));
    std::abort();
  }
  held_locks.at(held_count++) = {level, mutex};
}

void note_unlocked(const void* mutex) {
  const HeldLock last = held_locks.at(--held_count);
  *std::ranges::find(held_locks, mutex, &HeldLock::mutex) = last;
}

}  // namespace voldfs
