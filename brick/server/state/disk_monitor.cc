#include "brick/server/state/disk_monitor.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include <chrono>
#include <utility>

namespace voldfs::server {
namespace {

constexpr std::chrono::milliseconds kDiskLookPeriod{500};

}  // namespace

DiskMonitor::DiskMonitor(std::string brick_path, int dot, store::Reserve& reserve, bool looks_first)
    : brick_path_(std::move(brick_path)), dot_(dot), reserve_(reserve) {
  if (looks_first) look();
  thread_ = std::thread([this] { run(); });
}

DiskMonitor::~DiskMonitor() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  thread_.join();
}

void DiskMonitor::run() {
  ::pthread_setname_np(::pthread_self(), "disk");
  std::unique_lock lock(mutex_);
  while (!wake_.wait_for(lock, kDiskLookPeriod, [this] { return stopping_; })) {
    lock.unlock();
    look();
    lock.lock();
  }
}

void DiskMonitor::look() {
  const DiskHealth health = disk_health(dot_);
  if (std::exchange(health_, health) != health) {
    if (health == DiskHealth::kOk) spdlog::info("disk_ok path={}", brick_path_);
    else spdlog::error("disk_failed path={} disk={} mend=\"{}\"", brick_path_, to_string(health), kDiskFaultRemedy);
  }
  if (health == DiskHealth::kOk) reserve_.refill();
}

}  // namespace voldfs::server
