#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/fsuid.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <sstream>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/mount/shrunk.h"
#include "tests/mount/two_mounts.h"

// After a change of a name has returned on one mount, the other's kernel has forgotten that name, and no other.
namespace voldfs::test {
namespace {

class NameRecall : public testing::Test {
 protected:
  NameRecall() = default;
  explicit NameRecall(const MountedVolume::Options& options) : volume_(options) {}
  ~NameRecall() override {
    for (const std::string& point : inner_mounts_) ::umount2(point.c_str(), MNT_DETACH);
  }

  static int put(const std::string& path, const std::string& text, int flags = O_TRUNC) {
    const unique_fd fd(::open(path.c_str(), O_WRONLY | O_CREAT | flags, 0644));
    return fd ? fails(static_cast<int>(::write(fd.get(), text.data(), text.size()))) : errno;
  }
  static std::string text_of(const std::string& path) {
    std::ostringstream out;
    out << std::ifstream(path).rdbuf();
    return out.str();
  }
  static ino_t inode_of(const std::string& path) {  // 0: it is missing
    struct stat attr {};
    return ::lstat(path.c_str(), &attr) == 0 ? attr.st_ino : 0;
  }
  // A new directory, in which nothing has been recalled. Both mounts have seen it; each brick holds a part of it.
  std::string fresh_directory() {
    std::string dir = "/d" + std::to_string(directories_++);
    EXPECT_EQ(fails(::mkdir((a_ + dir).c_str(), 0777)), 0);
    for (int i = 0; i < 8; ++i) EXPECT_EQ(put(a_ + dir + "/filler" + std::to_string(i), ""), 0);
    return dir;
  }
  // Looks the path up on mount B until its kernel answers by itself.
  void cache(const std::string& path) {
    ASSERT_TRUE(wait_until(20'000, [&] {
      const uint64_t before = volume_.requests(1, "lookup");
      inode_of(b_ + path);
      return volume_.requests(1, "lookup") == before;
    })) << path;
  }
  // Has B cache the paths, has A change them, and expects B to agree with A at once.
  void expect_recalled(const std::vector<std::string>& paths, const std::function<int()>& change) {
    for (const std::string& path : paths) cache(path);
    ASSERT_EQ(fails(change()), 0);
    for (const std::string& path : paths) EXPECT_EQ(inode_of(b_ + path), inode_of(a_ + path)) << path;
  }
  void mount_inside(const std::string& source, const std::string& point, const char* type, uint64_t flags) {
    ASSERT_EQ(fails(::mount(source.c_str(), point.c_str(), type, flags, nullptr)), 0);
    inner_mounts_.push_back(point);
  }
  // On B: a tmpfs on DIR/inner, and a file of it bound to DIR/bound.
  void mount_inside(const std::string& dir) {
    ASSERT_EQ(fails(::mkdir((b_ + dir + "/inner").c_str(), 0777)), 0);
    ASSERT_EQ(put(b_ + dir + "/bound", "covered"), 0);
    mount_inside("none", b_ + dir + "/inner", "tmpfs", 0);
    ASSERT_EQ(put(b_ + dir + "/inner/mark", "mounted"), 0);
    mount_inside(b_ + dir + "/inner/mark", b_ + dir + "/bound", nullptr, MS_BIND);
  }
  void expect_still_mounted(const std::string& dir) {
    EXPECT_EQ(text_of(b_ + dir + "/inner/mark"), "mounted");
    EXPECT_EQ(text_of(b_ + dir + "/bound"), "mounted");
  }
  void stop_b() {
    ASSERT_EQ(::kill(volume_.client(1).pid(), SIGSTOP), 0);
    siginfo_t stopped{};
    ASSERT_EQ(::waitid(P_PID, static_cast<id_t>(volume_.client(1).pid()), &stopped, WSTOPPED), 0);
  }

  MountedVolume volume_;
  const std::string a_ = volume_.mount(), b_ = volume_.mount(kTcp);
  std::vector<std::string> inner_mounts_;
  int directories_ = 0;
};

class NameRecallFault : public NameRecall {
 protected:
  // Sessions outlast the test, so only the grants can end.
  NameRecallFault() : NameRecall({.brick_flags = {"--lease_ms=600000"}}) {}
};

TEST_F(NameRecall, EachKindOfChange_IsSeenAtOnce) {
  using Change = std::function<int(const char* present, const char* missing, const char* subdirectory)>;
  const std::vector<Change> changes = {
      [](const char* present, const char*, const char*) { return ::unlink(present); },
      [](const char*, const char* missing, const char*) { return ::mknod(missing, S_IFREG | 0600, 0); },
      [](const char*, const char* missing, const char*) { return ::mkdir(missing, 0700); },
      [](const char*, const char* missing, const char*) { return ::symlink("target", missing); },
      [](const char* present, const char* missing, const char*) { return ::link(present, missing); },
      [](const char* present, const char* missing, const char*) { return ::rename(present, missing); },
      [](const char*, const char*, const char* subdirectory) { return ::rmdir(subdirectory); },
      [](const char*, const char* missing, const char* subdirectory) { return ::rename(subdirectory, missing); },
      [](const char* present, const char*, const char* subdirectory) {
        return ::renameat2(AT_FDCWD, present, AT_FDCWD, subdirectory, RENAME_EXCHANGE);
      }};
  for (const Change& change : changes) {
    const std::string dir = fresh_directory();
    const std::vector<std::string> paths = {dir + "/present", dir + "/missing", dir + "/subdirectory"};
    ASSERT_EQ(put(a_ + paths[0], "old"), 0);
    ASSERT_EQ(fails(::mkdir((a_ + paths[2]).c_str(), 0700)), 0);
    expect_recalled(paths,
                    [&] { return change((a_ + paths[0]).c_str(), (a_ + paths[1]).c_str(), (a_ + paths[2]).c_str()); });
  }
}

// The names have no validity, so no recall drops them.
TEST_F(NameRecall, DirectoryThatAnotherMountHasMoved_IsMovedOnOrBack) {
  const std::string c = volume_.mount("transport=tcp,entry-timeout=0");
  for (const char* dir : {"/new", "/running", "/done"}) ASSERT_EQ(fails(::mkdir((c + dir).c_str(), 0777)), 0);
  for (const char* target : {"/done/job", "/new/job"}) {
    ASSERT_EQ(fails(::mkdir((c + "/new/job").c_str(), 0777)), 0);
    ASSERT_EQ(fails(::rename((a_ + "/new/job").c_str(), (a_ + "/running/job").c_str())), 0);
    EXPECT_EQ(fails(::rename((c + "/running/job").c_str(), (c + target).c_str())), 0) << target;
  }
}

TEST_F(NameRecall, SeveralNamesOfOneDirectory_AreEachSeenAtOnce) {
  const std::string dir = fresh_directory();
  std::vector<std::string> paths;
  for (const auto& entry : std::filesystem::directory_iterator(b_ + dir)) paths.push_back(entry.path().filename());
  for (std::string& path : paths) cache(path.insert(0, dir + "/"));
  for (const std::string& path : paths) {
    ASSERT_EQ(fails(::unlink((a_ + path).c_str())), 0);
    EXPECT_EQ(inode_of(b_ + path), 0U) << path;
  }
}

TEST_F(NameRecall, WriteToANameThatWasRemovedOrReplaced_GoesToTheName) {
  for (const bool replaces : {false, true}) {
    const std::string dir = fresh_directory();
    const std::string path = dir + "/f";
    ASSERT_EQ(put(a_ + path, "old,"), 0);
    ASSERT_EQ(put(a_ + dir + "/new", "new,"), 0);
    const unique_fd held(::open((b_ + path).c_str(), O_RDONLY));
    cache(path);
    ASSERT_EQ(
        fails(replaces ? ::rename((a_ + dir + "/new").c_str(), (a_ + path).c_str()) : ::unlink((a_ + path).c_str())),
        0);
    ASSERT_EQ(put(b_ + path, "mine", O_APPEND), 0);
    EXPECT_EQ(text_of(a_ + path), replaces ? "new,mine" : "mine");
  }
}

TEST_F(NameRecall, FileRemovedByTheOtherMount_CanBeOpenedAgainThroughProc) {
  ASSERT_EQ(put(a_ + "/f", "old,"), 0);
  const unique_fd held(::open((b_ + "/f").c_str(), O_RDONLY));
  ASSERT_EQ(fails(::unlink((a_ + "/f").c_str())), 0);
  const std::string again = "/proc/self/fd/" + std::to_string(held.get());
  for (int i = 0; i < 2; ++i) EXPECT_EQ(put(again, "more,", O_APPEND), 0);
  EXPECT_EQ(text_of(again), "old,more,more,");
}

TEST_F(NameRecall, NameThatThisMountHasRenamed_IsRecalledUnderItsNewName) {
  const std::string from = fresh_directory() + "/filler0";
  const std::string to = fresh_directory() + "/moved";
  cache(from);
  ASSERT_EQ(fails(::rename((b_ + from).c_str(), (b_ + to).c_str())), 0);
  ASSERT_EQ(fails(::unlink((a_ + to).c_str())), 0);
  EXPECT_EQ(inode_of(b_ + to), 0U);
}

TEST_F(NameRecall, NewOwner_CountsAtOnce_UnderEachHardLink) {
  const std::string dir = fresh_directory();
  ASSERT_EQ(fails(::link((a_ + dir + "/filler1").c_str(), (a_ + dir + "/second").c_str())), 0);
  const std::vector<std::string> paths = {dir + "/filler1", fresh_directory() + "/filler0", fresh_directory()};
  for (const std::string& path : paths) {
    cache(path);
    if (&path == &paths.front()) cache(dir + "/second");
    ASSERT_EQ(fails(::chown((a_ + path).c_str(), 1000, 1000)), 0);
    ::setfsuid(1000);
    const int changed = fails(::chmod((b_ + path).c_str(), 0755));
    ::setfsuid(0);
    EXPECT_EQ(changed, 0) << path;
  }
}

TEST_F(NameRecall, OtherNamesChanged_NameStaysCached) {
  const std::string dir = fresh_directory();
  const std::string elsewhere = fresh_directory();
  ASSERT_EQ(put(a_ + elsewhere + "/f", ""), 0);
  cache(elsewhere + "/f");
  ASSERT_EQ(fails(::unlink((a_ + elsewhere + "/f").c_str())), 0);
  int round = 0;
  // More than one round only if the name has run out during one.
  EXPECT_TRUE(wait_until(20'000, [&] {
    cache(dir + "/filler0");
    const uint64_t before = volume_.requests(1, "lookup");
    EXPECT_EQ(put(a_ + dir + "/beside" + std::to_string(round++), ""), 0);
    EXPECT_NE(inode_of(b_ + dir + "/filler0"), 0U);
    return volume_.requests(1, "lookup") == before;
  }));
}

TEST_F(NameRecall, InnerMountsAndWorkingDirectory_OutliveChangesThatLeaveTheirNames) {
  const std::string dir = fresh_directory();
  mount_inside(dir);
  const unique_fd work(::open((b_ + dir).c_str(), O_PATH));
  const std::string work_link = "/proc/self/fd/" + std::to_string(work.get());
  const auto expect_all_there = [&] {
    EXPECT_EQ(std::filesystem::read_symlink(work_link), b_ + dir);  // as getcwd(3) finds it
    expect_still_mounted(dir);
  };
  const std::string empty = a_ + fresh_directory() + "/empty";
  ASSERT_EQ(fails(::mkdir(empty.c_str(), 0700)), 0);
  EXPECT_EQ(fails(::rmdir((a_ + dir).c_str())), ENOTEMPTY);
  EXPECT_EQ(fails(::rename(empty.c_str(), (a_ + dir).c_str())), ENOTEMPTY);
  expect_all_there();
  for (const char* name : {"/inner", "/bound", ""}) {
    ASSERT_EQ(fails(::chmod((a_ + dir + name).c_str(), 0711)), 0);
    ASSERT_EQ(fails(::chown((a_ + dir + name).c_str(), 1000, 1000)), 0);
    expect_all_there();
  }
  for (int i = 0; i < 10; ++i) {
    const std::string name = dir + "/x" + std::to_string(i);
    EXPECT_EQ(inode_of(b_ + name), 0U);
    ASSERT_EQ(put(a_ + name, ""), 0);
    ASSERT_EQ(fails(::rename((a_ + name).c_str(), (a_ + name + "y").c_str())), 0);
    expect_all_there();
  }
}

TEST_F(NameRecall, BothMountsChangeTheSameNames_NobodyHangsOrSeesAnOldName) {
  const std::string dir = fresh_directory();
  const std::array<std::string, 2> names = {dir + "/filler0", dir + "/filler1"};
  for (const std::string& name : names) cache(name), inode_of(a_ + name);
  const auto replace = [&](const std::string& own, const std::string& other, const std::string& name) {
    int stale = 0;
    for (int i = 0; i < 30; ++i) {
      EXPECT_EQ(put(own + name + ".new", std::to_string(i)), 0);
      EXPECT_EQ(fails(::rename((own + name + ".new").c_str(), (own + name).c_str())), 0);
      stale += text_of(other + name) == std::to_string(i) && inode_of(other + name + ".new") == 0 ? 0 : 1;
    }
    return stale;
  };
  auto by_a = std::async(std::launch::async, [&] { return replace(a_, b_, names[0]); });
  EXPECT_EQ(replace(b_, a_, names[1]), 0);
  EXPECT_EQ(by_a.get(), 0);
}

// If each overlap of two renames waited for names to run out, this would take a quarter of an hour.
TEST_F(NameRecall, BothMountsReplaceOneName_DoNotWaitAgainAndAgain) {
  const std::string dir = fresh_directory();
  const auto replace = [&dir](const std::string& mount, const std::string& own_name) {
    const std::string temporary = mount + dir + own_name;
    const std::string data = mount + dir + "/data";
    for (int i = 0; i < shrunk(300); ++i) {
      ASSERT_EQ(put(temporary, "text"), 0);
      ASSERT_EQ(fails(::rename(temporary.c_str(), data.c_str())), 0);
    }
  };
  const auto by_a = std::async(std::launch::async, [&] { replace(a_, "/of a"); });
  replace(b_, "/of b");
}

TEST_F(NameRecall, LongTimeouts_AreCapped_AndNamesAreStillRecalled) {
  const std::string lazy = volume_.mount("entry-timeout=3600,negative-timeout=3600");
  const std::string dir = fresh_directory();
  ASSERT_NE(inode_of(lazy + dir + "/filler0"), 0U);
  ASSERT_EQ(inode_of(lazy + dir + "/new"), 0U);
  ASSERT_EQ(fails(::rename((a_ + dir + "/filler0").c_str(), (a_ + dir + "/new").c_str())), 0);
  EXPECT_EQ(inode_of(lazy + dir + "/filler0"), 0U);
  EXPECT_NE(inode_of(lazy + dir + "/new"), 0U);
  const uint64_t before = volume_.requests(2, "lookup");
  EXPECT_TRUE(wait_until(20'000, [&] { return inode_of(lazy + dir) != 0 && volume_.requests(2, "lookup") > before; }));
}

TEST_F(NameRecallFault, BricksRestartedOrCutOff_InnerMountsStay_AndChangesAreSeen) {
  const std::string dir = fresh_directory();
  mount_inside(dir);
  for (const bool restarts : {false, true}) {
    const std::string path = fresh_directory() + "/filler0";
    expect_recalled({path}, [&] {
      for (size_t brick = 0; brick < 2; ++brick) {
        if (restarts) volume_.kill_brick(brick), volume_.start_brick(brick);
        else volume_.cut_connections(brick);
      }
      return ::unlink((a_ + path).c_str());
    });
    expect_still_mounted(dir);
  }
}

TEST_F(NameRecallFault, MountFrozen_ChangeGoesOnWhileItKeepsItsLock) {
  const std::string dir = fresh_directory();
  const unique_fd locked(::open((b_ + dir + "/filler1").c_str(), O_RDWR));
  struct flock lock = whole(F_WRLCK);
  ASSERT_EQ(fails(::fcntl(locked.get(), F_OFD_SETLK, &lock)), 0);
  cache(dir + "/filler0");
  stop_b();
  EXPECT_EQ(fails(::unlink((a_ + dir + "/filler0").c_str())), 0);
  const unique_fd rival(::open((a_ + dir + "/filler1").c_str(), O_RDWR));
  EXPECT_EQ(fails(::fcntl(rival.get(), F_OFD_SETLK, &lock)), EAGAIN);
  ASSERT_EQ(::kill(volume_.client(1).pid(), SIGCONT), 0);
  EXPECT_EQ(inode_of(b_ + dir + "/filler0"), 0U);
  EXPECT_EQ(::pwrite(locked.get(), "x", 1, 0), 1);
}

}  // namespace
}  // namespace voldfs::test
