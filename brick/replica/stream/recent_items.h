#pragma once

#include <xxhash.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <vector>

#include "brick/base/clock.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

// Remembers which items (directory entries, inodes and ranges of files) all replicas have prefetched recently, and so
// probably still have in memory. Prefetching costs a change a round trip to the secondaries. The primary's Sequencer
// therefore skips it if has() is true, and calls note() after each prefetch.
//
// The class is a lock-free, direct-mapped table of hashes, so a new item may evict another one. Each hash includes the
// number of the current period of kRecentMs, which expires all entries without any cleanup. A wrong answer only costs
// time. Any thread may call any method.
class RecentItems {
 public:
  bool has(const Item& item) const {
    return std::ranges::all_of(tags_of(item), [this](uint64_t tag) { return tags_[tag % tags_.size()] == tag; });
  }
  void note(const Item& item) {
    for (const uint64_t tag : tags_of(item)) tags_[tag % tags_.size()] = tag;
  }

 private:
  // Returns the two hashes that represent an item, which may be equal. Each page that is only partly written gets its
  // own tag, because such a page has to be read first. Otherwise one tag stands for the name, or for a stretch of
  // kRecentStretchBytes of the file.
  static std::array<uint64_t, 2> tags_of(const Item& item) {
    const auto tag_of = [&](uint64_t edge) {
      const bool is_partial = edge % kPrefetchedPageBytes != 0;
      const std::array words{item.inode.term, item.inode.serial, static_cast<uint64_t>(boottime_ms() / kRecentMs),
                             is_partial ? edge / kPrefetchedPageBytes : ~(item.begin / kRecentStretchBytes)};
      return XXH3_64bits_withSeed(item.name.data(), item.name.size(), XXH3_64bits(words.data(), sizeof words));
    };
    const bool begins_page = item.begin % kPrefetchedPageBytes == 0, ends_page = item.end % kPrefetchedPageBytes == 0;
    return {tag_of(begins_page ? item.end : item.begin), tag_of(ends_page ? item.begin : item.end)};
  }

  std::vector<std::atomic<uint64_t>> tags_ = std::vector<std::atomic<uint64_t>>(kRecentItemsMax);
};

}  // namespace voldfs::replica
