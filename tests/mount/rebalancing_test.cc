#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <numeric>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/endless_rebalance.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/seed.h"
#include "tests/mount/content_stress.h"
#include "tests/mount/shrunk.h"

// Applications work through two mounts until their files have moved VOLDFS_ROUNDS times. No voldmgmt runs.
namespace voldfs::test {
namespace {

class Rebalancing : public testing::Test {
 protected:
  using Step = std::function<void(size_t worker, uint64_t number)>;

  void TearDown() override {
    if (HasFailure()) ADD_FAILURE() << volume_.logs();
  }

  // Each worker is a thread that repeats `step`. Returns how many steps each has made.
  std::vector<uint64_t> work(size_t workers, const Step& step) {
    constexpr int kRoundMs = 30'000;
    std::vector<uint64_t> counts(workers);
    std::atomic<bool> is_over = false;
    std::vector<std::jthread> threads;
    threads.reserve(workers);
    for (size_t worker = 0; worker < workers; ++worker) {
      threads.emplace_back([&, worker] {
        do step(worker, counts[worker]++);
        while (!is_over && !HasFailure());
      });
    }
    const EndlessRebalance& rebalance = volume_.rebalance();
    for (uint64_t left = environment("VOLDFS_ROUNDS", 4); left > 0 && !HasFailure(); --left) {
      const uint64_t moves = rebalance.moves();
      EXPECT_TRUE(wait_until(kRoundMs, [&] { return rebalance.moves() > moves; }))
          << "nothing moves\n"
          << volume_.brick_status(0)["mover"] << "\n"
          << volume_.brick_status(1)["mover"];
    }
    is_over = true;
    threads.clear();
    return counts;
  }

  std::filesystem::path path(size_t worker, const std::string& name) const { return mounts_[worker % 2] / name; }

  std::vector<unique_fd> open_for_each(size_t workers, int flags) const {
    std::vector<unique_fd> files;
    files.reserve(workers);
    for (size_t worker = 0; worker < workers; ++worker)
      files.emplace_back(::open(path(worker, "file").c_str(), O_CREAT | O_CLOEXEC | flags, 0644));
    return files;
  }

  // Of one mount or two. A file that only one mount uses is cached differently.
  void change_content(size_t mounts) {
    const uint64_t seed = begin_with_seed();
    ContentStress::Options options;
    for (size_t mount = 0; mount < mounts; ++mount) options.paths.push_back(path(mount, "file"));
    options.seed = seed;
    options.time = std::chrono::milliseconds(100);
    ContentStress stress(options);
    work(1, [&](size_t, uint64_t) { ASSERT_EQ(stress.run(), ""); });
  }

  void append(size_t workers) {
    std::vector<unique_fd> files = open_for_each(workers, O_WRONLY | O_APPEND);
    const std::vector<uint64_t> written = work(workers, [&](size_t worker, uint64_t number) {
      const std::string line = fmt::format("{} {}\n", worker, number);
      ASSERT_EQ(::write(files[worker].get(), line.data(), line.size()), std::ssize(line)) << errno;
    });
    for (unique_fd& file : files) EXPECT_EQ(fails(::close(file.release())), 0);
    std::vector<uint64_t> found(workers);
    std::ifstream lines(path(1, "file"));
    for (uint64_t worker = 0, number = 0; lines >> worker >> number;) ASSERT_EQ(number, found.at(worker)++);
    EXPECT_TRUE(lines.eof());
    EXPECT_EQ(found, written);
  }

  // Four workers add to a number in the file. `set_lock` returns what its system call does.
  void count_under_lock(const std::function<int(int fd, bool is_locked)>& set_lock) {
    const std::vector<unique_fd> files = open_for_each(4, O_RDWR);
    const auto number_in = [](int fd) {
      uint64_t number = 0;
      EXPECT_GE(::pread(fd, &number, sizeof number, 0), 0) << errno;
      return number;
    };
    std::atomic<int> holders = 0;
    const std::vector<uint64_t> added = work(files.size(), [&](size_t worker, uint64_t) {
      const int fd = files[worker].get();
      ASSERT_EQ(fails(set_lock(fd, true)), 0);
      EXPECT_EQ(++holders, 1);
      const uint64_t next = number_in(fd) + 1;
      EXPECT_EQ(::pwrite(fd, &next, sizeof next, 0), ssize_t{sizeof next}) << errno;
      --holders;
      ASSERT_EQ(fails(set_lock(fd, false)), 0);
    });
    EXPECT_EQ(number_in(files[0].get()), std::reduce(added.begin(), added.end()));
  }

 private:
  MountedVolume volume_{{.rebalances = true}};
  // A file that is open by passthrough would not move.
  const std::filesystem::path mounts_[2] = {volume_.mount("transport=tcp"), volume_.mount("passthrough=off")};
};

TEST_F(Rebalancing, Content_ChangedAtRandomByOneMount_IsWhatWasPutThere) { change_content(1); }

TEST_F(Rebalancing, Content_ChangedAtRandomByTwoMounts_IsWhatWasPutThere) { change_content(2); }

TEST_F(Rebalancing, Appends_OfOneWriter_AreAllThereInOrder) { append(1); }

TEST_F(Rebalancing, Appends_OfTwoMounts_AreAllThereInOrder) { append(4); }

TEST_F(Rebalancing, Flock_Contended_HasOneHolder) {
  count_under_lock([](int fd, bool is_locked) { return ::flock(fd, is_locked ? LOCK_EX : LOCK_UN); });
}

TEST_F(Rebalancing, RecordLock_Contended_HasOneHolder) {
  count_under_lock([](int fd, bool is_locked) {
    struct flock whole {};
    whole.l_type = is_locked ? F_WRLCK : F_UNLCK;
    return ::fcntl(fd, F_OFD_SETLKW, &whole);
  });
}

TEST_F(Rebalancing, Listings_BesideChanges_ShowEachUntouchedNameOnce) {
  std::multiset<std::string> kept;
  for (int i = 0; i < shrunk(150); ++i) ASSERT_EQ(write_file(path(0, *kept.insert(fmt::format("kept{}", i))), 1), 0);
  work(2, [&](size_t worker, uint64_t number) {
    const std::filesystem::path passing = path(worker, fmt::format("passing{}.{}", worker, number));
    ASSERT_EQ(write_file(passing, 1), 0);
    std::multiset<std::string> listed;
    ASSERT_NO_THROW(for (const auto& entry
                         : std::filesystem::directory_iterator(passing.parent_path()))
                        listed.insert(entry.path().filename()));
    ASSERT_EQ(listed.count(passing.filename()), 1U);
    std::erase_if(listed, [](const std::string& name) { return name.starts_with("passing"); });
    ASSERT_EQ(listed, kept);
    ASSERT_EQ(fails(::unlink(passing.c_str())), 0);
  });
}

}  // namespace
}  // namespace voldfs::test
