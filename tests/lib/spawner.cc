#include "tests/lib/spawner.h"

#include <unistd.h>

#include <cstdio>
#include <cstdlib>

namespace voldfs::test {

Spawner::Spawner() : thread_([this] { serve(); }) {
  run([] {
    if (::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE) == 0) return;
    std::perror("close_range");
    std::abort();
  });
}

Spawner::~Spawner() {
  run([this] { ends_ = true; });
  thread_.join();
}

void Spawner::run(const std::function<void()>& job) {
  std::unique_lock lock(mutex_);
  job_ = &job;
  changed_.notify_all();
  changed_.wait(lock, [this] { return job_ == nullptr; });
}

void Spawner::serve() {
  std::unique_lock lock(mutex_);
  while (!ends_) {
    changed_.wait(lock, [this] { return job_ != nullptr; });
    (*job_)();
    job_ = nullptr;
    changed_.notify_all();
  }
}

}  // namespace voldfs::test
