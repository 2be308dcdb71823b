#pragma once

#include "brick/store/past/past.h"

// Copy on write for file data. Before bytes that a snapshot shows are overwritten, truncated or punched out, these
// functions copy them into the snapshot's layer (its directory in `.voldfs/past`; see keeping_disk.h).
//
// Data is saved in aligned chunks of 256 KiB, and each chunk is saved at most once in a layer. The required chunks of
// one span (64 chunks, or 16 MiB) are put into a single file in `past/tmp`, which is then hard-linked into the layer
// under the name of each chunk. If the file system has reflinks, that file is a clone, which changes only metadata.
// Otherwise it is a copy, which has to be synced before the original is overwritten. A caller saves a range span by
// span:
//
//   while (range.begin < range.end) range.begin = *save_first_span(past, range);  // errors are omitted here
//
// The functions block, and any thread may call them. The thread must have selected Past::disk with a DiskScope, and
// must not hold any of the locks in Past, which is the state of the snapshot store.
namespace voldfs::store::past {

// The bytes [begin, end) of a regular file, which a change is about to destroy.
struct ChangedRange {
  int fd = -1;  // A descriptor of the file. It need not be readable, and may have O_PATH.
  Id id{};
  uint64_t begin = 0, end = 0;
  // True for a truncation or hole punch, and false for an overwrite. Holes in a deallocated range need not be saved.
  bool deallocates = false;
  // True if the change consists of later stores into a mapping. Those cannot report a full disk, so the chunks are
  // copied, and no further blocks become shared.
  bool is_mapped = false;
};

// Saves the file's state (its attributes), and then saves the chunks of `range` that lie in the span of
// `range.begin`. It skips the chunks that are already saved or lie beyond the file's size at the snapshot. If it
// has to copy for a sequential writer, it saves the rest of the span in advance.
//
// Returns the offset at which the caller should continue, which is at least `range.end` when everything is saved. Fails
// with ENOSPC if the copy does not fit, and with wire::kStaleHandle if the file has been removed, and moved into a
// layer, since the caller read its id.
Result<uint64_t> save_first_span(Past& past, const ChangedRange& range);

// Fails with ENOSPC if the unsaved data in `range` does not fit on the disk. Call it before saving a long range,
// because a partial copy would only fill the disk. It saves the file's state but no data, and it always accepts a range
// of at most 16 MiB.
Result<void> check_space_for_deallocation(Past& past, const ChangedRange& range);

// Helps a truncation for which saving has failed with ENOSPC. If the file has grown since the snapshot, no snapshot
// needs the new part, and cutting that part off first may free enough space to save the rest. Returns the size to which
// the caller should truncate the file first. Fails with ENOSPC if that would not free enough space.
Result<uint64_t> plan_partial_truncation(Past& past, const ChangedRange& range);

// Completes a copy that a crash interrupted. `name` is an entry of `past/tmp`. If it is a copy of chunks, and its data
// matches the checksum in its name, the function links the chunks into their layer. Otherwise it does nothing and
// succeeds. It is called while the brick starts.
Result<void> recover_chunks(Past& past, const std::string& name);

}  // namespace voldfs::store::past
