#include <fcntl.h>
#include <gmock/gmock.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <csignal>
#include <fstream>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// The command lines of voldfs and mount.voldfs.
namespace voldfs::test {
namespace {

class MountHelper : public testing::Test {
 protected:
  static constexpr int kWaitMs = 20'000;

  MountHelper() { std::filesystem::create_directory(where_); }
  ~MountHelper() override {
    if (::umount2(where_.c_str(), MNT_DETACH) == 0) {
      EXPECT_TRUE(has_logged("mount_ended"));
    }
  }

  Output helper(std::vector<std::string> more) const {
    more.insert(more.begin(), {"mount.voldfs", volume_.map_file(), where_, "-o", "log-file=" + log_});
    return run_program(more);
  }
  Output in_directory(const std::string& line) const {
    return shell("cd " + volume_.directory().string() + " && " + line);
  }
  bool has_logged(const std::string& event) const {
    return wait_until(kWaitMs, [&] { return read_text(log_).find(event) != std::string::npos; });
  }
  // The line of the mount in a process's table; empty: it has none.
  std::string entry_for(const std::string& process = "thread-self") const {
    const std::string table = read_text("/proc/" + process + "/mounts");
    const size_t at = table.find(" " + where_ + " ");
    return at == std::string::npos ? "" : table.substr(at, table.find('\n', at) - at);
  }

  // A process whose mount namespace has neither the volume's files, nor /dev, nor /proc.
  std::unique_ptr<Child> start_container() const {
    auto child = std::make_unique<Child>([this] {
      if (::unshare(CLONE_NEWNS) < 0) return 1;
      for (const char* hidden : {"/dev", "/proc", "/sys"})
        if (::mount("none", hidden, "tmpfs", 0, nullptr) < 0) return 1;
      if (::mount("none", volume_.directory().c_str(), "tmpfs", 0, nullptr) < 0) return 1;
      std::filesystem::create_directory(where_);
      std::ofstream(volume_.directory() / "ready").flush();
      for (;;) ::pause();
    });
    const std::string ready =
        "/proc/" + std::to_string(child->pid()) + "/root" + volume_.directory().string() + "/ready";
    EXPECT_TRUE(wait_until(kWaitMs, [&] { return ::access(ready.c_str(), F_OK) == 0; }));
    return child;
  }

  MountedVolume volume_{1};
  const std::string where_ = volume_.directory() / "here", log_ = where_ + ".log";
};

TEST_F(MountHelper, Namespace_HasTheMountAlone_AndItsEndEndsTheDaemon) {
  auto container = start_container();
  const std::string pid = std::to_string(container->pid());
  const Output mounted = helper({"-N", "/proc/" + pid + "/ns/mnt"});
  ASSERT_EQ(mounted.code, 0) << mounted;
  EXPECT_EQ(entry_for(), "");
  EXPECT_EQ(write_file("/proc/" + pid + "/root" + where_ + "/f", 3), 0);
  EXPECT_EQ(std::filesystem::file_size(volume_.brick_path(0) / "f"), 3u);
  EXPECT_EQ(helper({"-N", pid}).code, 32);
  EXPECT_EQ(helper({"-N" + pid, "-oremount,ro"}).code, 0);
  EXPECT_THAT(entry_for(pid), testing::HasSubstr(" ro,"));
  container.reset();
  EXPECT_TRUE(has_logged("mount_ended"));
}

// mount(8) names the namespace by a descriptor of its own, which is gone when the signal comes.
TEST_F(MountHelper, Namespace_SignalsUnmountThere) {
  const auto container = start_container();
  const std::string pid = std::to_string(container->pid());
  for (const int signal : {SIGTERM, SIGKILL}) {
    std::filesystem::remove(log_);
    unique_fd name(::open(("/proc/" + pid + "/ns/mnt").c_str(), O_RDONLY | O_CLOEXEC));
    const std::string path = "/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(name.get());
    Process daemon("voldfs", {"--foreground", "--namespace=" + path, "-o", "auto_unmount", volume_.map_file(), where_},
                   log_);
    ASSERT_TRUE(has_logged("mount_begun"));
    name.reset();
    if (signal == SIGKILL) daemon.kill_hard();
    else EXPECT_EQ(daemon.terminate(kWaitMs), 0);
    EXPECT_TRUE(wait_until(kWaitMs, [&] { return entry_for(pid).empty(); })) << signal;
  }
}

TEST_F(MountHelper, WrongNamespace_MountsNothing) {
  for (const char* name : {"/proc/self/ns/net", "/dev/null", "/no/such", "0", ""}) {
    const Output refused = helper({"-N", name});
    EXPECT_EQ(refused.code, 1) << refused;
    EXPECT_THAT(refused.err, testing::HasSubstr("namespace"));
    EXPECT_EQ(entry_for(), "");
  }
}

TEST_F(MountHelper, WrongCommandLines_HaveTheirExitCodes) {
  EXPECT_EQ(run_program({"voldfs", volume_.map_file()}).code, 2);
  EXPECT_EQ(run_program({"mount.voldfs", volume_.map_file()}).code, 1);
  EXPECT_EQ(helper({"-x"}).code, 1);
  EXPECT_EQ(helper({"-o", "nonsense"}).code, 1);
  EXPECT_EQ(helper({"-f", "-o", "nonsense"}).code, 1);
  EXPECT_EQ(helper({"-fn"}).code, 0);
  EXPECT_THAT(helper({"-o", "volume-name=other"}).err, testing::HasSubstr("the source is volume test"));
  EXPECT_THAT(helper({"-o", "remount,ro"}).err, testing::HasSubstr("no volume is mounted there"));
  EXPECT_EQ(entry_for(), "");
}

TEST_F(MountHelper, RelativePathsAndSeveralLists_AreHeeded) {
  const Output mounted = in_directory(
      "mkdir 'a,b' && cp -p vol.json.secret 'a,b/s' && "
      "voldfs ./vol.json here// -o ro -o 'secret=\"a,b/s\",log-file=here.log' -onoexec,volume-id=test");
  ASSERT_EQ(mounted.code, 0) << mounted;
  EXPECT_THAT(entry_for(), testing::HasSubstr(" ro,noexec"));
  EXPECT_TRUE(has_logged("mount_begun"));
  EXPECT_EQ(in_directory("voldfs vol.json here/").code, 32);
}

TEST_F(MountHelper, WrongPaths_AreNamedWithTheCause) {
  const std::string brick = volume_.brick_path(0);
  std::filesystem::create_directory(volume_.mount() / "d");
  const std::pair<std::string, std::string> cases[] = {{"vol.json missing", "mount point missing: No such file"},
                                                       {"vol.json vol.json", "is not a directory"},
                                                       {"here here", "here cannot be read: Is a directory"},
                                                       {"vol.json here -o log-file=logs/", "Is a directory"},
                                                       {"vol.json here -o log-file=vol.json/x", "Not a directory"},
                                                       {"vol.json here -o subdir-mount=../x", "not in the volume"},
                                                       {"vol.json " + brick, "is a brick"},
                                                       {"vol.json " + brick + "/d", "is inside the brick"},
                                                       {"vol.json .", "would hide the brick"}};
  for (const auto& [arguments, cause] : cases) {
    const Output refused = in_directory("voldfs -o log-file=/dev/null " + arguments);
    EXPECT_EQ(refused.code, 1) << arguments;
    EXPECT_THAT(refused.err, testing::HasSubstr(cause));
  }
}

TEST_F(MountHelper, OomScoreAdj_IsTheDaemons) {
  volume_.mount("oom-score-adj=987");
  EXPECT_EQ(read_text("/proc/" + std::to_string(volume_.client(0).pid()) + "/oom_score_adj"), "987\n");
}

}  // namespace
}  // namespace voldfs::test
