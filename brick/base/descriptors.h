#pragma once

#include "brick/base/result.h"

namespace voldfs {

// Raises the process's limit of descriptors to the kernel's own (fs.nr_open), or, without CAP_SYS_RESOURCE, to the hard
// limit: users' open files count against it. Also makes the kernel's table of descriptors large at once: later, a
// thread that outgrows it waits for all CPUs to leave it (fs/file.c, expand_fdtable), some 10 ms each time. Call it
// before the process starts its threads. On an error the limit stays what it was.
Result<void> make_room_for_descriptors();

// The socket's SO_SNDTIMEO bounds how long a peer that does not read is waited for.
bool send_all(int fd, std::string_view text);

}  // namespace voldfs
