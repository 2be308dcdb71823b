#pragma once

#include <array>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/view/heartbeat.h"
#include "brick/replica/view/limits.h"

namespace voldfs::replica::views {

// The file `watermarks`: the highest that this replica has heard of each voter, itself included. A thread of its own
// writes it, so no vote waits for it. If it is lost or lags, a rollback may go unnoticed, and nothing else happens.
// Any thread; no call waits for the disk.
class WatermarkFile {
 public:
  explicit WatermarkFile(int folder);  // borrowed

  Watermark get(const Id& voter) const;
  void raise(const Id& voter, const Watermark& mark);

 private:
  struct Entry {
    Id voter;
    Watermark mark;
  };
  struct Contents {
    uint64_t checksum = 0;
    std::array<Entry, kMembersMax> entries{};  // the last one raised comes first
    std::array<std::byte, kBlockBytes - sizeof checksum - sizeof entries>
        zeros{};  // btrfs overwrites only whole blocks in place

    const auto& checked() const { return entries; }
  };

  void run();

  const int folder_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Contents contents_ GUARDED_BY(mutex_);
  bool is_dirty_ GUARDED_BY(mutex_) = false;
  BackgroundThread writer_;  // writes what is left before it ends
};

}  // namespace voldfs::replica::views
