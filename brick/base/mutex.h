#pragma once

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <shared_mutex>

// For clang's -Wthread-safety, which tools/lint runs. It takes a lambda for a function that holds no lock, so one that
// is called under a lock needs its own REQUIRES.
#ifdef __clang__
#define VOLDFS_THREAD_SAFETY(attribute) __attribute__((attribute))
#else
#define VOLDFS_THREAD_SAFETY(attribute)
#endif
#define GUARDED_BY(mutex) VOLDFS_THREAD_SAFETY(guarded_by(mutex))
#define REQUIRES(...) VOLDFS_THREAD_SAFETY(requires_capability(__VA_ARGS__))

namespace voldfs {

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
  // The order of such a lock is not checked at run time. It is for locks that nest with those of the first release,
  // which have no level. A comment at the lock says which others may be taken while it is held.
  kUnordered,
};

// Aborts if the calling thread holds a lock that must come after this one.
void note_locking(LockLevel level, const void* mutex);
void note_unlocked(const void* mutex);

template <LockLevel kLevel>
class CheckedMutex {
 public:
  void lock() {
    if constexpr (kIsChecked) note_locking(kLevel, this);
    mutex_.lock();
  }
  bool try_lock() {
    if (!mutex_.try_lock()) return false;
    if constexpr (kIsChecked) note_locking(kLevel, this);
    return true;
  }
  void unlock() {
    if constexpr (kIsChecked) note_unlocked(this);
    mutex_.unlock();
  }

 private:
  static constexpr bool kIsChecked = kLevel != LockLevel::kUnordered;

  std::mutex mutex_;
};

#ifdef NDEBUG
template <LockLevel>
using NativeMutex = std::mutex;
using ConditionVariable = std::condition_variable;
#else
template <LockLevel kLevel>
using NativeMutex = CheckedMutex<kLevel>;
using ConditionVariable = std::condition_variable_any;
#endif

template <LockLevel kLevel>
class VOLDFS_THREAD_SAFETY(capability("mutex")) Mutex : public NativeMutex<kLevel> {};

// The parameter type for a function that unlocks and relocks its caller's MutexLock. The analysis cannot follow a lock
// through a reference, so declare the function with REQUIRES, and do not use guarded members while it is unlocked.
template <LockLevel kLevel>
using NativeLock = std::unique_lock<NativeMutex<kLevel>>;

// The analysis does not see the locks of libstdc++.
template <LockLevel kLevel>
class VOLDFS_THREAD_SAFETY(scoped_lockable) MutexLock : public NativeLock<kLevel> {
  using Native = NativeLock<kLevel>;

 public:
  explicit MutexLock(Mutex<kLevel>& mutex) VOLDFS_THREAD_SAFETY(acquire_capability(mutex)) : Native(mutex) {}
  ~MutexLock() VOLDFS_THREAD_SAFETY(release_capability()) {}
  void lock() VOLDFS_THREAD_SAFETY(acquire_capability()) { Native::lock(); }
  void unlock() VOLDFS_THREAD_SAFETY(release_capability()) { Native::unlock(); }
};

// Its place in the order is not checked.
class VOLDFS_THREAD_SAFETY(capability("mutex")) SharedMutex : public std::shared_mutex {};
struct VOLDFS_THREAD_SAFETY(scoped_lockable) ReaderLock : std::shared_lock<std::shared_mutex> {
  explicit ReaderLock(SharedMutex& mutex) VOLDFS_THREAD_SAFETY(acquire_shared_capability(mutex)) : shared_lock(mutex) {}
  ~ReaderLock() VOLDFS_THREAD_SAFETY(release_capability()) {}
};
struct VOLDFS_THREAD_SAFETY(scoped_lockable) WriterLock : std::lock_guard<std::shared_mutex> {
  explicit WriterLock(SharedMutex& mutex) VOLDFS_THREAD_SAFETY(acquire_capability(mutex)) : lock_guard(mutex) {}
  ~WriterLock() VOLDFS_THREAD_SAFETY(release_capability()) {}
};

}  // namespace voldfs
