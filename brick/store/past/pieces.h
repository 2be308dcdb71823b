#pragma once

#include "brick/store/past/past.h"

// Keeps a file's old data. The calling thread's disk must be Past::disk, and it must hold none of Past's locks.
namespace voldfs::store::past {

// Bytes of a regular file that are about to be destroyed.
struct Loss {
  int fd = -1;  // of any kind
  Id id{};
  uint64_t begin = 0, end = 0;
  bool erases = false;  // they become a hole or are cut off, so holes need not be kept
};

// Keeps the file's state and, durably, the first span of the loss that needs it. Returns the offset from which to go
// on, which is at least `end` when all is kept. kStaleHandle as Keeper::keep_state().
Result<uint64_t> keep_first_span(Past& past, const Loss& loss);

// ENOSPC: not all of a long erasure could be kept, so a beginning would only fill the disk.
Result<void> check_room_for_erasure(Past& past, const Loss& loss);

// For a truncation that has met ENOSPC. Returns a size to which the file can be cut first, because no snapshot needs
// what lies beyond it. ENOSPC: that would not make enough room to keep the rest.
Result<uint64_t> plan_first_cut(Past& past, const Loss& loss);

// For a start: completes what a crash has left in `tmp` under this name, if that is a whole copy of pieces.
Result<void> recover_pieces(Past& past, const std::string& name);

}  // namespace voldfs::store::past
