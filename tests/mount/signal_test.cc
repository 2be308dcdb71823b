#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <new>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/mount.h"

// Signals that come for a process while a call waits for a brick.
namespace voldfs::test {
namespace {

constexpr int kDeadlineMs = 30'000;

// Shared by a test and its child.
struct Shared {
  std::atomic<uint64_t> calls{0};
  std::atomic<bool> stop{false};
  std::array<char, 128> trouble{};
};
Shared* shared = nullptr;

void take_signal(int) {}

bool has_failed(int result, const char* call) {
  if (result >= 0) return false;
  std::snprintf(shared->trouble.data(), shared->trouble.size(), "%s: %s", call, std::strerror(errno));
  return true;
}

// One round of calls, each of which a local file system carries through whatever signals come. False: one failed.
bool call_all(const std::string& directory, int file) {
  char byte = 0;
  const std::string one = directory + "/one", other = directory + "/other";
  struct stat stat {};
  const auto ok = [](int result, const char* call) { return shared->calls++, !has_failed(result, call); };
  if (!ok(static_cast<int>(::pwrite(file, "x", 1, 0)), "pwrite")) return false;
  if (!ok(::fdatasync(file), "fdatasync")) return false;
  if (!ok(static_cast<int>(::lseek(file, 0, SEEK_END)), "lseek")) return false;
  if (!ok(static_cast<int>(::lseek(file, 0, SEEK_HOLE)), "lseek(SEEK_HOLE)")) return false;
  if (!ok(::ftruncate(file, 10), "ftruncate")) return false;
  if (!ok(static_cast<int>(::pread(file, &byte, 1, 0)), "pread")) return false;
  if (!ok(::fstat(file, &stat), "fstat")) return false;
  const int made = ::open(one.c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0644);
  if (!ok(made, "open(O_CREAT)") || !ok(::close(made), "close")) return false;
  if (!ok(::rename(one.c_str(), other.c_str()), "rename")) return false;
  if (!ok(::chmod(other.c_str(), 0600), "chmod")) return false;
  if (!ok(::link(other.c_str(), one.c_str()), "link")) return false;
  DIR* const listing = ::opendir(directory.c_str());
  if (!ok(listing ? 0 : -1, "opendir")) return false;
  errno = 0;
  while (::readdir(listing)) {
  }
  const int listed = errno == 0 ? 0 : -1;
  ::closedir(listing);
  return ok(listed, "readdir") && ok(::unlink(one.c_str()), "unlink") && ok(::unlink(other.c_str()), "unlink");
}

// Of proc(5); D: asleep, and not to be woken by a signal that it handles.
char state_of(pid_t process) {
  std::string pid, name;
  char state = 0;
  std::ifstream("/proc/" + std::to_string(process) + "/stat") >> pid >> name >> state;
  return state;
}

class SignalFault : public testing::Test {
 protected:
  SignalFault() {
    void* const memory = ::mmap(nullptr, sizeof(Shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) std::abort();
    shared = new (memory) Shared;
  }
  ~SignalFault() override { ::munmap(shared, sizeof(Shared)); }

  MountedVolume volume_;
  const std::string mount_ = volume_.mount();
};

// The processes get a signal every few milliseconds, as PostgreSQL's do.
TEST_F(SignalFault, Handled_WhileABrickIsDown_NoCallFails) {
  const std::string directory = mount_ + "/d";
  ASSERT_EQ(::mkdir(directory.c_str(), 0755), 0);
  std::array<int, 4> files;
  for (size_t i = 0; i < files.size(); i++)  // some on either brick
    ASSERT_GE(files[i] = ::open((directory + "/f" + std::to_string(i)).c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0644), 0);
  Child child([&] {
    struct sigaction action {};
    action.sa_handler = take_signal;  // and no SA_RESTART
    ::sigaction(SIGALRM, &action, nullptr);
    const itimerval every{{0, 5'000}, {0, 5'000}};
    ::setitimer(ITIMER_REAL, &every, nullptr);
    while (!shared->stop)
      for (const int file : files)
        if (!call_all(directory, file)) return 1;
    return 0;
  });
  for (size_t round = 0; round < 6 && shared->trouble[0] == 0; round++) {
    const uint64_t calls = shared->calls;
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return shared->calls > calls + 20 || shared->trouble[0] != 0; }))
        << volume_.logs();
    volume_.kill_brick(round % 2);
    // A signal has come while a call waited: from then on the kernel waits for the answer, and the handler with it.
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return state_of(child.pid()) == 'D' || shared->trouble[0] != 0; }));
    volume_.start_brick(round % 2);
  }
  shared->stop = true;
  EXPECT_EQ(child.wait(kDeadlineMs), 0) << shared->trouble.data();
  for (const int file : files) ::close(file);
}

TEST_F(SignalFault, Deadly_WhileABrickIsDown_TheProcessGoes) {
  ASSERT_EQ(::mkdir((mount_ + "/d").c_str(), 0755), 0);
  for (size_t brick = 0; brick < 2; brick++) volume_.take_down(brick);
  // Until it has heard of both, the mount knows by itself that nothing is in the new directory.
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] {
    const std::string logs = volume_.logs();
    return logs.find("brick_down") != logs.rfind("brick_down");
  }));
  for (const int signal : {SIGTERM, SIGQUIT, SIGKILL}) {
    Child child([&] {
      struct stat stat {};
      ::stat((mount_ + "/d/missing" + std::to_string(signal)).c_str(), &stat);
      return 1;
    });
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return state_of(child.pid()) == 'S' || state_of(child.pid()) == 'D'; }));
    child.signal(signal);
    EXPECT_EQ(child.wait(kDeadlineMs), 256) << strsignal(signal);
  }
}

// What asks for the time of birth comes as a request of its own kind.
TEST_F(SignalFault, Deadly_AskingForABirthTimeWhileABrickIsDown_TheProcessGoes) {
  const std::string path = volume_.mount("transport=tcp") / "f";
  std::ofstream(path) << "something";
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  ASSERT_GE(fd, 0);
  for (size_t brick = 0; brick < 2; brick++) volume_.take_down(brick);
  Child child([&] {
    struct statx attributes {};
    while (::statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &attributes) == 0) {
    }
    return 1;
  });
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return volume_.requests(1, "statx") != 0; }));
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return state_of(child.pid()) == 'S' || state_of(child.pid()) == 'D'; }));
  child.signal(SIGKILL);
  EXPECT_EQ(child.wait(kDeadlineMs), 256);
  if (HasFailure())
    for (size_t brick = 0; brick < 2; brick++) volume_.start_brick(brick);  // or the test could not end
  ::close(fd);
}

class LockSignalFault : public SignalFault {
 protected:
  using Lock = std::function<int(int fd)>;
  static constexpr struct flock kWhole { F_WRLCK, SEEK_SET, 0, 0, 0 };
  const std::vector<Lock> waits_{[](int fd) { return ::flock(fd, LOCK_EX); },
                                 [](int fd) { return ::fcntl(fd, F_SETLKW, &kWhole); },
                                 [](int fd) { return ::fcntl(fd, F_OFD_SETLKW, &kWhole); }};

  void SetUp() override { ASSERT_TRUE(file_ && other_); }
  void kill_bricks() {
    for (size_t brick = 0; brick < 2; brick++) volume_.take_down(brick);
  }
  void start_bricks() {
    for (size_t brick = 0; brick < 2; brick++) volume_.start_brick(brick);
  }
  uint64_t locks_at_bricks() const {
    return volume_.brick_status(0)["locks"].get<uint64_t>() + volume_.brick_status(1)["locks"].get<uint64_t>();
  }
  // A process for each, which asks for its lock by `ask`. Returns when all have asked.
  std::vector<std::unique_ptr<Child>> start(const std::vector<Lock>& locks,
                                            const std::function<int(const Lock&)>& ask) {
    const auto asked = [this] { return volume_.requests(0, "setlk") + volume_.requests(0, "setlkw"); };
    const uint64_t before = asked();
    std::vector<std::unique_ptr<Child>> children;
    for (const Lock& lock : locks) children.push_back(std::make_unique<Child>([&] { return ask(lock); }));
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return asked() == before + locks.size(); })) << volume_.logs();
    return children;
  }
  // One thread waits for the lock, and another one dumps core.
  void dump_core(const std::vector<std::unique_ptr<Child>>& children) {
    for (const auto& child : children) child->signal(SIGABRT);
    for (size_t i = 0; i < children.size(); i++) EXPECT_EQ(children[i]->wait(kDeadlineMs), 256) << "lock " << i;
  }
  int wait_in_a_thread(const Lock& lock) const {
    const rlimit none{};
    ::setrlimit(RLIMIT_CORE, &none);
    std::thread([this, &lock] { lock(file_.get()); }).detach();
    for (;;) ::pause();
  }
  // Through the other mount.
  void expect_free() {
    EXPECT_TRUE(wait_until(kDeadlineMs, [this] { return ::flock(other_.get(), LOCK_EX | LOCK_NB) == 0; }));
    EXPECT_TRUE(wait_until(kDeadlineMs, [this] { return ::fcntl(other_.get(), F_SETLK, &kWhole) == 0; }));
  }

  const unique_fd file_{::open((mount_ + "/f").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0644)};
  const unique_fd other_{::open((volume_.mount() / "f").c_str(), O_RDWR | O_CLOEXEC)};
};

// How a program bounds its wait: alarm(2).
TEST_F(LockSignalFault, Handled_WaitingForALockOfABrickThatIsDown_TheWaitEnds) {
  kill_bricks();
  const auto children = start(waits_, [this](const Lock& lock) {
    struct sigaction action {};
    action.sa_handler = take_signal;  // and no SA_RESTART
    ::sigaction(SIGALRM, &action, nullptr);
    return lock(file_.get()) == -1 && errno == EINTR ? 0 : 1;
  });
  for (const auto& child : children) child->signal(SIGALRM);
  for (size_t i = 0; i < children.size(); i++) EXPECT_EQ(children[i]->wait(kDeadlineMs), 0) << "lock " << i;
  start_bricks();
  expect_free();
}

TEST_F(LockSignalFault, DumpsCore_AskingForALockOfABrickThatIsDown_TheProcessGoes) {
  std::vector<Lock> locks = waits_;
  locks.push_back([](int fd) { return ::fcntl(fd, F_SETLK, &kWhole); });
  kill_bricks();
  const auto children = start(locks, [this](const Lock& lock) { return wait_in_a_thread(lock); });
  dump_core(children);
  start_bricks();
  expect_free();
}

TEST_F(LockSignalFault, DumpsCore_WaitingForALockWhoseBrickGoes_TheProcessGoes) {
  ASSERT_EQ(::flock(other_.get(), LOCK_EX) | ::fcntl(other_.get(), F_SETLK, &kWhole), 0);
  const auto children = start(waits_, [this](const Lock& lock) { return wait_in_a_thread(lock); });
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return locks_at_bricks() == 2 + children.size(); }));
  kill_bricks();
  dump_core(children);
  start_bricks();
  struct flock none = kWhole;
  none.l_type = F_UNLCK;
  EXPECT_EQ(::flock(other_.get(), LOCK_UN) | ::fcntl(other_.get(), F_SETLK, &none), 0);
  expect_free();
}

// The brick may have carried out what it was asked for, or not: who is being killed does not wait to learn.
TEST_F(SignalFault, Deadly_WithACallUnderWayWhenTheBrickGoes_TheProcessGoes) {
  const std::string mount = volume_.mount("transport=tcp"), path = mount + "/f";  // all calls by way of the daemon
  std::ofstream(path) << "something";
  const std::function<bool(int)> calls[] = {
      [](int fd) { return ::pwrite(fd, "x", 1, 0) == 1; }, [](int fd) { return ::fdatasync(fd) == 0; },
      [path](int) { return ::getxattr(path.c_str(), "user.none", nullptr, 0) < 0; },
      [fresh = mount + "/missing", i = 0](int) mutable {
        struct stat stat {};
        return ::stat((fresh + std::to_string(i++)).c_str(), &stat) < 0;
      },
      [](int fd) {
        char byte = 0;
        return ::posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) == 0 && ::pread(fd, &byte, 1, 0) == 1;
      }};
  std::vector<std::unique_ptr<Child>> children;
  for (const auto& call : calls)
    children.push_back(std::make_unique<Child>([&call, &path] {
      auto again = call;
      const int fd = ::open(path.c_str(), O_RDWR | O_CLOEXEC);
      while (again(fd)) shared->calls++;
      return 1;
    }));
  for (int round = 0; round < 2; round++) {
    const uint64_t before = shared->calls;
    ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return shared->calls > before + 1000; })) << volume_.logs();
  }
  for (size_t brick = 0; brick < 2; brick++) volume_.take_down(brick);
  for (const auto& child : children) child->signal(SIGKILL);  // all first, for they wait for each other's pages
  for (size_t i = 0; i < children.size(); i++) EXPECT_EQ(children[i]->wait(kDeadlineMs), 256) << "call " << i;
  if (HasFailure())
    for (size_t brick = 0; brick < 2; brick++) volume_.start_brick(brick);  // or the test could not end
}

// Names, attributes, opens and locks: the brick has made the change, or it never will, and nothing of it is left
// behind.
TEST_F(SignalFault, Deadly_WithAChangeUnderWayWhenTheBrickGoes_TheProcessGoesAndNothingStays) {
  const std::string directory = mount_ + "/d", locked = mount_ + "/locked";
  ASSERT_EQ(::mkdir(directory.c_str(), 0755), 0);
  std::ofstream(locked) << "something";
  const auto name = [&directory](const char* of, int i) { return directory + "/" + of + std::to_string(i % 100); };
  const std::function<bool(int)> calls[] = {
      [&](int i) {
        const int fd = ::open(name("file", i).c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0644);
        return ::close(fd) == 0 && ::unlink(name("file", i).c_str()) == 0;
      },
      [&](int i) {
        return ::mkdir(name("dir", i).c_str(), 0755) == 0 &&
               ::rename(name("dir", i).c_str(), name("to", i).c_str()) == 0 && ::rmdir(name("to", i).c_str()) == 0;
      },
      [&](int i) {
        return ::symlink("a", name("link", i).c_str()) == 0 &&
               ::rename(name("link", i).c_str(), name("other", i).c_str()) == 0 &&
               ::unlink(name("other", i).c_str()) == 0;
      },
      [&](int i) { return ::chmod(locked.c_str(), 0600 + i % 8) == 0; },
      [&](int) {
        static const int fd = ::open(locked.c_str(), O_RDWR | O_CLOEXEC);
        struct flock lock {};
        for (const short type : {F_WRLCK, F_UNLCK}) {
          lock.l_type = type;
          if (::fcntl(fd, F_SETLK, &lock) != 0) return false;
        }
        return true;
      }};
  std::vector<std::unique_ptr<Child>> children;
  for (const auto& call : calls)
    children.push_back(std::make_unique<Child>([&call] {
      for (int i = 0; call(i); i++) shared->calls++;
      return 1;
    }));
  const uint64_t before = shared->calls;
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return shared->calls > before + 500; })) << volume_.logs();
  for (size_t brick = 0; brick < 2; brick++) volume_.take_down(brick);
  for (const auto& child : children)
    child->signal(SIGKILL);  // one may hold the directory's lock that another waits for
  for (size_t i = 0; i < children.size(); i++) EXPECT_EQ(children[i]->wait(kDeadlineMs), 256) << "call " << i;
  for (size_t brick = 0; brick < 2; brick++) volume_.start_brick(brick);
  const int fd = ::open(locked.c_str(), O_RDWR | O_CLOEXEC);
  struct flock lock {};
  lock.l_type = F_WRLCK;
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return ::fcntl(fd, F_SETLK, &lock) == 0; }));
  ::close(fd);
  std::error_code error;
  std::filesystem::remove_all(directory, error);
  EXPECT_FALSE(error) << error.message();
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return volume_.brick_status(0)["open_files"] == 0 && volume_.brick_status(1)["open_files"] == 0;
  }));
  EXPECT_EQ(volume_.check_bricks(true), 0);
}

// The brick makes the name and waits with its answer for a second mount, which is frozen. The caller's kernel has
// cached that the name is missing.
TEST_F(SignalFault, Deadly_AfterTheBrickHasMadeTheName_TheNameIsNotMissing) {
  const std::string made = mount_ + "/made";
  ASSERT_FALSE(std::filesystem::exists(volume_.mount() / "made"));
  ASSERT_EQ(::kill(volume_.client(1).pid(), SIGSTOP), 0);
  Child child([&] { return ::access(made.c_str(), F_OK) != 0 && ::symlink("a", made.c_str()) == 0 ? 0 : 1; });
  // A brick that is killed before it has set the id takes the name away again.
  const auto has_id = [&](size_t brick) {
    return ::lgetxattr((volume_.brick_path(brick) / "made").c_str(), "trusted.voldfs.id", nullptr, 0) > 0;
  };
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return has_id(0) || has_id(1); }));
  for (size_t brick = 0; brick < 2; brick++) volume_.take_down(brick);
  ASSERT_EQ(::kill(volume_.client(1).pid(), SIGCONT), 0);
  child.signal(SIGKILL);
  EXPECT_NE(child.wait(kDeadlineMs), -1);
  for (size_t brick = 0; brick < 2; brick++) volume_.start_brick(brick);
  EXPECT_EQ(::unlink(made.c_str()) == 0 ? 0 : errno, 0);
}

}  // namespace
}  // namespace voldfs::test
