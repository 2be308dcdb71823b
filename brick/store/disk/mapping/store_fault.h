#pragma once

#include <cstddef>

#include "brick/base/result.h"

// A store into a shared mapping raises SIGBUS if btrfs has no block for it, and after a snapshot every block needs a
// new one. The mappings that are guarded here become private instead, and the store succeeds. Their file is removed,
// because what it says grows old. Any thread.
namespace voldfs::store {

// `memory` maps the file `name` in `dir`. That descriptor and the calling thread's disk outlive the stores.
Result<void> guard_mapping(int dir, const char* name, void* memory, size_t bytes);
// Does nothing if it is not guarded.
void unguard_mapping(void* memory);

bool has_become_private(const void* memory);
// Call after a store. A file that replicas share cannot be removed in the middle of one, and a removal may have failed.
void remove_file_if_private(const void* memory);

}  // namespace voldfs::store
