#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/view/disk_load.h"

namespace voldfs::replica {

// Tells a disk's load from the counters of its block device (Documentation/block/stat.rst of Linux). It never waits
// for the disk. Any thread.
class DiskMeter {
 public:
  // The counters of the device below `fd`. None: it has no single one, as on ZFS, or /sys is missing.
  static unique_fd counters_of(int fd);
  explicit DiskMeter(unique_fd counters) : counters_(std::move(counters)) {}

  // Call at least each second. It reads the counters every kDiskSampleMs.
  DiskLoad load(int64_t now_ms);

 private:
  struct Sample {
    int64_t time_ms = 0;
    uint64_t reads = 0, read_ms = 0, read_sectors = 0, writes = 0, write_ms = 0, sectors = 0, busy_ms = 0;
  };

  std::optional<Sample> read(int64_t now_ms) const;
  void detect_slow_reads(const Sample& first, const Sample& last, const Sample& now) REQUIRES(mutex_);

  const unique_fd counters_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::deque<Sample> samples_ GUARDED_BY(mutex_);  // of the last kDiskWindowMs, the oldest first
  int64_t seek_latency_until_ms_ GUARDED_BY(mutex_) = 0;
  int slow_samples_ GUARDED_BY(mutex_) = 0;  // up to kSlowReadSamples
  int64_t slow_sample_ms_ GUARDED_BY(mutex_) = 0, slow_until_ms_ GUARDED_BY(mutex_) = 0;
  DiskLoad load_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
