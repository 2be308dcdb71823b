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

inline constexpr size_t kUpdateMax = size_t{320} << 10;  // encoded, with its data; a larger write is split

enum class SyncScope : uint8_t { kData = 1, kInode = 2, kFileSystem = 3 };  // fdatasync, fsync, syncfs

// Takes the changes of a primary's tree. A change is begin(), then the locks, the system call and append(), then the
// release of the locks and end(). A thread has one change under way at most. Any thread.
class UpdateSink {
 public:
  using Ticket = uint64_t;

  virtual ~UpdateSink() = default;

  // Waits until the dirty-region logs cover `items`, and until there is room for `data_bytes`. After an error nothing
  // may be changed. Without items it cannot fail, and waits only for a checkpoint or the last round of a heal.
  virtual Result<Ticket> begin(std::span<const Item> items, size_t data_bytes) = 0;
  // Gives an update its position. The update is `head` followed by `data`. `ctimes` has each linked inode
  // whose ctime it may have moved. It does not wait.
  virtual void append(std::span<const Item> items, std::span<const std::byte> head, std::span<const std::byte> data,
                      std::span<const InodeCtime> ctimes) = 0;
  virtual void end(Ticket ticket) = 0;
  // Call outside of any change, before `bytes` are copied between files. Returns how many to copy now.
  virtual size_t await_turn_to_copy(size_t bytes) { return bytes; }
  // Whether every replica that may get the next update is in sync, and knows kCopy. No heal ends within a change.
  virtual bool takes_copies() const { return false; }
  // Has all replicas in sync read the range at once, this one by `read`. Outside of any change.
  virtual Result<SourceState> read_everywhere(const FileRange& /*range*/, const RangeReader& /*read*/) {
    return SourceState::kUnknown;
  }

  // Runs `local`, while the secondaries sync the same inode, and waits for all. Outside of any change. If `local`
  // fails, the primary hands over where it can.
  virtual Result<void> sync(const InodeKey& inode, SyncScope scope, const std::function<Result<void>()>& local) = 0;
  // The disk itself has failed at `items`, in a change or a read, or a change was made that no update describes. The
  // primary hands over where it can, and the items are healed.
  virtual void disk_failed(Error error, std::span<const Item> items) = 0;
};

}  // namespace voldfs::replica
