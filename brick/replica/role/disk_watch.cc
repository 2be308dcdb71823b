#include "brick/replica/role/disk_watch.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include "brick/base/clock.h"
#include "brick/base/disk_health.h"
#include "brick/replica/role/limits.h"

namespace voldfs::replica {

DiskWatch::DiskWatch(int dot, int64_t hang_ms, std::function<void()> tend)
    : dot_(dot), hang_ms_(hang_ms), tend_(std::move(tend)), thread_([this] { run(); }) {}

DiskWatch::~DiskWatch() {
  wakeup_.stop();
  thread_.join();
}

bool DiskWatch::is_ok() const {
  const int64_t since_ms = looking_since_ms_.load();
  return was_ok_.load() && (since_ms == 0 || boottime_ms() - since_ms < hang_ms_);
}

void DiskWatch::run() {
  ::pthread_setname_np(::pthread_self(), "disk_watch");
  while (wakeup_.wait(kDiskLookMs)) {
    looking_since_ms_ = boottime_ms();
    const DiskHealth health = disk_health(dot_);
    looking_since_ms_ = 0;
    if (was_ok_.exchange(health == DiskHealth::kOk) && health != DiskHealth::kOk)
      spdlog::error("replica_disk_failed disk={} remedy=\"{}\"", voldfs::to_string(health), kDiskFaultRemedy);
    if (health == DiskHealth::kOk) tend_();
  }
}

}  // namespace voldfs::replica
