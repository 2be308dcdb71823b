#pragma once

#include <span>

#include "brick/replica/stream/follower.h"
#include "brick/wire/read_grant.h"

namespace voldfs::replica {

// Reads a secondary's copy of a file for the holder of a read grant. The result is short only at the file's end.
// ESTALE: the copy is not known to have that version. A copy that the disk cannot read is marked as damaged. Any
// thread.
Result<size_t> read_copy(LocalCopy& copy, const Follower& follower, const wire::CopyReadBody& request,
                         std::span<std::byte> into);

}  // namespace voldfs::replica
