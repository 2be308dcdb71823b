#pragma once

#include <cstdint>
#include <mutex>

#include "brick/base/result.h"

namespace voldfs::dht {

// Whether what was written to a file is still going to reach the disk. One for a file and a mount, held by its
// Node, so that an fsync through one open speaks for what was written through another, as on a local file system.
// A write's reply carries the brick's verifier; another verifier later means that the brick's host went down in
// between and that writes which were not synced may be lost. Each open then hears EIO once (as errseq_t in Linux's
// lib/errseq.c), and so does a later open if none has yet. Any thread.
class Durability {
 public:
  // A write was answered, or (unsynced = false) any other reply with a verifier was seen. Returns losses().
  uint32_t note(uint64_t verifier, bool wrote);
  // Call before note() with the brick that has answered. A move has synced all that was written on another.
  // `former_verifier`: the newest that brick() has told.
  void note_brick(uint16_t brick, uint64_t former_verifier);
  uint16_t brick() const;
  // Around an fsync: what begin_sync() returned goes to end_sync() when the brick answered success.
  uint64_t begin_sync() const;
  void end_sync(uint64_t begun, uint64_t verifier);
  // Of writes that have never reached the brick, which their open reports. Returns losses() with it.
  uint32_t note_loss(Error error);
  Error last_loss() const;
  uint32_t losses() const;
  // How many of them an application has been told of.
  uint32_t losses_reported() const;
  void note_reported(uint32_t losses);
  bool is_clean() const;  // all is synced, and each loss reported

 private:
  void check(uint64_t verifier);  // REQUIRES: mutex_

  mutable std::mutex mutex_;
  uint64_t verifier_ = 0;  // guarded by mutex_: of the oldest write that is not synced
  uint64_t writes_ = 0;    // guarded by mutex_
  uint16_t brick_ = 0;     // guarded by mutex_
  bool unsynced_ = false;  // guarded by mutex_
  uint32_t losses_ = 0;    // guarded by mutex_
  uint32_t reported_ = 0;  // guarded by mutex_
  int last_loss_ = EIO;    // guarded by mutex_
};

}  // namespace voldfs::dht
