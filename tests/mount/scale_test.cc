#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/cpus.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"

// A directory of very many files. By hand with another number of them: VOLDFS_ENTRIES.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr int kThreads = 4;
constexpr int kKnown = 100'000;

int create_at(const unique_fd& dir, const std::string& name) {
  const unique_fd fd(::openat(dir.get(), name.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0644));
  return fd ? 0 : errno;
}

int stat_at(const unique_fd& dir, const std::string& name) {
  struct stat stat {};
  return fails(::fstatat(dir.get(), name.c_str(), &stat, 0));
}

class ScaleSlow : public testing::Test {
 protected:
  // Sparse, for the inodes' sake.
  MountedVolume volume_{MountedVolume::Options{2, {}, {12 << 10, 12 << 10}}};

  unique_fd make_directory(const fs::path& path) {
    EXPECT_EQ(fails(::mkdir(path.c_str(), 0755)), 0);
    return unique_fd(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  }
  uint64_t round_trips() const {
    const auto status = volume_.mount_status(0);
    uint64_t sum = 0;
    for (const auto& brick : status["bricks"]) sum += brick["round_trips"].get<uint64_t>();
    return sum;
  }
  // The first mount makes so many files, and knows them then.
  void make_known(const unique_fd& dir) {
    for_all("create_first", 0, kKnown, [&](const std::string& name) { return create_at(dir, name); });
    for_all("stat_first", 0, kKnown, [&](const std::string& name) { return stat_at(dir, name); });
    const uint64_t client_kib = resident_kib(volume_.client(0).pid());
    std::printf("client with %d known files: %.1f MiB\n", kKnown, double(client_kib) / 1024);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
    EXPECT_LT(client_kib, 64u << 10);
#endif
  }
  // Each of the names [begin, end) by `each`, several at once; says how long it took.
  template <class Each>
  void for_all(const char* what, int begin, int end, const Each& each) {
    const auto start = std::chrono::steady_clock::now();
    std::vector<std::thread> threads;
    for (int t = 0; t < kThreads; ++t)
      threads.emplace_back([&, t] {
        for (int i = begin + t; i < end && !HasFailure(); i += kThreads)
          EXPECT_EQ(each("file" + std::to_string(i)), 0) << what << " " << i;
      });
    for (auto& thread : threads) thread.join();
    tell(what, end - begin, start);
  }
  void tell(const char* what, int count, std::chrono::steady_clock::time_point start) {
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - start;
    std::printf("%s: %d in %.1f s, %.0f/s\n", what, count, took.count(), count / took.count());
    RecordProperty(what, std::to_string(took.count()));
  }
  // Every name once, and no other.
  void list(const fs::path& dir, int count) {
    const auto start = std::chrono::steady_clock::now();
    std::unique_ptr<DIR, int (*)(DIR*)> stream(::opendir(dir.c_str()), ::closedir);
    std::vector<bool> seen(static_cast<size_t>(count));
    int found = 0;
    while (const dirent* const entry = ::readdir(stream.get())) {
      const std::string name = entry->d_name;
      if (name == "." || name == "..") continue;
      const size_t i = std::strtoul(name.substr(4).c_str(), nullptr, 10);
      ASSERT_LT(i, seen.size()) << name;
      ASSERT_FALSE(seen[i]) << name;
      seen[i] = true;
      ++found;
    }
    EXPECT_EQ(found, count);
    tell("list", count, start);
  }
};

TEST_F(ScaleSlow, Directory_OfAMillionEntries) {
  const char* const text = std::getenv("VOLDFS_ENTRIES");
  const int count = text ? std::atoi(text) : 1'000'000;
  const fs::path dir = volume_.mount() / "d";
  const unique_fd at = make_directory(dir);
  make_known(at);
  const uint64_t trips_before = round_trips();
  for_all("create", kKnown, count, [&](const std::string& name) { return create_at(at, name); });
  // A lookup and the create, however many files there are; and now and then the closes.
  EXPECT_LE(round_trips() - trips_before, 5 * static_cast<uint64_t>(std::max(count - kKnown, 0)) / 2);
  list(dir, count);
  for_all("stat", 0, count, [&](const std::string& name) { return stat_at(at, name); });
  std::printf("client with %d: %.1f MiB; bricks %.1f and %.1f MiB\n", count,
              double(resident_kib(volume_.client(0).pid())) / 1024, double(resident_kib(volume_.brick(0).pid())) / 1024,
              double(resident_kib(volume_.brick(1).pid())) / 1024);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
  for (size_t brick = 0; brick < 2; ++brick) EXPECT_LT(resident_kib(volume_.brick(brick).pid()), 64u << 10);
#endif
  for_all("unlink", 0, count, [&](const std::string& name) { return fails(::unlinkat(at.get(), name.c_str(), 0)); });
  EXPECT_EQ(fails(::rmdir(dir.c_str())), 0);
  volume_.unmount(0);
  EXPECT_EQ(volume_.check_bricks(), 0) << volume_.logs();
}

// All that it reads and writes goes by way of it.
TEST_F(ScaleSlow, ClientOverTcp_KnowsAHundredThousandFiles) {
  make_known(make_directory(volume_.mount("transport=tcp") / "d"));
}

#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
// Over io_uring each CPU has workers of its own.
TEST_F(ScaleSlow, FilesComeAndGo_OnOneCpuAfterTheOther_TakeTheSameMemoryAgain) {
  constexpr int kFiles = 60'000;
  constexpr uint64_t kBytesOfAFile = 470;  // as measured
  const unique_fd dir = make_directory(volume_.mount() / "d");
  const auto nodes = [&] { return volume_.mount_status(0)["nodes"].get<uint64_t>(); };
  const uint64_t nodes_before = nodes();
  const uint64_t kib_before = resident_kib(volume_.client(0).pid());
  for (const int cpu : {0, ::get_nprocs() - 1}) {
    std::jthread([&] {
      static_cast<void>(keep_to_cpu(cpu));  // refused in a cpuset, where there are no rings
      for_all("create", 0, kFiles, [&](const std::string& name) { return create_at(dir, name); });
    });
    for_all("unlink", 0, kFiles,
            [&](const std::string& name) { return fails(::unlinkat(dir.get(), name.c_str(), 0)); });
    ASSERT_TRUE(wait_until(60'000, [&] { return nodes() == nodes_before; }));
  }
  EXPECT_LT(resident_kib(volume_.client(0).pid()), kib_before + kFiles * kBytesOfAFile * 3 / 2 / 1024);
}
#endif

}  // namespace
}  // namespace voldfs::test
