#include "brick/replica/util/lock_order.h"

#include <cstdio>
#include <cstdlib>
#include <functional>
#include <vector>

namespace voldfs::replica {
namespace {

struct HeldLock {
  LockLevel level;
  const void* mutex;
};
thread_local std::vector<HeldLock> held_locks;

}  // namespace

void note_locking(LockLevel level, const void* mutex) {
  for (const HeldLock& held : held_locks) {
    if (held.level < level) continue;
    if (held.level == level && level == LockLevel::kFile && std::less<>()(held.mutex, mutex)) continue;
    std::fprintf(stderr, "lock_order_broken held=%d wanted=%d\n", static_cast<int>(held.level),
                 static_cast<int>(level));
    std::abort();
  }
  held_locks.push_back({level, mutex});
}

void note_unlocked(const void* mutex) {
  std::erase_if(held_locks, [mutex](const HeldLock& held) { return held.mutex == mutex; });
}

}  // namespace voldfs::replica
