#pragma once

#include <atomic>
#include <cstdint>

#include "brick/wire/types.h"

namespace voldfs::dht {

// A subvolume's ordinal in the volume map. 0: none.
using SubvolumeId = uint16_t;

// Where an object is: a file's subvolume and its handle there, or a directory's home. It changes when the object moves:
// follow_move() sets it, and so does each reply that describes the object.
struct Location {
  SubvolumeId brick = 0;
  wire::Handle handle{};
};

// Where an open of a file is, and with it the locks that were taken through it. Every request through an open takes
// its address from here. Any thread.
class OpenLocation {
 public:
  struct Place {
    SubvolumeId brick = 0;
    uint32_t open = 0;  // the number that the subvolume has given the open
  };

  explicit OpenLocation(const Place& place) { set(place); }
  // Both parts are of the same moment.
  Place get() const {
    const uint64_t packed = packed_.load(std::memory_order_relaxed);
    return {static_cast<SubvolumeId>(packed >> 32), static_cast<uint32_t>(packed)};
  }
  // Call when the file has been opened again.
  void set(const Place& place) { packed_.store(uint64_t{place.brick} << 32 | place.open, std::memory_order_relaxed); }

 private:
  std::atomic<uint64_t> packed_;
};

}  // namespace voldfs::dht
