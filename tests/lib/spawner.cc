#include "tests/lib/spawner.h"

#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <string>

#include "brick/base/disk/listing.h"

namespace voldfs::test {

Spawner::Spawner() : thread_([this] { serve(); }) {
  run([] {
    if (::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE) == 0) return;
    // A test's seccomp filter refuses that call. closefrom(3) would list the descriptors of the main thread.
    const auto open = ::unshare(CLONE_FILES) == 0 ? names_in(AT_FDCWD, "/proc/thread-self/fd") : fail_errno();
    if (!open) {
      std::perror("closing the spawner's descriptors");
      std::abort();
    }
    for (const std::string& name : *open)
      if (const int fd = std::stoi(name); fd > STDERR_FILENO) ::close(fd);
  });
}

Spawner::~Spawner() {
  run([this]() REQUIRES(mutex_) { ends_ = true; });
  thread_.join();
}

void Spawner::run(const std::function<void()>& job) {
  MutexLock lock(mutex_);
  job_ = &job;
  changed_.notify_all();
  changed_.wait(lock, [this]() REQUIRES(mutex_) { return job_ == nullptr; });
}

void Spawner::serve() {
  MutexLock lock(mutex_);
  while (!ends_) {
    changed_.wait(lock, [this]() REQUIRES(mutex_) { return job_ != nullptr; });
    (*job_)();
    job_ = nullptr;
    changed_.notify_all();
  }
}

}  // namespace voldfs::test
