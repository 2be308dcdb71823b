#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>

#include "brick/base/result.h"
#include "brick/replica/tree/copy_source.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// The maximum size in bytes of an encoded update, including its data. A larger write is split into several updates.
inline constexpr size_t kUpdateMax = size_t{320} << 10;

// These stand for fdatasync(2), fsync(2) and syncfs(2).
enum class SyncScope : uint8_t { kData = 1, kInode = 2, kFileSystem = 3 };

// The interface through which the primary's RecordingDisk passes its changes to the secondaries. It separates the code
// that makes system calls from the logs and the network. Sequencer is the real implementation.
//
// A "change" consists of these steps, which RecordedChange performs:
//
//   1. begin() announces the items (the entries, attributes or ranges) that may change.
//   2. The caller takes its locks, makes the system call, and describes the outcome with append().
//   3. The caller releases its locks, and calls end().
//
// The waiting for logs and for slow replicas happens in begin(), before any lock is held. append() runs under the
// locks, so the updates get the same order as the system calls. Any thread may call the methods, but each thread may
// have only one change in progress.
class UpdateSink {
 public:
  using Ticket = uint64_t;  // Identifies a change in progress.

  virtual ~UpdateSink() = default;

  // Starts a change. It waits until `items` are in the dirty-region logs (each replica's durable list of what may
  // differ), so that a heal (the repair of a replica) finds the change after a crash, and until the stream has backlog
  // space for `data_bytes`. After an error, the caller must not change anything. Without items, the call cannot fail,
  // and waits only while all changes are paused, at the start of a checkpoint or at the end of a heal.
  virtual Result<Ticket> begin(std::span<const Item> items, size_t data_bytes) = 0;
  // Adds an update to the stream, and so assigns its position. The encoded update is `head` followed by `data`.
  // `ctimes` contains every linked inode whose ctime the update may have moved. It does not wait for the secondaries.
  virtual void append(std::span<const Item> items, std::span<const std::byte> head, std::span<const std::byte> data,
                      std::span<const InodeCtime> ctimes) = 0;
  virtual void end(Ticket ticket) = 0;
  // Throttles a copy between files, so that it does not delay other requests. Call it outside of any change, before
  // copying `bytes`. Returns how many of them may be copied now.
  virtual size_t await_turn_to_copy(size_t bytes) { return bytes; }
  // Returns whether a kCopy update may be sent, which requires that every possible receiver supports kCopy and is in
  // sync (one of the replicas that replies wait for). Call it inside the change, because no heal can finish and add a
  // receiver during a change.
  virtual bool takes_copies() const { return false; }
  // Works like takes_copies(), for a kClone. In addition, all those replicas must have the same kind of reflinks, and
  // none may have a file that is marked as damaged, because a clone is made without comparing its source.
  virtual bool takes_clones() const { return false; }
  // Has all in-sync replicas read the source range of a copy in parallel, and compares their digests. This replica uses
  // `read`. Call it outside of any change.
  virtual Result<SourceState> read_everywhere(const FileRange& /*range*/, const RangeReader& /*read*/) {
    return SourceState::kUnknown;
  }

  // Runs `local`, which syncs the primary's copy, while the secondaries sync the same inode, and waits for all of them.
  // If `local` fails, the primary hands over its role if it can. Call it outside of any change.
  virtual Result<void> sync(const InodeKey& inode, SyncScope scope, const std::function<Result<void>()>& local) = 0;
  // Reports that the disk itself has failed during a change or a read of `items`, or that a change was made that no
  // update describes. The primary hands over its role if it can, and the items are healed.
  virtual void disk_failed(Error error, std::span<const Item> items) = 0;
};

}  // namespace voldfs::replica
