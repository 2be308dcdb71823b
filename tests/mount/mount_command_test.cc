#include <fcntl.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// A mount as who starts and ends it sees it.
namespace voldfs::test {
namespace {

constexpr int kCommandWaitMs = 20'000;

// voldfs as mount(8) starts it at a terminal: who presses Ctrl-C there interrupts all of its process group.
class AtTerminal {
 public:
  AtTerminal(const MountedVolume& volume, const std::filesystem::path& where)
      : AtTerminal(volume, where, make_pipe()) {}

  void press_ctrl_c() { EXPECT_EQ(::kill(-command_.pid(), SIGINT), 0); }
  bool has_child() const {
    const std::string pid = std::to_string(command_.pid());
    return !read_text("/proc/" + pid + "/task/" + pid + "/children").empty();
  }
  Child& command() { return command_; }
  // Until the mount is there, or nobody is left who would make it.
  void await_end_of_output() {
    char buffer[4096];
    while (::read(output_.get(), buffer, sizeof buffer) > 0) {
    }
  }

 private:
  struct Pipe {
    unique_fd out, in;
  };
  static Pipe make_pipe() {
    int ends[2] = {-1, -1};
    EXPECT_EQ(::pipe2(ends, O_CLOEXEC), 0);
    return {unique_fd(ends[0]), unique_fd(ends[1])};
  }
  AtTerminal(const MountedVolume& volume, const std::filesystem::path& where, Pipe pipe)
      : output_(std::move(pipe.out)), command_([&] {
          ::setpgid(0, 0);
          ::dup2(pipe.in.get(), STDOUT_FILENO), ::dup2(pipe.in.get(), STDERR_FILENO);
          const std::string options = mount_options("log-file=" + where.string() + ".log");
          ::execl((programs() / "voldfs").c_str(), "voldfs", "-o", options.c_str(), volume.map_file().c_str(),
                  where.c_str(), nullptr);
          return 127;
        }) {
    ::setpgid(command_.pid(), 0);  // whoever of the two comes first
  }

  const unique_fd output_;
  Child command_;
};

bool is_mounted(const std::filesystem::path& where) {
  return read_text("/proc/self/mounts").find(" " + where.string() + " ") != std::string::npos;
}

// The setting is the whole machine's. So the command is shown another one, and kept from rings by having one CPU.
TEST(MountCommand, IoUringIsSwitchedOff_SaysHowToSwitchItOn_UnlessItIsNotWanted) {
  const std::string setting = "/sys/module/fuse/parameters/enable_uring";
  if (!std::filesystem::exists(setting) || ::get_nprocs() < 2) GTEST_SKIP() << "kernel before 6.14, or one CPU";
  MountedVolume volume;
  const std::string shown = volume.directory() / "setting", where = volume.directory() / "advised";
  std::filesystem::create_directory(where);
  const auto said = [&](const char* value, const std::string& options) {
    std::ofstream(shown) << value;
    const std::string commands = "mount --bind " + shown + " " + setting + "; taskset -c " +
                                 std::to_string(::sched_getcpu()) + " mount.voldfs " + volume.map_file().string() +
                                 " " + where + " -o log-file=/dev/null" + options + "; umount " + where;
    // At a terminal, for scripts get no advice.
    const Output done =
        shell("script -qec \"unshare --pid --kill-child --mount-proc sh -ec '" + commands + "'\" /dev/null");
    EXPECT_EQ(done.code, 0) << done;
    return done.out + done.err;
  };
  EXPECT_NE(said("N", "").find("echo Y > " + setting), std::string::npos);
  EXPECT_EQ(said("N", ",io-uring=off"), "");
  EXPECT_EQ(said("Y", ""), "");
}

TEST(MountCommand, Sigterm_WhileBusy_UnmountsAndEndsClean) {
  MountedVolume volume;
  const std::string path = volume.mount();
  const int fd = ::open((path + "/f").c_str(), O_CREAT | O_RDWR, 0600);
  EXPECT_EQ(::write(fd, "x", 1), 1);
  EXPECT_EQ(volume.client(0).terminate(kCommandWaitMs), 0) << volume.logs();
  EXPECT_FALSE(std::filesystem::exists(path + "/f"));
  ::close(fd);
}

// A frozen brick delays the end of the mount while the other brick grants the lock. The mount may leave either first.
TEST(MountCommand, Sigterm_LockIsGrantedWhileItEnds_EndsClean) {
  for (size_t brick = 0; brick < 2; ++brick) {
    MountedVolume volume;
    const std::filesystem::path ending = volume.mount("io-uring=off"), other = volume.mount();
    std::string name;
    unique_fd holder;
    do {
      name += "f";
      holder.reset(::open((other / name).c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
      ASSERT_TRUE(holder);
    } while (!std::filesystem::exists(volume.brick_path(brick) / name));
    ASSERT_EQ(::flock(holder.get(), LOCK_EX), 0);
    Child waiter([&] { return ::flock(::open((ending / name).c_str(), O_RDWR | O_CLOEXEC), LOCK_EX) ? errno : 0; });
    ASSERT_TRUE(wait_until(kCommandWaitMs, [&] { return volume.brick_status(brick)["locks"] == 2; }));

    ASSERT_EQ(::kill(volume.brick(1 - brick).pid(), SIGSTOP), 0);
    EXPECT_EQ(::kill(volume.client(0).pid(), SIGTERM), 0);
    EXPECT_EQ(waiter.wait(kCommandWaitMs), ECONNABORTED);
    EXPECT_TRUE(wait_until(kCommandWaitMs, [&] { return volume.logs().find("mount_ended") != std::string::npos; }));
    EXPECT_EQ(::flock(holder.get(), LOCK_UN), 0);
    EXPECT_EQ(volume.client(0).terminate(kCommandWaitMs), 0) << volume.logs();
    EXPECT_EQ(::kill(volume.brick(1 - brick).pid(), SIGCONT), 0);
    EXPECT_EQ(::flock(holder.get(), LOCK_EX | LOCK_NB), 0);
  }
}

// Over io_uring a worker waits with the lock request.
TEST(MountCommand, Sigterm_WhileALockIsWaitedFor_SaysGoodbye) {
  MountedVolume volume;
  const std::filesystem::path ending = volume.mount(), other = volume.mount();
  const auto locks = [&] {
    return volume.brick_status(0)["locks"].get<int>() + volume.brick_status(1)["locks"].get<int>();
  };
  const unique_fd holder(::open((other / "file").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
  ASSERT_EQ(::flock(holder.get(), LOCK_EX), 0);
  Child waiter([&] { return ::flock(::open((ending / "file").c_str(), O_RDWR | O_CLOEXEC), LOCK_EX) ? errno : 0; });
  ASSERT_TRUE(wait_until(kCommandWaitMs, [&] { return locks() == 2; }));

  EXPECT_EQ(volume.client(0).terminate(kCommandWaitMs), 0);
  EXPECT_EQ(waiter.wait(kCommandWaitMs), ECONNABORTED);
  EXPECT_EQ(volume.logs().find("mount_ended_with_requests"), std::string::npos);
  EXPECT_EQ(locks(), 1);
}

// So does autofs know who makes the mount: by the process group.
TEST(MountCommand, CtrlCWhileItWaitsForBricks_NothingIsMountedLater) {
  MountedVolume volume;
  const std::filesystem::path where = volume.directory() / "here";
  std::filesystem::create_directory(where);
  for (size_t brick = 0; brick < 2; brick++) volume.take_down(brick);
  AtTerminal terminal(volume, where);
  ASSERT_TRUE(wait_until(kCommandWaitMs, [&] { return terminal.has_child(); }));
  terminal.press_ctrl_c();
  for (size_t brick = 0; brick < 2; brick++) volume.start_brick(brick);
  terminal.await_end_of_output();
  EXPECT_FALSE(is_mounted(where)) << volume.logs();
  ::umount2(where.c_str(), MNT_DETACH);
}

TEST(MountCommand, CtrlCWhenItIsMounted_ReachesNobody) {
  MountedVolume volume;
  const std::filesystem::path where = volume.directory() / "here";
  std::filesystem::create_directory(where);
  AtTerminal terminal(volume, where);
  const pid_t group = terminal.command().pid();
  terminal.await_end_of_output();
  EXPECT_EQ(terminal.command().wait(kCommandWaitMs), 0) << volume.logs();
  EXPECT_TRUE(is_mounted(where));
  EXPECT_EQ(::kill(-group, 0), -1);
  EXPECT_EQ(errno, ESRCH);
  EXPECT_EQ(::umount2(where.c_str(), 0), 0);
  EXPECT_TRUE(wait_until(kCommandWaitMs,
                         [&] { return read_text(where.string() + ".log").find("mount_ended") != std::string::npos; }));
}

// Asked to end, it has the kernel write what was changed through mappings, which takes a brick that is down.
TEST(MountCommand, KilledWhileItEnds_ABrickDown_IsGone) {
  MountedVolume volume;
  const std::string path = volume.mount();
  const int fd = ::open((path + "/f").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600);
  ASSERT_GE(fd, 0);
  for (size_t brick = 0; brick < 2; brick++) volume.take_down(brick);
  const pid_t client = volume.client(0).pid();
  const auto is_asking = [client] {  // by a process of its own
    for (const auto& task : std::filesystem::directory_iterator("/proc/" + std::to_string(client) + "/task"))
      if (!read_text(task.path() / "children").empty()) return true;
    return false;
  };
  ASSERT_EQ(::kill(client, SIGTERM), 0);
  EXPECT_TRUE(wait_until(kCommandWaitMs, is_asking)) << volume.logs();
  ASSERT_EQ(::kill(client, SIGKILL), 0);
  EXPECT_TRUE(wait_until(kCommandWaitMs, [&] { return !volume.client(0).is_running(); }));
  EXPECT_NE(::fchmod(fd, 0600), 0);  // which the kernel never answers itself
  ::close(fd);
}

TEST(MountCommandFault, Killed_IsThereUntilUnmounted_ButWithAutoUnmount) {
  MountedVolume volume;
  const std::string stays = volume.mount(), goes = volume.mount("auto_unmount");
  for (size_t mount = 0; mount < 2; ++mount) volume.client(mount).kill_hard();
  EXPECT_TRUE(wait_until(kCommandWaitMs, [&] { return !is_mounted(goes); }));
  EXPECT_TRUE(wait_until(kCommandWaitMs, [&] {
    const unique_fd root(::open(stays.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return !root && errno == ENOTCONN;
  }));
  EXPECT_TRUE(is_mounted(stays));
}

TEST(MountCommand, RemountAndRestart_InodeNumbers_Stay) {
  MountedVolume volume;
  const std::string first = volume.mount();
  std::ofstream(first + "/f") << "x";
  std::ofstream(first + "/g") << "x";
  ASSERT_EQ(::mkdir((first + "/dir").c_str(), 0755), 0);
  ASSERT_EQ(::rename((first + "/g").c_str(), (first + "/dir/renamed").c_str()), 0);
  const auto numbers = [](const std::string& mount) {
    std::vector<ino_t> out;
    for (const char* const name : {"", "/f", "/dir", "/dir/renamed"}) {
      struct stat stat {};
      EXPECT_EQ(::stat((mount + name).c_str(), &stat), 0) << name;
      out.push_back(stat.st_ino);
    }
    return out;
  };
  const auto before = numbers(first);
  EXPECT_EQ(numbers(volume.mount()), before);
  for (size_t mount = 0; mount < 2; ++mount) volume.unmount(mount);
  for (size_t brick = 0; brick < 2; ++brick) {
    volume.stop_brick(brick);
    volume.start_brick(brick);
  }
  EXPECT_EQ(numbers(volume.mount()), before);
}

TEST(MountCommand, Subdirectory_IsTheRoot) {
  MountedVolume volume;
  const std::string whole_volume = volume.mount();
  ASSERT_EQ(::mkdir((whole_volume + "/sub").c_str(), 0750), 0);
  std::ofstream(whole_volume + "/sub/f") << "inside";
  const std::string sub = volume.mount("subdir-mount=sub");
  EXPECT_EQ(read_text(sub + "/f"), "inside");
  struct stat root {};
  ASSERT_EQ(::stat(sub.c_str(), &root), 0);
  EXPECT_EQ(root.st_mode & 07777, 0750u);
}

}  // namespace
}  // namespace voldfs::test
