#include <fcntl.h>
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstring>
#include <fstream>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "tests/lib/programs.h"
#include "tests/mount/two_mounts.h"

// Two mounts of one volume are as two processes on one machine; and bricks come back.
namespace voldfs::test {
namespace {

constexpr int kDeadlineMs = 20'000;

std::string read_all(const std::string& path) {
  std::ostringstream out;
  out << std::ifstream(path).rdbuf();
  return out.str();
}

INSTANTIATE_TEST_SUITE_P(All, TwoMounts, testing::ValuesIn(kPairs),
                         [](const auto& info) { return std::string(info.param.name); });

TEST_P(TwoMounts, Appends_FromBoth_AllArrive) {
  constexpr int kLines = 200;
  const auto append = [](const std::string& path, char letter) {
    const int fd = ::open(path.c_str(), O_CREAT | O_WRONLY | O_APPEND, 0600);
    const std::string line(99, letter);
    for (int i = 0; i < kLines; i++)
      if (::write(fd, (line + "\n").data(), 100) != 100) return 1;
    return 0;
  };
  Child one([&] { return append(a_ + "/log", 'a'); }), two([&] { return append(b_ + "/log", 'b'); });
  EXPECT_EQ(one.wait(kDeadlineMs), 0);
  EXPECT_EQ(two.wait(kDeadlineMs), 0);
  const std::string all = read_all(a_ + "/log");
  EXPECT_EQ(all.size(), 2u * kLines * 100);
  std::istringstream lines(all);
  int count_a = 0, count_b = 0;
  for (std::string line; std::getline(lines, line);) {
    count_a += line == std::string(99, 'a');
    count_b += line == std::string(99, 'b');
  }
  EXPECT_EQ(count_a, kLines);
  EXPECT_EQ(count_b, kLines);
}

// The kernel holds the directory's lock while a mount waits for its change, and each change takes back what the other
// mount keeps of the directory: they would wait for each other until a lease is over.
void keep_busy_in_one_directory(const MountedVolume& volume, const std::string& a, const std::string& b, int time_ms) {
  ASSERT_EQ(::mkdir((a + "/dir").c_str(), 0755), 0);
  std::atomic<bool> stop = false;
  const auto work = [&stop](const std::string& dir, const std::string& own) {
    for (int i = 0; !stop; i = (i + 1) % 20) {
      const std::string name = dir + "/" + own + std::to_string(i), renamed = name + "renamed";
      const int fd = ::open(name.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
      EXPECT_GE(fd, 0) << std::strerror(errno);
      ::close(fd);
      std::error_code error;
      for (std::filesystem::directory_iterator at(dir, error), end; !error && at != end; at.increment(error)) {
        struct stat stat {};
        static_cast<void>(::stat(at->path().c_str(), &stat));  // it may have gone
      }
      EXPECT_FALSE(error) << error.message();
      EXPECT_EQ(::rename(name.c_str(), renamed.c_str()), 0) << std::strerror(errno);
      EXPECT_EQ(::unlink(renamed.c_str()), 0) << std::strerror(errno);
    }
  };
  const auto work_for = [&](int ms) {
    stop = false;
    std::vector<std::thread> threads;
    for (const std::string& mount : {a, b})
      for (const char* const own : {"one", "two"})
        threads.emplace_back(work, mount + "/dir", own + std::to_string(threads.size()));
    wait_until(ms, [] { return testing::Test::HasFailure(); });
    stop = true;
    for (std::thread& thread : threads) thread.join();
  };
  const auto count = [&volume](const char* what) {
    return volume.brick_status(0)["leases"][what].get<uint64_t>() +
           volume.brick_status(1)["leases"][what].get<uint64_t>();
  };
  work_for(500);  // the first contention may last until the cached names run out, which is nearly when the grants do
  const uint64_t expiries = count("expiries"), recalls = count("recalls");
  work_for(time_ms);
  EXPECT_EQ(count("expiries"), expiries);
  EXPECT_GT(count("recalls"), recalls);
}

TEST_P(TwoMounts, SqliteWithARollbackJournal_KeepsEveryCommittedRow) {
  const Output output = shell(VOLDFS_SOURCE_DIR "/tests/workloads/sqlite --two-mounts " + a_ + " " + b_);
  EXPECT_EQ(output.code, 0) << output;
}

TEST_P(TwoMounts, BusyInOneDirectory_NoRecallEndsByExpiry) { keep_busy_in_one_directory(volume_, a_, b_, 2'000); }

TEST(TwoMountsSlow, BusyInOneDirectoryForAMinute_NoRecallEndsByExpiry) {
  MountedVolume volume;
  const std::string local = volume.mount(), remote = volume.mount(kTcp);
  keep_busy_in_one_directory(volume, local, remote, 60'000);
}

// All names, or "errno N".
std::string list_of(const std::string& path) {
  char names[256];
  const ssize_t size = ::listxattr(path.c_str(), names, sizeof names);
  return size < 0 ? "errno " + std::to_string(errno) : std::string(names, static_cast<size_t>(size));
}

// Two processes append under a lock, behind what they take for the end; a third one writes elsewhere.
TEST_P(TwoMounts, EndOfFile_UnderALock_IsBehindWhatTheOtherHasWritten) {
  constexpr auto kTime = std::chrono::seconds(2);
  ASSERT_EQ(std::ofstream(a_ + "/f", std::ios::binary).write(std::string(8'192, 0).data(), 8'192).good(), true);
  std::atomic<off_t> size = 8'192;  // changed under the lock
  std::atomic<bool> stop = false;
  std::atomic<int> wrong = 0, appended[2] = {};
  const auto lock = [](int fd, short type, off_t byte) {
    struct flock range = whole(type);
    range.l_start = byte, range.l_len = 1;
    return ::fcntl(fd, F_OFD_SETLKW, &range);
  };
  const auto append = [&](const std::string& mount, std::atomic<int>& count) {
    const int fd = ::open((mount + "/f").c_str(), O_RDWR | O_CLOEXEC);
    EXPECT_GE(fd, 0);
    for (; !stop; ++count) {
      EXPECT_EQ(lock(fd, F_WRLCK, 0), 0);
      const off_t end = ::lseek(fd, 0, SEEK_END);
      struct stat stat {};
      EXPECT_EQ(::fstat(fd, &stat), 0);
      if (end != size || stat.st_size != size) wrong++;
      EXPECT_EQ(::pwrite(fd, "line\n", 5, size), 5);
      size += 5;
      EXPECT_EQ(lock(fd, F_UNLCK, 0), 0);
    }
    ::close(fd);
  };
  std::thread first([&] { append(a_, appended[0]); }), second([&] { append(b_, appended[1]); });
  std::thread elsewhere([&] {
    const int fd = ::open((a_ + "/f").c_str(), O_RDWR | O_CLOEXEC);
    for (off_t at = 0; !stop; at = (at + 8) % 8'192) EXPECT_EQ(::pwrite(fd, "12345678", 8, at), 8);
    ::close(fd);
  });
  const auto until = std::chrono::steady_clock::now() + kTime;
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return std::chrono::steady_clock::now() >= until; }));
  stop = true;
  for (std::thread* each : {&first, &second, &elsewhere}) each->join();
  EXPECT_EQ(wrong, 0) << "of " << appended[0] << " and " << appended[1];
  EXPECT_GT(appended[0], 0);
  EXPECT_GT(appended[1], 0);
}

TEST_P(TwoMounts, Xattrs_OfAFileWithoutAny_AreNotAskedForUntilThereAreSome) {
  const std::string in_a = a_ + "/f", in_b = b_ + "/f", user = std::string("user.x") + '\0';
  std::ofstream(in_a) << "text";
  const auto asked = [&] {
    uint64_t count = 0;
    for (size_t brick = 0; brick < 2; ++brick) {
      const auto operations = volume_.brick_status(brick)["operations"];
      for (const char* const each : {"listxattr", "getxattr"})
        if (operations.contains(each)) count += operations[each]["count"].get<uint64_t>();
    }
    return count;
  };
  const auto costs = [&](const std::string& path) {
    const uint64_t before = asked();
    struct stat attributes;
    EXPECT_EQ(::stat(path.c_str(), &attributes), 0);
    EXPECT_EQ(list_of(path), "");
    EXPECT_EQ(::getxattr(path.c_str(), "user.x", nullptr, 0), -1);
    EXPECT_EQ(errno, ENODATA);
    return asked() != before;
  };
  // The brick vouches for nothing until it has heard that the writer is gone.
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return !costs(in_b); })) << volume_.logs();
  ASSERT_EQ(::setxattr(in_a.c_str(), "user.x", "1", 1, 0), 0);
  EXPECT_EQ(list_of(in_a), user);
  EXPECT_EQ(list_of(in_b), user);
  EXPECT_EQ(::getxattr(in_b.c_str(), "user.x", nullptr, 0), 1);
  ASSERT_EQ(::removexattr(in_b.c_str(), "user.x"), 0);
  EXPECT_EQ(list_of(in_a), "");
  ASSERT_EQ(::setxattr(in_b.c_str(), "user.x", "22", 2, 0), 0);
  EXPECT_EQ(list_of(in_a), user);
  EXPECT_EQ(::getxattr(in_a.c_str(), "user.x", nullptr, 0), 2);
}

TEST_P(TwoMounts, Symlink_ReadAgain_IsTheKernelsUntilAnotherOneIsThere) {
  std::filesystem::create_symlink("first", a_ + "/link");
  EXPECT_EQ(std::filesystem::read_symlink(b_ + "/link"), "first");
  const uint64_t before = volume_.requests(1, "readlink");
  for (int i = 0; i < 10; i++) EXPECT_EQ(std::filesystem::read_symlink(b_ + "/link"), "first");
  EXPECT_EQ(volume_.requests(1, "readlink"), before);
  std::filesystem::create_symlink("the second, a longer one", a_ + "/new");
  std::filesystem::rename(a_ + "/new", a_ + "/link");
  EXPECT_EQ(std::filesystem::read_symlink(b_ + "/link"), "the second, a longer one");
}

TEST_P(TwoMounts, Listing_ReadAgain_IsTheKernelsUntilANameChanges) {
  const auto count = [&] { return std::distance(std::filesystem::directory_iterator(b_ + "/dir"), {}); };
  const auto reads = [&] { return volume_.requests(1, "readdir") + volume_.requests(1, "readdirplus"); };
  ASSERT_EQ(::mkdir((a_ + "/dir").c_str(), 0755), 0);
  for (int i = 0; i < 100; i++) std::ofstream(a_ + "/dir/" + std::to_string(i));
  // What the other mount has its bricks do behind its answers may take the listing back once more.
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    const uint64_t before = reads();
    for (int i = 0; i < 10; i++) EXPECT_EQ(count(), 100);
    return reads() == before;
  }));
  std::filesystem::remove(a_ + "/dir/7");
  EXPECT_EQ(count(), 99);
}

TEST_P(TwoMounts, Acl_InheritedByANewFile_IsThere) {
  const std::string dir = a_ + "/dir";
  ASSERT_EQ(::mkdir(dir.c_str(), 0755), 0);
  // Version 2; user::rwx, user:1:r--, group::r-x, mask::r-x, other::---.
  const uint32_t acl[] = {2,          0x70001, UINT32_MAX, 0x40002, 1,         0x50004,
                          UINT32_MAX, 0x50010, UINT32_MAX, 0x00020, UINT32_MAX};
  ASSERT_EQ(::setxattr(dir.c_str(), "system.posix_acl_default", acl, sizeof acl, 0), 0) << std::strerror(errno);
  for (const std::string& mount : {a_, b_}) {
    const std::string name = mount + "/dir/of-" + (mount == a_ ? "a" : "b");
    const int fd = ::open(name.c_str(), O_CREAT | O_EXCL | O_RDWR, 0666);
    ASSERT_GE(fd, 0) << std::strerror(errno);
    EXPECT_EQ(::fgetxattr(fd, "system.posix_acl_access", nullptr, 0), static_cast<ssize_t>(sizeof acl))
        << std::strerror(errno);
    EXPECT_EQ(list_of(name), std::string("system.posix_acl_access") + '\0');
    ::close(fd);
  }
}

TEST_P(TwoMounts, OpenAfterWriteThroughTheOther_ReadsTheNew) {
  std::ofstream(a_ + "/f") << "old";
  EXPECT_EQ(read_all(b_ + "/f"), "old");
  std::ofstream(a_ + "/f") << "new";
  EXPECT_EQ(read_all(b_ + "/f"), "new");
  const int fd = ::open((a_ + "/f").c_str(), O_WRONLY);
  ASSERT_EQ(::pwrite(fd, "xyz", 3, 0), 3);  // the same size
  ::close(fd);
  EXPECT_EQ(read_all(b_ + "/f"), "xyz");
}

// As a tool that keeps time stamps does, or a kernel that counts time in ticks.
TEST_P(TwoMounts, WriteThroughTheOther_SizeAndTimeAsBefore_IsReadByWhoHasTheFileOpen) {
  const int a = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0600), b = ::open((b_ + "/f").c_str(), O_RDWR);
  ASSERT_GE(b, 0);
  const auto write = [a](char byte) {
    constexpr timespec kTimes[] = {{1'000'000'000, 0}, {1'000'000'000, 0}};
    return ::pwrite(a, &byte, 1, 0) == 1 && ::futimens(a, kTimes) == 0;
  };
  const auto read = [b] {
    char byte = 0;
    EXPECT_EQ(::pread(b, &byte, 1, 0), 1);
    return byte;
  };
  struct stat stat {};
  for (char byte = 'a'; byte <= 'z'; byte++) {
    ASSERT_TRUE(write(byte)) << std::strerror(errno);
    // Their answers tell the kernel the same.
    const int asked = byte % 3 == 1 ? ::fstat(b, &stat) : byte % 3 == 2 ? ::fchmod(b, 0640) : 0;
    ASSERT_EQ(asked, 0) << std::strerror(errno);
    EXPECT_EQ(read(), byte);
    EXPECT_EQ(::fstat(b, &stat), 0);
    EXPECT_EQ(stat.st_mtim.tv_sec, 1'000'000'000);
    EXPECT_EQ(stat.st_mtim.tv_nsec, 0);
  }
  ::close(a), ::close(b);
}

TEST_P(TwoMounts, WriteThroughTheOther_ThenAChmodHere_IsReadByWhoHasTheFileOpen) {
  const int a = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0600), b = ::open((b_ + "/f").c_str(), O_RDWR);
  ASSERT_GE(b, 0);
  for (char byte = 'a', read = 0; byte <= 'e'; byte++) {
    ASSERT_EQ(::pwrite(a, &byte, 1, 0), 1);
    ASSERT_EQ(::fchmod(b, 0640), 0) << std::strerror(errno);
    ASSERT_EQ(::pread(b, &read, 1, 0), 1);
    EXPECT_EQ(read, byte);
  }
  ::close(a), ::close(b);
}

// The kernel asks again each time when the lease is over that it was told of; the bricks are not.
TEST(MountOverLeases, StatAgainAndAgain_CostsTheBricksNothing) {
  constexpr uint64_t kFiles = 20;
  MountedVolume volume(MountedVolume::Options{.brick_flags = {"--lease_ms=3000"}});
  const std::string a = volume.mount(), b = volume.mount(kTcp);
  const auto name = [](uint64_t i) { return "/f" + std::to_string(i); };
  for (uint64_t i = 0; i < kFiles; i++) std::ofstream(a + name(i)) << "text";
  const auto stat_all = [&] {
    struct stat stat {};
    for (uint64_t i = 0; i < kFiles; i++) EXPECT_EQ(::stat((b + name(i)).c_str(), &stat), 0) << std::strerror(errno);
  };
  const auto asked = [&] {
    uint64_t count = 0;
    for (size_t brick = 0; brick < 2; ++brick) {
      const auto status = volume.brick_status(brick);
      for (const auto& [operation, counts] : status.at("operations").items())
        if (operation != "status") count += counts["count"].get<uint64_t>();
    }
    return count;
  };
  // Nothing of a file is granted before its brick has heard that the writer is gone.
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    const uint64_t before = asked();
    stat_all();
    return asked() == before;
  }));
  const uint64_t before = asked(), of_kernel = volume.requests(1, "lookup");
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    stat_all();
    return volume.requests(1, "lookup") >= of_kernel + 2 * kFiles;
  }));
  EXPECT_EQ(asked(), before);
}

class BrickRestartFault : public testing::TestWithParam<Pair> {
 protected:
  MountedVolume volume_{1};
  const std::string a_ = volume_.mount(GetParam().a);
};
INSTANTIATE_TEST_SUITE_P(All, BrickRestartFault, testing::ValuesIn(kPairs),
                         [](const auto& info) { return std::string(info.param.name); });

TEST_P(BrickRestartFault, OpenFiles_KilledBrick_GoOnWhenItIsBack) {
  const int kept = ::open((a_ + "/kept").c_str(), O_CREAT | O_RDWR, 0600);
  const int gone = ::open((a_ + "/gone").c_str(), O_CREAT | O_RDWR, 0600);
  ASSERT_EQ(::write(kept, "before", 6), 6);
  ASSERT_EQ(::write(gone, "unlinked", 8), 8);
  ASSERT_EQ(::unlink((a_ + "/gone").c_str()), 0);
  volume_.kill_brick(0);
  volume_.start_brick(0);
  char buffer[20] = {};
  EXPECT_EQ(::pread(gone, buffer, sizeof buffer, 0), 8) << std::strerror(errno) << volume_.logs();
  EXPECT_STREQ(buffer, "unlinked");
  EXPECT_EQ(::write(gone, "more", 4), 4);
  EXPECT_EQ(::pwrite(kept, "after!", 6, 6), 6) << std::strerror(errno);
  EXPECT_EQ(::fsync(kept), 0) << std::strerror(errno);
  ::close(gone), ::close(kept);
  EXPECT_EQ(read_all(a_ + "/kept"), "beforeafter!");
}

TEST_P(BrickRestartFault, Locks_KilledBrick_AreStillHeld) {
  const std::string b = volume_.mount(GetParam().b);
  const int fd = ::open((a_ + "/f").c_str(), O_CREAT | O_RDWR, 0600), other = ::open((b + "/f").c_str(), O_RDWR);
  auto lock = whole(F_WRLCK);
  ASSERT_EQ(::fcntl(fd, F_SETLK, &lock), 0);
  Child waiter([&] {
    auto wanted = whole(F_WRLCK);
    return ::fcntl(other, F_SETLKW, &wanted) == 0 ? 0 : errno;
  });
  EXPECT_EQ(waiter.wait(300), -1);
  volume_.kill_brick(0);
  volume_.start_brick(0);
  Child probe([&] {
    auto wanted = whole(F_WRLCK);
    return ::fcntl(other, F_SETLK, &wanted) == 0 ? 1 : errno == EAGAIN ? 0 : 2;
  });
  EXPECT_EQ(probe.wait(60'000), 0) << volume_.logs();
  EXPECT_EQ(waiter.wait(100), -1) << "got the lock that another holds";
  ::close(fd);
  EXPECT_EQ(waiter.wait(60'000), 0) << volume_.logs();
}

// What it has not heard while it was stopped does not make its processes' locks good: another's write would be lost.
TEST(StoppedMountFault, LockWentToAnotherMount_WritesAreEioUntilOpenedAgain) {
  MountedVolume volume(MountedVolume::Options{.bricks = 1, .brick_flags = {"--lease_ms=1000"}});
  const std::string stopped = volume.mount(kTcp) / "f", other = volume.mount() / "f";
  const int fd = ::open(stopped.c_str(), O_CREAT | O_RDWR, 0600), theirs = ::open(other.c_str(), O_RDWR);
  auto lock = whole(F_WRLCK);
  ASSERT_EQ(::fcntl(fd, F_SETLK, &lock), 0) << std::strerror(errno);
  ASSERT_EQ(::pwrite(fd, "old", 3, 0), 3);
  ASSERT_EQ(::kill(volume.client(0).pid(), SIGSTOP), 0);
  EXPECT_EQ(::fcntl(theirs, F_SETLKW, &lock), 0) << std::strerror(errno);  // when the lease is over
  EXPECT_EQ(::pwrite(theirs, "new", 3, 0), 3);
  ASSERT_EQ(::kill(volume.client(0).pid(), SIGCONT), 0);
  EXPECT_EQ(::pwrite(fd, "old", 3, 0), -1) << volume.logs();
  EXPECT_EQ(errno, EIO);
  EXPECT_EQ(::fsync(fd), -1);
  EXPECT_EQ(read_all(stopped), "new");
  ::close(fd), ::close(theirs);
  const int again = ::open(stopped.c_str(), O_RDWR);
  EXPECT_EQ(::fcntl(again, F_SETLK, &lock), 0) << std::strerror(errno);
  EXPECT_EQ(::pwrite(again, "end", 3, 0), 3) << std::strerror(errno);
  ::close(again);
}

}  // namespace
}  // namespace voldfs::test
