#include "tools/ctl/dashboard/rate_history.h"

namespace voldfs::ctl {

void RateHistory::add(int64_t now_ms, const nlohmann::json& bricks) {
  std::map<std::string, Sample> sums;
  for (const nlohmann::json& brick : bricks) {
    if (!brick.contains("ops_per_s")) continue;
    const double operations = brick.at("ops_per_s");
    const nlohmann::json& latency_us = brick.at("latency_us");
    for (Sample* sum : {&sums[""], &sums[brick.at("volume").get<std::string>()]}) {
      sum->time_ms = now_ms;
      sum->operations += operations;
      sum->read_bytes += brick.at("read_bytes_per_s").get<double>();
      sum->written_bytes += brick.at("written_bytes_per_s").get<double>();
      if (!latency_us.is_null()) sum->busy_us += operations * latency_us.get<double>();
    }
  }
  const MutexLock lock(mutex_);
  for (const auto& [volume, sum] : sums) samples_[volume].push_back(sum);
  for (auto& [volume, samples] : samples_) {
    while (!samples.empty() && samples.front().time_ms < now_ms - kSpanMs) samples.pop_front();
  }
  std::erase_if(samples_, [](const auto& volume) { return volume.second.empty(); });
}

nlohmann::json RateHistory::of(const std::string& volume, int64_t now_ms) const {
  nlohmann::json points = nlohmann::json::array();
  const MutexLock lock(mutex_);
  if (!samples_.contains(volume)) return points;
  for (const Sample& sample : samples_.at(volume)) {
    points.push_back({{"age_ms", now_ms - sample.time_ms},
                      {"ops_per_s", sample.operations},
                      {"read_bytes_per_s", sample.read_bytes},
                      {"written_bytes_per_s", sample.written_bytes},
                      {"latency_us", nullptr}});
    if (sample.operations > 0) points.back()["latency_us"] = sample.busy_us / sample.operations;
  }
  return points;
}

}  // namespace voldfs::ctl
