#pragma once

#include <cstddef>

#include "brick/base/result.h"

// Memory that outlives kill -9 without a system call: files of `.voldfs/` that are written through a mapping. Where a
// store needs a new block and the disk is full, it ends the process by SIGBUS; so all their blocks are allocated
// before. That is not enough on btrfs (store_fault.h).
namespace voldfs::store {

// A file of this size, zero where it is new; one of another size begins anew. On a full disk it is memory alone, with a
// warning. For as long as the process lives, or unmap_file().
Result<void*> map_file(int dot, const char* name, size_t bytes);

// The same for a file that each replica keeps for itself.
Result<void*> map_local_file(int dot, const char* name, size_t bytes);

// Gives a new, empty file its blocks, and maps it.
Result<void*> map_new(int dot, const char* name, int fd, size_t bytes);

// Maps a file that map_new() has made, in this process or an earlier one. Where stores to it would need blocks it is
// replaced by one with its own, by way of `tmp/`; on a full disk it goes on as memory alone, with a warning. One caller
// at a time.
Result<void*> map_again(int dot, const char* name, int fd, size_t bytes);

void unmap_file(void* memory, size_t bytes);

}  // namespace voldfs::store
