#pragma once

#include <functional>
#include <span>

#include "brick/replica/tree/recorded_change.h"
#include "brick/store/disk/calls/disk.h"

// The part of RecordingDisk that changes the attributes or data of an inode on the primary. Each function makes its
// system call inside a RecordedChange, and passes updates that describe the outcome to the secondaries. A call that
// fails may still have changed the inode, and that is replicated too.
//
// The arguments and errors are those of the corresponding system calls. Any thread may call these functions, but not
// from inside another change.
namespace voldfs::replica {

// In these two, `call` makes the system call, and returns 0, or -1 with errno set. `update` describes the call, and
// must be complete except for the post-image (the inode's attributes after the call).
Result<void> record_attributes(Recorder& recorder, int fd, TreeUpdate update, const std::function<int()>& call);
Result<void> record_truncate(Recorder& recorder, int fd, off_t size, const std::function<int()>& call);

// Writes at most kRecordedWriteMax bytes, and returns how many it wrote. With `appends`, it writes at the end of the
// file.
Result<size_t> record_write(Recorder& recorder, int fd, std::span<const std::byte> data, off_t offset, bool appends);
// Copies `buffer.size()` bytes through `buffer`, and sends the secondaries only the location and digest of the source.
// Returns the number of bytes copied. A result of 0 means that the replicas cannot copy the range on their own disks,
// and that nothing has changed. The caller must then read and write the bytes instead.
// REQUIRES: buffer.size() <= kUpdateDataMax, and the ranges do not overlap.
Result<size_t> record_copy(Recorder& recorder, const KeyedInode& from, uint64_t from_offset, int to, uint64_t to_offset,
                           std::span<std::byte> buffer);
// Clones a range of the file `source`, and has each secondary clone it on its own disk. Returns the number of bytes.
// Fails with EOPNOTSUPP if the replicas cannot do that now. After any failure, the target has its old size and data.
// REQUIRES: range.size <= kClonedBytesMax
Result<size_t> record_clone(Recorder& recorder, const InodeKey& source, const store::CloneRange& range);
// Modes other than FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE and FALLOC_FL_ZERO_RANGE fail with EOPNOTSUPP.
Result<void> record_allocate(Recorder& recorder, int fd, int mode, off_t offset, off_t size);

// Makes all replicas agree on the bytes [begin, end) after a total power loss, before a client sees them. It widens the
// range to multiples of kReconciledBlockBytes, sends the parts that may still differ (see DeferredRanges) to the
// secondaries as if a client had written them, and waits until the secondaries have synced them. The primary's file
// does not change.
// REQUIRES: recorder.deferred is not null.
Result<void> record_reconciliation(Recorder& recorder, const KeyedInode& file, uint64_t begin, uint64_t end);

}  // namespace voldfs::replica
