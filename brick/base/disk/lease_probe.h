#pragma once

#include "brick/base/result.h"

// Asks the kernel who else has a file open, by taking a lease (fcntl(2), F_SETLEASE) and giving it back at once. A
// mapping counts as an open. A process that opens the file in between waits for that moment. Both functions also work
// with fs.leases-enable = 0. Any thread.
namespace voldfs {

// Whether the file has an open file description besides that of `fd`.
Result<bool> has_other_opens(int fd);

// Whether the file is open for writing anywhere. REQUIRES: `fd` is open only for reading.
Result<bool> has_writers(int fd);

}  // namespace voldfs
