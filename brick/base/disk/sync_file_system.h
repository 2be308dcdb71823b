#pragma once

namespace voldfs {

// syncfs(2), with its result and errno. On ZFS it may take seconds longer if `fd` is no directory. Any thread.
int sync_file_system(int fd);

}  // namespace voldfs
