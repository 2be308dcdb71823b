// Preload this library to run a program as with fs.leases-enable = 0, which is a setting of the whole machine. As the
// kernel does then, F_SETLEASE fails with EAGAIN if another open conflicts, and otherwise with EINVAL. The sysctl reads
// as 0 through open(2).
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static int open_zero(void) {
  const int fd = memfd_create("leases-enable", MFD_CLOEXEC);
  if (fd < 0 || pwrite(fd, "0\n", 2, 0) == 2) return fd;
  close(fd);
  return -1;
}

static int open_as(const char* name, const char* path, int flags, va_list rest) {
  if (strcmp(path, "/proc/sys/fs/leases-enable") == 0) return open_zero();
  const mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
  return ((int (*)(const char*, int, ...))dlsym(RTLD_NEXT, name))(path, flags, mode);
}

static int fcntl_as(const char* name, int fd, int command, va_list rest) {
  void* const argument = va_arg(rest, void*);
  const int result = ((int (*)(int, int, ...))dlsym(RTLD_NEXT, name))(fd, command, argument);
  if (command != F_SETLEASE || result != 0 || (int)(long)argument == F_UNLCK) return result;
  syscall(SYS_fcntl, fd, F_SETLEASE, F_UNLCK);
  errno = EINVAL;
  return -1;
}

// The assembler name keeps the definition apart from the C library's declaration, which may redirect it.
#define INTERPOSE(name, handler, First)                         \
  int name##_shim(First first, int second, ...) __asm__(#name); \
  int name##_shim(First first, int second, ...) {               \
    va_list rest;                                               \
    va_start(rest, second);                                     \
    const int result = handler(#name, first, second, rest);     \
    va_end(rest);                                               \
    return result;                                              \
  }

INTERPOSE(open, open_as, const char*)
INTERPOSE(open64, open_as, const char*)
INTERPOSE(fcntl, fcntl_as, int)
INTERPOSE(fcntl64, fcntl_as, int)
