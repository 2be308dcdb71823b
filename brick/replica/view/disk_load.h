#pragma once

#include <cstdint>

namespace voldfs::replica {

// What a replica's block device has just been doing. It travels in heartbeats, because they never wait for that disk.
// All is false where nothing is known.
struct DiskLoad {
  bool works = false;             // it completes requests at the rate of a sound disk, with writes among them
  bool reads = false;             // it completes that many reads, which is work that the other replicas need not have
  bool is_saturated = false;      // it is busy most of the time
  bool has_seek_latency = false;  // within the last minute, its reads have taken milliseconds
  bool reads_slowly = false;      // within the last minute, they have taken far longer than a sound disk needs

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
