#pragma once

#include <cstdint>

namespace voldfs::replica {

// Summarizes the recent activity of a replica's block device, as measured by DiskMeter (role/disk_meter.h). The primary
// uses it to tell a disk that is merely busy from one that is hung or failing. It is sent in the heartbeats, because
// they never wait for the disk. All flags are false if nothing is known about the device.
struct DiskLoad {
  bool works = false;             // The device completes requests, including writes, at the rate of a healthy disk.
  bool reads = false;             // It completes reads at that rate, which is work that other replicas may not have.
  bool is_saturated = false;      // It is busy most of the time.
  bool has_seek_latency = false;  // Within the last minute, its reads have taken milliseconds.
  bool reads_slowly = false;      // Within the last minute, its reads were far slower than those of a healthy disk.

  // These functions convert to and from the byte in a heartbeat. Unknown bits are ignored.
  uint8_t encode() const {
    return (works ? 1 : 0) | (reads ? 2 : 0) | (is_saturated ? 4 : 0) | (has_seek_latency ? 8 : 0) |
           (reads_slowly ? 16 : 0);
  }
  static DiskLoad decode(uint8_t bits) {
    return {(bits & 1) != 0, (bits & 2) != 0, (bits & 4) != 0, (bits & 8) != 0, (bits & 16) != 0};
  }
  friend bool operator==(const DiskLoad&, const DiskLoad&) = default;
};

}  // namespace voldfs::replica
