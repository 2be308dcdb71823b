// Preloaded into servers, it makes each sync take BENCH_SYNC_DELAY_US longer, as on a rotating disk. It does not see
// writes with O_SYNC or RWF_SYNC, nor io_uring.
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_late(long call, int fd) {
  const char* const delay_us = getenv("BENCH_SYNC_DELAY_US");  // NOLINT(concurrency-mt-unsafe): nobody sets it
  if (delay_us != NULL) usleep((useconds_t)strtoul(delay_us, NULL, 10));
  return (int)syscall(call, fd);
}

int fsync(int fd) { return sync_late(SYS_fsync, fd); }
int fdatasync(int fildes) { return sync_late(SYS_fdatasync, fildes); }
int syncfs(int fd) { return sync_late(SYS_syncfs, fd); }
