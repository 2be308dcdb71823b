#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "brick/base/mutex.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/view/disk_load.h"

namespace voldfs::replica {

// Measures the load of a replica's disk from the kernel's counters for its block device (Documentation/block/stat.rst
// in Linux). The replicas send each other the result in their heartbeats. The primary uses it to tell a busy disk, for
// which it extends its timeouts, from a hung one. If a disk reads slowly, a secondary sends its local clients to the
// primary for their reads, and a primary hands over its role.
//
// A sample is slow if its reads take at least kSlowReadMs on average although the disk is not under heavy load. A disk
// reads slowly once it has had kSlowReadSamples more slow samples than normal ones (see limits.h).
//
// Each Replica has one meter. The meter reads only sysfs, so it does not block when the disk hangs. It is thread-safe.
class DiskMeter {
 public:
  // Opens the counters of the block device that contains the file `fd`. Returns an invalid descriptor if the file
  // system has no single device, as with ZFS, or if /sys is not mounted.
  static unique_fd counters_of(int fd);
  // If `counters` is invalid, load() always returns a DiskLoad in which all flags are false.
  explicit DiskMeter(unique_fd counters) : counters_(std::move(counters)) {}

  // Returns the load over the last kDiskWindowMs. The meter has no thread, and takes a sample in this call if the last
  // one is at least kDiskSampleMs old. Call it at least once a second. `now_ms` is the result of boottime_ms().
  DiskLoad load(int64_t now_ms);

 private:
  // The cumulative counters at one moment. A sector has 512 bytes, and `sectors` counts both reads and writes.
  struct Sample {
    int64_t time_ms = 0;
    uint64_t reads = 0, read_ms = 0, read_sectors = 0, writes = 0, write_ms = 0, sectors = 0, busy_ms = 0;
  };

  std::optional<Sample> read(int64_t now_ms) const;
  // Updates the count of slow samples. `first` is the start of the window, and `last` is the sample before `now`.
  void detect_slow_reads(const Sample& first, const Sample& last, const Sample& now) REQUIRES(mutex_);

  const unique_fd counters_;
  Mutex<LockLevel::kLeaf> mutex_;
  // The samples of the last kDiskWindowMs, oldest first.
  std::deque<Sample> samples_ GUARDED_BY(mutex_);
  // Until this time, the disk is reported to have seek latency, because its reads have averaged kSeekMs or more.
  int64_t seek_latency_until_ms_ GUARDED_BY(mutex_) = 0;
  // Rises with each sample of slow reads and falls with each sample of normal reads, between 0 and kSlowReadSamples.
  int slow_samples_ GUARDED_BY(mutex_) = 0;
  // When the last slow sample was taken, and until when the disk is reported to read slowly.
  int64_t slow_sample_ms_ GUARDED_BY(mutex_) = 0, slow_until_ms_ GUARDED_BY(mutex_) = 0;
  DiskLoad load_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
