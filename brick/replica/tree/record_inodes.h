#pragma once

#include <functional>
#include <span>

#include "brick/replica/tree/recorded_change.h"

// Makes and records the changes of one inode's attributes or data for a RecordingDisk. Arguments and errors are those
// of the system calls.
namespace voldfs::replica {

// In both, `call` is the system call. `update` describes it, and lacks only the post-image.
Result<void> record_attributes(Recorder& recorder, int fd, TreeUpdate update, const std::function<int()>& call);
Result<void> record_truncate(Recorder& recorder, int fd, off_t size, const std::function<int()>& call);

// Returns how much was written.
Result<size_t> record_write(Recorder& recorder, int fd, std::span<const std::byte> data, off_t offset, bool appends);
// Copies as many bytes as `buffer` has, and sends only where they are. Returns how many. 0: nothing has changed, and
// they are to be read and written. REQUIRES: buffer.size() <= kUpdateDataMax; the ranges do not overlap.
Result<size_t> record_copy(Recorder& recorder, const KeyedInode& from, uint64_t from_offset, int to, uint64_t to_offset,
                           std::span<std::byte> buffer);
Result<void> record_allocate(Recorder& recorder, int fd, int mode, off_t offset, off_t size);

// Sends those of these bytes that are deferred to the secondaries, as if a client had written what is there.
Result<void> record_reconciliation(Recorder& recorder, const KeyedInode& file, uint64_t begin, uint64_t end);

}  // namespace voldfs::replica
