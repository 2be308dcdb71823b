#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/seed.h"
#include "tests/mount/two_mounts.h"

// One mount counts something up, and several threads of another one look all the time: none of them sees a number that
// is lower than one whose system call had returned before. By hand for longer: VOLDFS_STRESS_MS=10000.
namespace voldfs::test {
namespace {

// A directory with a file in it, as one mount has them.
struct Place {
  std::string dir, file = dir + "/file";
  unique_fd open{::open(file.c_str(), O_RDWR)};
};

struct stat stat_of(const std::string& path) {
  struct stat is {};
  EXPECT_EQ(fails(::stat(path.c_str(), &is)), 0) << path;
  return is;
}

int64_t number_in(int fd, off_t at = 0) {
  int64_t number = 0;
  EXPECT_GE(::pread(fd, &number, sizeof number, at), 0);
  return number;
}

int write_number(int fd, int64_t number) { return static_cast<int>(::pwrite(fd, &number, sizeof number, 0)); }

int64_t highest_name(const Place& place) {
  int64_t highest = 0;
  for (const auto& entry : std::filesystem::directory_iterator(place.dir))
    highest = std::max<int64_t>(highest, std::atoll(entry.path().filename().c_str()));
  return highest;
}

struct Counter {
  const char* name;
  int (*set)(const Place& place, int64_t number);     // as a system call returns
  int64_t (*get)(const Place& place, int64_t least);  // `least`: what it must be
};
const Counter kCounters[] = {
    {"Content", [](auto& at, auto n) { return write_number(at.open.get(), n); },
     [](auto& at, auto) { return number_in(at.open.get()); }},
    {"ContentByName",
     [](auto& at, auto n) { return write_number(unique_fd(::open(at.file.c_str(), O_WRONLY)).get(), n); },
     [](auto& at, auto) { return number_in(unique_fd(::open(at.file.c_str(), O_RDONLY)).get()); }},
    {"End", [](auto& at, auto n) { return ::ftruncate(at.open.get(), n); },
     [](auto& at, auto) -> int64_t { return ::lseek(at.open.get(), 0, SEEK_END); }},
    {"Size", [](auto& at, auto n) { return ::ftruncate(at.open.get(), n); },
     [](auto& at, auto) -> int64_t { return stat_of(at.file).st_size; }},
    {"Owner", [](auto& at, auto n) { return ::chown(at.file.c_str(), static_cast<uid_t>(n), 0); },
     [](auto& at, auto) -> int64_t { return stat_of(at.file).st_uid; }},
    {"DirectorysOwner", [](auto& at, auto n) { return ::chown(at.dir.c_str(), static_cast<uid_t>(n), 0); },
     [](auto& at, auto) -> int64_t { return stat_of(at.dir).st_uid; }},
    {"Xattr", [](auto& at, auto n) { return ::setxattr(at.file.c_str(), "user.n", &n, sizeof n, 0); },
     [](auto& at, auto) {
       int64_t number = 0;
       static_cast<void>(::getxattr(at.file.c_str(), "user.n", &number, sizeof number));
       return number;
     }},
    {"Links", [](auto& at, auto n) { return ::link(at.file.c_str(), (at.dir + "/" + std::to_string(n)).c_str()); },
     [](auto& at, auto) { return static_cast<int64_t>(stat_of(at.file).st_nlink) - 1; }},
    {"Subdirectories", [](auto& at, auto n) { return ::mkdir((at.dir + "/" + std::to_string(n)).c_str(), 0755); },
     [](auto& at, auto) { return static_cast<int64_t>(stat_of(at.dir).st_nlink) - 2; }},
    {"Listing", [](auto& at, auto n) { return ::symlink("x", (at.dir + "/" + std::to_string(n)).c_str()); },
     [](auto& at, auto) { return highest_name(at); }},
    {"MissingName", [](auto& at, auto n) { return ::mkdir((at.dir + "/" + std::to_string(n)).c_str(), 0755); },
     [](auto& at, auto least) {
       const auto is_there = [&at](int64_t n) {
         return ::access((at.dir + "/" + std::to_string(n)).c_str(), F_OK) == 0;
       };
       return is_there(least + 1) || is_there(least) ? least : 0;
     }},
};

class NeverOlder : public testing::TestWithParam<std::tuple<Pair, Counter>> {};

TEST_P(NeverOlder, ChangedThroughAnotherMount_SeveralThreadsLook) {
  constexpr int kLookers = 3;
  const auto& [pair, counter] = GetParam();
  const auto time = std::chrono::milliseconds(environment("VOLDFS_STRESS_MS", 400));
  MountedVolume volume(3);
  const std::string changing = volume.mount(pair.a) / "dir", looking = volume.mount(pair.b) / "dir";
  ASSERT_EQ(::mkdir(changing.c_str(), 0755), 0);
  ASSERT_EQ(write_file(changing + "/file", 0), 0);
  const Place changed{changing}, seen{looking};
  std::atomic<int64_t> done = 0, looks = 0;
  std::vector<std::jthread> lookers;
  for (int i = 0; i < kLookers; ++i)
    lookers.emplace_back([&, get = counter.get](std::stop_token stop) {
      for (; !stop.stop_requested(); ++looks) {
        const int64_t least = done;
        ASSERT_GE(get(seen, least), least);
      }
    });
  const auto end = std::chrono::steady_clock::now() + time;
  for (int64_t number = 1; !HasFailure() && (looks < kLookers || std::chrono::steady_clock::now() < end);
       done = number++)
    ASSERT_EQ(fails(counter.set(changed, number)), 0);
}

INSTANTIATE_TEST_SUITE_P(All, NeverOlder, testing::Combine(testing::ValuesIn(kPairs), testing::ValuesIn(kCounters)),
                         [](const auto& info) {
                           return std::string(std::get<1>(info.param).name) + std::get<0>(info.param).name;
                         });

}  // namespace
}  // namespace voldfs::test
