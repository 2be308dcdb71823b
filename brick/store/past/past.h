#pragma once

#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/past/id_locks.h"
#include "brick/store/past/layers.h"
#include "brick/store/past/name_hints.h"
#include "brick/store/past/record_writer.h"
#include "brick/store/tables/request_epochs.h"

namespace voldfs::store::past {

// What those share who keep, read and merge a brick's layers (docs/design/snapshots.md). Any thread.
//
// Lock order: every lock of the store, `spans`, `ids`, that of `layers`, and then those of the disk.
struct Past {
  Past(std::shared_ptr<BrickDirectory> directory_in, Disk& disk_in)
      : directory(std::move(directory_in)), disk(disk_in) {}

  const std::shared_ptr<BrickDirectory> directory;
  Disk& disk;  // below the one that keeps
  const int dot = directory->dot();
  const Handles handles{directory->root(), directory->handle_key()};
  Layers layers{dot, directory->identity().ordinal};
  RecordWriter records{dot, layers};
  NameHints name_hints{};
  IdLocks ids{};            // held to change an id's records, and over a change of its names
  IdLocks spans{};          // held to copy pieces of one span of a file
  RequestEpochs keepers{};  // those who may write to a layer that has been deleted since they looked
};

// Says which room the calling thread has for records. A change that cannot be kept fails with ENOSPC. Outside of any
// scope there is room until the disk says otherwise. Scopes nest.
class KeepingScope {
 public:
  struct Rules {
    bool is_move = false;                                 // a file that is removed lives on at another brick
    std::function<bool(uint64_t data_bytes)> has_room{};  // 0: for the small records of one request
  };

  explicit KeepingScope(Rules rules) : rules_(std::move(rules)), outer_(std::exchange(innermost_, this)) {}
  ~KeepingScope() { innermost_ = outer_; }
  KeepingScope(const KeepingScope&) = delete;
  KeepingScope& operator=(const KeepingScope&) = delete;

  static bool is_move() { return innermost_ != nullptr && innermost_->rules_.is_move; }
  // ENOSPC. Small records are admitted all at once, so that a request does not fail between two steps.
  static Result<void> check_room(uint64_t data_bytes = 0) {
    KeepingScope* const scope = innermost_;
    if (scope == nullptr || !scope->rules_.has_room || (data_bytes == 0 && scope->is_admitted_)) return {};
    if (!scope->rules_.has_room(data_bytes)) return fail(ENOSPC);
    scope->is_admitted_ = true;
    return {};
  }

 private:
  static inline thread_local KeepingScope* innermost_ = nullptr;

  const Rules rules_;
  KeepingScope* const outer_;
  bool is_admitted_ = false;
};

}  // namespace voldfs::store::past
