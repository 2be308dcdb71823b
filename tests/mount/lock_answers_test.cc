#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <memory>
#include <nlohmann/json.hpp>
#include <random>
#include <string>
#include <tuple>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/seed.h"
#include "tests/mount/shrunk.h"
#include "tests/mount/two_mounts.h"

// Record locks are refused, and reported by F_GETLK, only as on ext4.
namespace voldfs::test {
namespace {

struct flock byte_range(short type, off_t start, off_t length) {
  struct flock lock = whole(type);
  lock.l_start = start, lock.l_len = length;
  return lock;
}

int lock_errno(int fd, int command, struct flock lock) { return ::fcntl(fd, command, &lock) == 0 ? 0 : errno; }

unique_fd open_for_locks(const std::string& path) {
  return unique_fd(::open(path.c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600));
}

class LockAnswers : public testing::Test {
 protected:
  uint64_t lock_requests() const {
    uint64_t sum = 0;
    for (size_t brick = 0; brick < 2; ++brick)
      sum += volume_.brick_status(brick).value("/operations/lock/count"_json_pointer, uint64_t{0});
    return sum;
  }
  // Returns how many requests it takes to refuse a write lock right after a child has exited with this process's opens.
  uint64_t requests_of_refusal(int fd) {
    const uint64_t before = lock_requests();
    EXPECT_EQ(Child([] { return 0; }).wait(60'000), 0);
    EXPECT_EQ(lock_errno(fd, F_OFD_SETLK, whole(F_WRLCK)), EAGAIN);
    return lock_requests() - before;
  }

  MountedVolume volume_;
  const std::string mount_ = volume_.mount(kTcp);
};

TEST_F(LockAnswers, ProcessesThatLockInOneOrder_NeverGetEdeadlk) {
  const std::array mounts{mount_, volume_.mount(kTcp).string()};
  const uint64_t first_seed = begin_with_seed();
  std::vector<std::unique_ptr<Child>> lockers(8);
  for (size_t n = 0; n < lockers.size(); ++n) {
    lockers[n] = std::make_unique<Child>([&, n] {
      std::mt19937_64 random(first_seed + n);
      const unique_fd fd = open_for_locks(mounts[n % 2] + "/f");
      int error = 0;
      for (int round = 0; round < shrunk(300) && error == 0; ++round) {
        const uint64_t choice = random() % 4;
        if (choice < 2) error = lock_errno(fd.get(), F_SETLKW, byte_range(F_WRLCK, 0, 1));
        if (choice > 0 && error == 0) error = lock_errno(fd.get(), F_SETLKW, byte_range(F_WRLCK, 2, 1));
        if (error == 0) error = lock_errno(fd.get(), F_SETLK, whole(F_UNLCK));
      }
      return error;
    });
  }
  for (const auto& locker : lockers) EXPECT_EQ(locker->wait(120'000), 0);
}

// The kernel gives a new open the owner number of one that has just been closed.
TEST_F(LockAnswers, OpensThatLockInOneOrderAndAreClosed_NeverGetEdeadlk) {
  const std::array mounts{mount_, volume_.mount(kTcp).string()};
  const uint64_t first_seed = begin_with_seed();
  std::vector<std::unique_ptr<Child>> lockers(8);
  for (size_t n = 0; n < lockers.size(); ++n) {
    lockers[n] = std::make_unique<Child>([&, n] {
      std::mt19937_64 random(first_seed + n);
      int error = 0;
      for (int round = 0; round < shrunk(200) && error == 0; ++round) {
        const unique_fd fd = open_for_locks(mounts[n % 2] + (random() % 2 == 0 ? "/f" : "/g"));
        const uint64_t choice = random() % 3;
        if (choice < 2) error = lock_errno(fd.get(), F_OFD_SETLKW, byte_range(F_WRLCK, 0, 1));
        if (choice > 0 && error == 0) error = lock_errno(fd.get(), F_OFD_SETLKW, byte_range(F_WRLCK, 2, 1));
      }
      return error;
    });
  }
  for (const auto& locker : lockers) EXPECT_EQ(locker->wait(120'000), 0);
}

TEST_F(LockAnswers, LockOfAnOpenFileDescription_IsGoneAfterItsClose) {
  const unique_fd other = open_for_locks(mount_ + "/f");
  const auto lock_and_close = [&] {
    return lock_errno(open_for_locks(mount_ + "/f").get(), F_OFD_SETLKW, byte_range(F_WRLCK, 0, 10));
  };
  // A busy machine may keep the kernel's release away for longer than the mount waits for it.
  const int rounds = shrunk(300), allowed = 1 + rounds / 100;
  int refused = 0, reported = 0;
  for (int round = 0; round < rounds; ++round) {
    ASSERT_EQ(lock_and_close(), 0);
    refused += lock_errno(other.get(), round % 2 == 0 ? F_OFD_SETLK : F_SETLK, whole(F_WRLCK)) != 0 ? 1 : 0;
    ASSERT_EQ(lock_errno(other.get(), round % 2 == 0 ? F_OFD_SETLK : F_SETLK, whole(F_UNLCK)), 0);
    ASSERT_EQ(lock_and_close(), 0);
    struct flock probe = whole(F_WRLCK);
    ASSERT_EQ(::fcntl(other.get(), F_OFD_GETLK, &probe), 0);
    reported += probe.l_type != F_UNLCK ? 1 : 0;
  }
  EXPECT_LE(refused, allowed);
  EXPECT_LE(reported, allowed);
}

TEST_F(LockAnswers, LockOfAnOpenFileDescription_OutlivesOneOfTwoDescriptors) {
  const unique_fd holder = open_for_locks(mount_ + "/f"), other = open_for_locks(mount_ + "/f");
  ASSERT_EQ(lock_errno(holder.get(), F_OFD_SETLK, whole(F_WRLCK)), 0);
  ASSERT_EQ(::close(::dup(holder.get())), 0);
  EXPECT_EQ(lock_errno(other.get(), F_OFD_SETLK, whole(F_RDLCK)), EAGAIN);
  struct flock probe = whole(F_RDLCK);
  ASSERT_EQ(::fcntl(other.get(), F_OFD_GETLK, &probe), 0);
  EXPECT_EQ(probe.l_type, F_WRLCK);
}

TEST_F(LockAnswers, LockOfAProcess_AfterItsChildHasExited_IsRefusedWithOneRequest) {
  const unique_fd holder = open_for_locks(mount_ + "/f"), other = open_for_locks(mount_ + "/f");
  ASSERT_EQ(lock_errno(holder.get(), F_SETLK, whole(F_WRLCK)), 0);
  EXPECT_EQ(requests_of_refusal(other.get()), 1U);
}

// The mount cannot know that the child's close is not the last one. It asks again only shortly after a close, and a
// busy machine may miss that time.
TEST_F(LockAnswers, LockOfAnOpenFileDescription_ThatItsTakerHasClosed_IsAwaitedAfterAnyClose) {
  unique_fd taken = open_for_locks(mount_ + "/f");
  const unique_fd copy(::dup(taken.get())), other = open_for_locks(mount_ + "/f");
  ASSERT_EQ(lock_errno(taken.get(), F_OFD_SETLK, whole(F_WRLCK)), 0);
  taken.reset();
  ASSERT_TRUE(wait_until(60'000, [&] {  // This process's own close has been forgotten.
    const uint64_t before = lock_requests();
    return lock_errno(other.get(), F_OFD_SETLK, whole(F_WRLCK)) == EAGAIN && lock_requests() == before + 1;
  }));
  EXPECT_TRUE(wait_until(60'000, [&] { return requests_of_refusal(other.get()) > 1; }));
}

TEST_F(LockAnswers, Getlk_AmongRandomLocksOfSeveralOwners_NamesWhatExt4Names) {
  constexpr size_t kOwners = 3;
  std::array<std::vector<unique_fd>, 2> sides;
  for (size_t owner = 0; owner < kOwners; ++owner) {
    sides[0].push_back(open_for_locks(mount_ + "/f"));
    sides[1].push_back(open_for_locks(volume_.native() / "f"));
  }
  std::mt19937_64 random(begin_with_seed());
  for (int step = 0; step < shrunk(1'000); ++step) {
    const size_t owner = random() % kOwners;
    const short type = std::array<short, 3>{F_RDLCK, F_WRLCK, F_UNLCK}[random() % 3];
    const auto start = static_cast<off_t>(random() % 40);
    const struct flock lock = byte_range(type, start, static_cast<off_t>(1 + random() % 6));
    ASSERT_EQ(lock_errno(sides[0][owner].get(), F_OFD_SETLK, lock),
              lock_errno(sides[1][owner].get(), F_OFD_SETLK, lock));
    const size_t asker = random() % kOwners;
    const auto in_the_way = [&](size_t side) {
      struct flock probe = byte_range(F_WRLCK, start / 2, 0);
      EXPECT_EQ(::fcntl(sides[side][asker].get(), F_OFD_GETLK, &probe), 0);
      return probe.l_type == F_UNLCK ? std::tuple<short, off_t, off_t>(F_UNLCK, 0, 0)
                                     : std::tuple(probe.l_type, probe.l_start, probe.l_len);
    };
    ASSERT_EQ(in_the_way(0), in_the_way(1)) << "step " << step;
  }
}

}  // namespace
}  // namespace voldfs::test
