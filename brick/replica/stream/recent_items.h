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

// What all replicas have read for a change in the last kRecentMs or less, and so should have in memory. One item
// displaces another. Any thread.
class RecentItems {
 public:
  bool has(const Item& item) const {
    return std::ranges::all_of(tags_of(item), [this](uint64_t tag) { return tags_[tag % tags_.size()] == tag; });
  }
  void note(const Item& item) {
    for (const uint64_t tag : tags_of(item)) tags_[tag % tags_.size()] = tag;
  }

 private:
  // A tag for each page that is written in part. Otherwise one stands for the name, or for a stretch of the file.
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
