#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <nlohmann/json.hpp>
#include <string>

#include "brick/base/mutex.h"

namespace voldfs::ctl {

// The recent throughput and latency of each volume and of all together, for the plots. Any thread.
class RateHistory {
 public:
  static constexpr int64_t kSpanMs = 600'000;  // older samples are dropped

  // `bricks` is that field of activity_between(). A volume gets no sample if none of its bricks has rates.
  void add(int64_t now_ms, const nlohmann::json& bricks);
  // Returns [{age_ms, ops_per_s, read_bytes_per_s, written_bytes_per_s, latency_us}], oldest first. An empty `volume`
  // stands for all. latency_us is the mean of the operations, or null if there were none.
  nlohmann::json of(const std::string& volume, int64_t now_ms) const;

 private:
  struct Sample {
    int64_t time_ms = 0;
    double operations = 0, read_bytes = 0, written_bytes = 0, busy_us = 0;  // each per second
  };

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::string, std::deque<Sample>> samples_ GUARDED_BY(mutex_);  // by volume
};

}  // namespace voldfs::ctl
