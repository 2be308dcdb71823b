#pragma once

#include <array>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/view/heartbeat.h"
#include "brick/replica/view/limits.h"

namespace voldfs::replica::views {

// The file `.voldfs/replica/watermarks`, which helps to detect that a replica's disk was rolled back to an earlier
// state. For each voter it stores the highest Watermark (promised term, view and checkpoint) that this replica has
// heard of. None of these values decreases in normal operation. The Voter calls raise() with what a peer reports, and
// sends get() back to that peer, which can then see whether it has lost state. A replica that was rolled back also
// stores its own watermark here, so that it remembers the rollback after a restart.
//
// A background thread writes the file, so no call and no vote waits for the disk. If the file is lost or out of date,
// the only consequence is that a rollback may go unnoticed. Any thread may call any method.
class WatermarkFile {
 public:
  // Reads the file, and treats a missing or damaged file as empty. `folder` must stay open while this object exists.
  explicit WatermarkFile(int folder);

  // Returns the voter's watermark, which is zero if the voter is unknown.
  Watermark get(const Id& voter) const;

  // Raises each field of the voter's watermark to at least that of `mark`. If the table is full, a new voter replaces
  // the one that was raised least recently.
  void raise(const Id& voter, const Watermark& mark);

 private:
  struct Entry {
    Id voter;
    Watermark mark;
  };
  struct Contents {
    uint64_t checksum = 0;
    std::array<Entry, kMembersMax> entries{};  // The most recently raised entry comes first.
    // This pads the file to a whole block, because btrfs overwrites only whole blocks in place.
    std::array<std::byte, kBlockBytes - sizeof checksum - sizeof entries> zeros{};

    const auto& checked() const { return entries; }
  };

  void run();

  const int folder_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Contents contents_ GUARDED_BY(mutex_);
  bool is_dirty_ GUARDED_BY(mutex_) = false;
  BackgroundThread writer_;  // It writes any pending change before it exits.
};

}  // namespace voldfs::replica::views
