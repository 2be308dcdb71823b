#pragma once

#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/past/id_locks.h"
#include "brick/store/past/layers.h"
#include "brick/store/past/name_hints.h"
#include "brick/store/past/record_writer.h"
#include "brick/store/tables/request_epochs.h"

namespace voldfs::store::past {

// The in-memory state of the snapshot store of one brick (one storage directory of a volume). The struct is named after
// the store's directory, `.voldfs/past`. The store has one subdirectory for each snapshot, called a layer. A layer
// contains records: small files with the old versions of whatever changed between that snapshot and the next.
// keeping_disk.h gives an overview.
//
// KeepingDisk::attach() creates the only instance when the brick starts. The struct has no behavior of its own. It
// bundles what the code that saves, reads and merges records has to share, and that code takes it as its first
// argument. Any thread may use it, because each member is constant or synchronizes itself.
//
// Lock order: the other locks of the store, then `spans`, then `ids`, then the lock of `layers`, and last the locks of
// the disk.
struct Past {
  Past(std::shared_ptr<BrickDirectory> directory_in, Disk& disk_in)
      : directory(std::move(directory_in)), disk(disk_in) {}

  const std::shared_ptr<BrickDirectory> directory;
  // The disk that KeepingDisk wraps. Records are written through it, so that writing a record does not itself trigger
  // copy on write. A thread directs its system calls to this disk by creating a DiskScope.
  Disk& disk;
  // A descriptor of the brick's `.voldfs` directory. The paths of all records are relative to it.
  const int dot = directory->dot();
  // Creates and opens file handles (see name_to_handle_at(2)), by which a reader finds a file that has been renamed
  // since the snapshot.
  const Handles handles{directory->root(), directory->handle_key()};
  Layers layers{dot, directory->identity().ordinal};
  RecordWriter records{dot, layers};
  NameHints name_hints{};
  // The lock of an inode's id is held while its records change, and while one of its names or entries changes.
  IdLocks ids{};
  // One of these locks is held while chunks of one span (an aligned 16 MiB of a file) are copied, so that two writers
  // do not copy the same data.
  IdLocks spans{};
  // Tracks the running CopyOnWrite objects. One that started before a snapshot was deleted may still write to that
  // snapshot's layer, so the merge of that layer into the previous one waits for them before it starts.
  RequestEpochs writers{};
};

// Tells the copy-on-write code how much disk space the current request may use for records ("keeping" means saving old
// versions for snapshots). The limit depends on the request: a user's new change can be refused early, but the
// remaining steps of an operation that has already committed may use nearly all space. The rules are thread-local
// because the Disk interface, which lies between the request and the copy-on-write code, has no parameter for them.
//
// The server creates a scope on the stack around each request, with the rules from server/ops/keeping_rules.h. Scopes
// nest, and only the innermost one applies. Outside of any scope, records may use space until the disk is full.
class KeepingScope {
 public:
  struct Rules {
    // True if the request is a step of a rebalance, which moves files between bricks. A file that such a request
    // removes still exists on another brick.
    bool is_move = false;
    // Returns whether `data_bytes` bytes of file data may be saved. An argument of 0 asks about the small records
    // (attributes and names) of one request. An empty function sets no limit.
    std::function<bool(uint64_t data_bytes)> has_space{};
  };

  explicit KeepingScope(Rules rules) : rules_(std::move(rules)), outer_(std::exchange(innermost_, this)) {}
  ~KeepingScope() { innermost_ = outer_; }
  KeepingScope(const KeepingScope&) = delete;
  KeepingScope& operator=(const KeepingScope&) = delete;

  // Returns Rules::is_move of the calling thread's innermost scope, or false if there is no scope.
  static bool is_move() { return innermost_ != nullptr && innermost_->rules_.is_move; }

  // Fails with ENOSPC if the rules do not allow saving `data_bytes` bytes of data, or a small record if `data_bytes` is
  // 0. Once a check has passed, all further small records in the scope are allowed, so that a request does not fail
  // between two of its steps.
  static Result<void> check_space(uint64_t data_bytes = 0) {
    KeepingScope* const scope = innermost_;
    if (scope == nullptr || !scope->rules_.has_space || (data_bytes == 0 && scope->is_admitted_)) return {};
    if (!scope->rules_.has_space(data_bytes)) return fail(ENOSPC);
    scope->is_admitted_ = true;
    return {};
  }

 private:
  static inline thread_local KeepingScope* innermost_ = nullptr;

  const Rules rules_;
  KeepingScope* const outer_;
  bool is_admitted_ = false;  // True once a call of Rules::has_space has succeeded.
};

}  // namespace voldfs::store::past
