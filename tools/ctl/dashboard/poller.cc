#include "tools/ctl/dashboard/poller.h"

#include <utility>

#include "brick/base/clock.h"
#include "brick/base/text/json_input.h"

namespace voldfs::ctl {
namespace {

constexpr int kRestPerCallTime = 2;

Explained<nlohmann::json> poll_once(const Poller::Source& source) try {
  return source();
} catch (const std::exception& error) {
  return explain("A reply or a file could not be processed: " + cause_of(error) + ".");
}

}  // namespace

Poller::Poller(std::chrono::milliseconds pause, Source source)
    : pause_(pause), source_(std::move(source)), thread_([this](const std::stop_token& stop) { run(stop); }) {}

nlohmann::json Poller::latest() const {
  const MutexLock lock(mutex_);
  nlohmann::json latest = {{"value", value_}, {"age_ms", nullptr}, {"error", error_}};
  if (!value_.is_null()) latest["age_ms"] = boottime_ms() - value_ms_;
  return latest;
}

void Poller::refresh() {
  const MutexLock lock(mutex_);
  is_due_ = true;
  wake_.notify_one();
}

void Poller::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    const auto begun = std::chrono::steady_clock::now();
    auto result = poll_once(source_);
    const auto ended = std::chrono::steady_clock::now();
    MutexLock lock(mutex_);
    error_ = result ? "" : result.error();
    if (result) {
      value_ = std::move(*result);
      value_ms_ = boottime_ms();
    }
    wake_.wait_for(lock, stop, kRestPerCallTime * (ended - begun), [] { return false; });
    wake_.wait_until(lock, stop, ended + pause_, [this]() REQUIRES(mutex_) { return is_due_; });
    is_due_ = false;
  }
}

}  // namespace voldfs::ctl
