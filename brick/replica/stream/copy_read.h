#pragma once

#include <span>

#include "brick/replica/stream/follower.h"
#include "brick/wire/read_grant.h"

namespace voldfs::replica {

// Reads file data from a secondary's copy for a mount (a client) on the same server, so that the data does not cross
// the network (docs/design/local-reads.md). The mount holds a read grant, which is the primary's promise that no other
// client changes the file. `request` names the version of the file that was granted, including a position in the
// primary's stream of changes.
//
// Returns the number of bytes stored in `into`, which is short only at the end of the file. Fails with ESTALE if the
// copy is not known to have that version; the mount then reads from the primary. If the disk cannot read the file, the
// copy is marked as damaged. The function checks the copy's state before and after the read instead of locking out the
// stream. Any thread may call it.
Result<size_t> read_copy(LocalCopy& copy, const Follower& follower, const wire::CopyReadBody& request,
                         std::span<std::byte> into);

}  // namespace voldfs::replica
