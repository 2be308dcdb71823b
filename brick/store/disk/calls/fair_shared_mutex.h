#pragma once

#include <mutex>
#include <shared_mutex>

namespace voldfs::store {

// A std::shared_mutex that serves readers and writers in turn. With glibc's own, new readers pass a waiting writer, for
// ever if there always is one; told to prefer writers (pthread_rwlockattr_setkind_np(3)), it lets those starve the
// readers.
//
// A reader that comes after a waiting writer waits too: so a thread must not take it twice, and must take several in
// one order. Any thread.
class FairSharedMutex {
 public:
  void lock() {
    std::lock_guard turn(turn_);
    mutex_.lock();
  }
  void unlock() { mutex_.unlock(); }
  void lock_shared() {
    std::lock_guard turn(turn_);
    mutex_.lock_shared();
  }
  void unlock_shared() { mutex_.unlock_shared(); }

 private:
  std::mutex turn_;  // of who is next; held while it waits
  std::shared_mutex mutex_;
};

}  // namespace voldfs::store
