#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <span>

#include "brick/base/mutex.h"
#include "brick/base/range_set.h"
#include "brick/base/result.h"
#include "brick/client/brick_client.h"
#include "brick/wire/ops.h"

namespace voldfs::fuse {

// Keeps the kernel's writes of one file's changed pages from undoing a write that has gone past the page cache. For
// Linux before 6.6. Any thread.
//
// The mount drops the pages of such a write before it makes it. That does not wait for a page which the kernel has
// just begun to write by itself: the page counts as clean, and its copy arrives at any later time (fs/fuse/file.c,
// fuse_writepages_send and fuse_launder_folio). But the kernel waits for the copy before it fetches that page again
// (fuse_do_readpage, fuse_send_write_pages). So a page that arrives before then is older than the write.
//
// Calls whose ranges overlap take turns. One with a Caller fails with EINTR if that gives up while it waits for its
// turn, or does not wait for bricks (only_if_up).
class PageWrites {
 public:
  using Bytes = std::span<const std::byte>;
  using Send = std::function<Result<wire::WriteReply>(uint64_t offset, Bytes data)>;
  using Read = std::function<Result<size_t>()>;

  // Sends what the kernel writes of changed pages, but for the bytes that overwrite() has replaced since.
  Result<wire::WriteReply> write_back(uint64_t offset, Bytes data, const Send& send);
  // Sends a write that goes past the page cache. Its pages must be dropped before this call, and again after it.
  Result<wire::WriteReply> overwrite(uint64_t offset, Bytes data, const client::Caller& caller, const Send& send);
  // Reads data for the kernel's pages.
  Result<size_t> fetch(uint64_t offset, size_t size, const client::Caller& caller, const Read& read);
  // Waits for the calls that have begun in the range.
  Result<void> await(uint64_t offset, size_t size, const client::Caller& caller);
  // Call when the kernel writes through its pages, which may fill them. Its inode lock keeps overwrites away meanwhile.
  void note_filled(uint64_t offset, size_t size);

 private:
  class Turn;
  struct Range {
    uint64_t begin, end;
  };

  Mutex<LockLevel::kLeaf> mutex_;
  ConditionVariable turn_ended_;
  std::list<Range> turns_ GUARDED_BY(mutex_);  // in their order of arrival; one for each worker at most
  // What has been overwritten and not fetched since. The older set goes when the newer has kOverwritesMax ranges.
  RangeSet<uint64_t> overwritten_ GUARDED_BY(mutex_), overwritten_before_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::fuse
