#pragma once

#include <atomic>
#include <cstdint>

#include "brick/base/id.h"

namespace voldfs::dht {

// Ids for new directories: random, but those that are made one after the other share their first byte. A brick sorts
// its index and its tombstones into buckets by that byte (disk-format.md), so a tree that is made or removed meets a
// few blocks of them, and not another one, to be read from the disk and journaled, with each directory. Any thread.
class DirectoryIds {
 public:
  static constexpr uint32_t kRun = 256;  // ids with one first byte; then the next one's turn has come

  Id next() {
    Id id = Id::random();
    id.bytes[0] = static_cast<uint8_t>(count_.fetch_add(1, std::memory_order_relaxed) / kRun);
    return id;
  }

 private:
  // Begins anywhere, or mounts that make few directories would all fill one bucket.
  std::atomic<uint32_t> count_ = Id::random().bytes[0] * kRun;
};

}  // namespace voldfs::dht
