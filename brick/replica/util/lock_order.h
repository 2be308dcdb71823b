#pragma once

#include <condition_variable>
#include <cstdint>
#include <mutex>

namespace voldfs::replica {

// A thread takes a lock only of a later level than all that it holds (docs/design/threads-and-locks.md).
enum class LockLevel : uint8_t {
  kHealTurn,
  kFreeze,
  kGateway,
  kFile,  // several may be held, in the order of their addresses
  kNamespace,
  kVoteStep,
  kRole,
  kLog,
  kAboveLeaf,
  kLeaf,
};

// Aborts if the calling thread holds a lock that must come after this one.
void note_locking(LockLevel level, const void* mutex);
void note_unlocked(const void* mutex);

template <LockLevel kLevel>
class CheckedMutex {
 public:
  void lock() {
    note_locking(kLevel, this);
    mutex_.lock();
  }
  bool try_lock() {
    if (!mutex_.try_lock()) return false;
    note_locking(kLevel, this);
    return true;
  }
  void unlock() {
    note_unlocked(this);
    mutex_.unlock();
  }

 private:
  std::mutex mutex_;
};

#ifdef NDEBUG
template <LockLevel>
using Mutex = std::mutex;
using ConditionVariable = std::condition_variable;
#else
template <LockLevel kLevel>
using Mutex = CheckedMutex<kLevel>;
using ConditionVariable = std::condition_variable_any;
#endif

}  // namespace voldfs::replica
