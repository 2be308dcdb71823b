#include "tests/lib/machine.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/io_uring.h>
#include <linux/magic.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/quota.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <fstream>
#include <sstream>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "brick/base/unique_fd.h"

namespace voldfs::test {
namespace {

// Throws, because a machine that cannot be asked must fail a test and not skip it.
template <class Number>
Number asked(Number result, const char* call) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), call);
  return result;
}

// The flags of the INIT request for a FUSE file system that is attached nowhere.
uint64_t offered_fuse_flags() {
  const unique_fd device(asked(::open("/dev/fuse", O_RDWR | O_CLOEXEC), "open /dev/fuse"));
  const unique_fd context(asked(::fsopen("fuse", FSOPEN_CLOEXEC), "fsopen"));
  const std::pair<const char*, std::string> options[] = {
      {"fd", std::to_string(device.get())}, {"rootmode", "40000"}, {"user_id", "0"}, {"group_id", "0"}};
  for (const auto& [key, value] : options)
    asked(::fsconfig(context.get(), FSCONFIG_SET_STRING, key, value.c_str(), 0), key);
  asked(::fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0), "fsconfig");
  std::vector<char> request(size_t{2} * FUSE_MIN_READ_BUFFER);
  asked(::read(device.get(), request.data(), request.size()), "read /dev/fuse");
  fuse_init_in init{};
  std::memcpy(&init, request.data() + sizeof(fuse_in_header), sizeof init);
  return uint64_t{init.flags2} << 32U | init.flags;
}

}  // namespace

bool kernel_is_at_least(int major, int minor) {
  utsname name{};
  asked(::uname(&name), "uname");
  std::pair<int, int> found;
  char dot = 0;
  std::istringstream(name.release) >> found.first >> dot >> found.second;
  return found >= std::pair(major, minor);
}

bool kernel_has_passthrough() {
  constexpr uint64_t kPassthrough = uint64_t{1} << 37U;  // FUSE_PASSTHROUGH
  return (offered_fuse_flags() & kPassthrough) != 0;
}

bool thread_can_use_fuse_rings() {
  cpu_set_t allowed;
  asked(::sched_getaffinity(0, sizeof allowed, &allowed), "sched_getaffinity");
  io_uring_params parameters{};
  const unique_fd ring(static_cast<int>(::syscall(SYS_io_uring_setup, 1, &parameters)));
  return ring && ::syscall(SYS_io_uring_enter, ring.get(), 0, 0, 0, nullptr, 0) >= 0 &&
         CPU_COUNT(&allowed) == ::get_nprocs();
}

bool kernel_has_fuse_over_io_uring() {
  constexpr uint64_t kOverIoUring = uint64_t{1} << 41U;  // FUSE_OVER_IO_URING
  return thread_can_use_fuse_rings() && (offered_fuse_flags() & kOverIoUring) != 0;
}

bool threads_can_wait_idle() {
  uint64_t running_ns = 0, waiting_ns = 0, slices = 0;
  std::ifstream("/proc/thread-self/schedstat") >> running_ns >> waiting_ns >> slices;
  bool is_back = false;
  std::thread([&is_back] {
    const sched_param none{};
    is_back = ::sched_setscheduler(0, SCHED_IDLE, &none) == 0 && ::sched_setscheduler(0, SCHED_OTHER, &none) == 0;
  }).join();
  return slices != 0 && is_back && ::sched_getscheduler(0) == SCHED_OTHER;
}

bool disk_has_room_for_write_grants(const std::string& path) {
  constexpr uint64_t kRoomBytes = uint64_t{4} << 30U;  // and a twentieth of the disk; well above what is needed
  const unique_fd directory(asked(::open(path.c_str(), O_RDONLY | O_CLOEXEC), "open"));
  struct statfs disk {};
  asked(::fstatfs(directory.get(), &disk), "fstatfs");
  if (disk.f_type != EXT4_SUPER_MAGIC && disk.f_type != XFS_SUPER_MAGIC) return false;
  for (const int kind : {USRQUOTA, GRPQUOTA, PRJQUOTA}) {
    dqinfo quota{};
    if (::syscall(SYS_quotactl_fd, directory.get(), QCMD(unsigned{Q_GETINFO}, kind), 0, &quota) == 0 || errno == EPERM)
      return false;  // quotas are on, or a seccomp filter hides whether they are
  }
  return disk.f_bavail >= disk.f_blocks / 20 + kRoomBytes / static_cast<uint64_t>(disk.f_bsize);
}

}  // namespace voldfs::test
