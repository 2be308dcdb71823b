#pragma once

#include <string>

// What this machine offers. A test skips only by these answers, or others that come from the kernel. They use no code
// of voldfs, so a feature that voldfs fails to turn on fails its tests.
namespace voldfs::test {

bool kernel_is_at_least(int major, int minor);

// Whether the kernel offers passthrough to a FUSE server. Needs root.
bool kernel_has_passthrough();

// Whether this thread may make and enter rings, and run on every CPU.
bool thread_can_use_fuse_rings();

// Whether the kernel offers FUSE over io_uring, and this thread can use it. Needs root.
bool kernel_has_fuse_over_io_uring();

// Whether a thread can come back from SCHED_IDLE, and the kernel counts how long it has waited for a CPU.
bool threads_can_wait_idle();

// Whether the file system of `path` meets the conditions of write grants (docs/design/write-behind.md).
bool disk_has_room_for_write_grants(const std::string& path);

}  // namespace voldfs::test
