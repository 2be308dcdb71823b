#include "fuse/daemon/guard.h"

#include <fcntl.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>

namespace voldfs::fuse {
namespace {

constexpr int kParentHasGone = SIGUSR1;

// Makes system calls alone, for it has been forked beside other threads.
[[noreturn]] void watch(pid_t parent, const MountPoint& point, bool unmounts) {
  ::setsid();  // the terminal's signals are not for it, nor soon for the parent
  // Nothing of the parent's may stay open for longer than that lives: the connection, a pipe that somebody reads.
  constexpr int kAbortFile = STDERR_FILENO + 1;
  const bool can_abort = ::dup2(point.abort_file(), kAbortFile) >= 0;
  const int null = ::open("/dev/null", O_RDWR);
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null, fd);
  ::closefrom(can_abort ? kAbortFile + 1 : kAbortFile);
  ::prctl(PR_SET_NAME, "voldfs-guard");  // for who kills by name

  // Whoever ends the parent in an orderly way ends this, too.
  sigset_t all;
  ::sigfillset(&all);
  ::sigprocmask(SIG_SETMASK, &all, nullptr);
  ::prctl(PR_SET_PDEATHSIG, kParentHasGone);  // of the thread that has forked, whether others are left or not
  sigset_t awaited;
  ::sigemptyset(&awaited);
  ::sigaddset(&awaited, kParentHasGone);
  siginfo_t sent{};
  while (::getppid() == parent && sent.si_pid != parent) ::sigwaitinfo(&awaited, &sent);  // not anybody else's
  const bool aborted = can_abort && ::write(kAbortFile, "1", 1) == 1;
  if ((aborted && !unmounts) || !point.space().enter()) ::_exit(0);
  const char* const directory = point.directory().c_str();
  // While `root` is open the mount stays, and answers ENOTCONN, as after any other kill.
  const int root = ::open(directory, O_PATH | O_CLOEXEC);
  if (root < 0 || mount_on(directory) != point.id()) ::_exit(0);
  if (!aborted) ::umount2(directory, MNT_FORCE | UMOUNT_NOFOLLOW);
  if (unmounts) ::umount2(directory, MNT_DETACH | UMOUNT_NOFOLLOW);
  ::_exit(0);
}

}  // namespace

Guard::Guard(const MountPoint& point, bool unmounts) {
  const pid_t parent = ::getpid();
  pid_ = ::fork();
  if (pid_ == 0) watch(parent, point, unmounts);
  if (pid_ < 0) spdlog::warn("guard_missing error=\"{}\"", std::strerror(errno));
}

Guard::~Guard() {
  if (pid_ <= 0) return;
  ::kill(pid_, SIGKILL);
  ::waitpid(pid_, nullptr, 0);
}

}  // namespace voldfs::fuse
