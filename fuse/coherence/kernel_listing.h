#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "dht/lease/grant.h"

namespace voldfs::fuse {

// What an open of a directory does with the listing that the kernel keeps.
enum class ListingUse {
  kKept,
  kRenewed,  // the kernel drops it first
  kUnused,   // the open neither reads it nor adds to it
};

// By which grants the kernel's listing of a directory holds. The kernel puts it together from what any of the
// directory's opens read (fs/fuse/readdir.c, fuse_add_dirent_to_cache): also from one that has begun before a change,
// and is slow. So the oldest grants count, and it is not begun anew while such a reader is there. Guarded by its owner.
class KernelListing {
 public:
  // Forgets all grants. False: not now, for somebody reads.
  bool renew();
  // `changes`: the directory's (OwnChanges::count()) when he begins.
  void begin_reading(uint64_t changes);
  void end_reading() { --readers_; }
  // A reader has got something under this grant; none: that may not be kept.
  void note(const dht::Grant& grant);

  // Whether the kernel may have any of the listing. Resets that: call right before it is invalidated.
  bool end_kept() { return std::exchange(is_kept_, readers_ > 0); }

  const std::vector<dht::Grant>& grants() const { return grants_; }  // one a brick
  uint64_t changes() const { return changes_; }                 // when the first reader began

 private:
  static constexpr uint64_t kNoReader = UINT64_MAX;
  std::vector<dht::Grant> grants_;
  uint64_t changes_ = kNoReader;
  uint32_t readers_ = 0;
  bool is_kept_ = false;
};

}  // namespace voldfs::fuse
