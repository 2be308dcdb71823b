#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/mman.h>

#include <atomic>
#include <chrono>
#include <future>
#include <memory>
#include <random>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "tests/cluster/moving_volume.h"
#include "tests/lib/seed.h"

// A file moves while two mounts have it open.
namespace voldfs::test {
namespace {

class MovingOpenFile : public testing::Test, public MovingVolume {
 protected:
  MovingOpenFile() : MovingVolume(2) {}

  void move_file() {
    const uint16_t source = bricks_with("file").at(0);
    start_reshuffle(cluster, {source == 1 ? 0U : 1U, source == 2 ? 0U : 1U});
    ASSERT_EQ(SteppedMovers(cluster).finish(), "");
    ASSERT_THAT(bricks_with("file"), testing::ElementsAre(3 - source));
  }
  static std::string read_all(dht::Volume& volume, const dht::OpenFilePtr& file) {
    std::string content;
    std::string block(128U << 10, '\0');
    for (;;) {
      const auto size = volume.read(file, content.size(), std::as_writable_bytes(std::span(block)), kRoot);
      if (!size) return "error " + std::to_string(code(size));
      if (*size == 0) return content;
      content.append(block, 0, *size);
    }
  }
  static std::future<int> lock(dht::Volume& volume, const dht::OpenFilePtr& file, wire::LockKind kind,
                               wire::LockType type, bool wait) {
    const auto answer = std::make_shared<std::promise<int>>();
    volume.lock(file, {kind, type, 1, 0, INT64_MAX, 1}, wait, kRoot, volume.next_ticket(),
                [answer](int error) { answer->set_value(error); });
    return answer->get_future();
  }

  const dht::OpenFilePtr first_ = volume().open(make_file(mount->root, "file", "before"), O_RDWR, kRoot).value();
  TreeMount other_{cluster};
  const dht::OpenFilePtr second_ =
      other_.volume->open(other_.volume->lookup(other_.root, "file", kRoot).value().node, O_RDWR, kRoot).value();
};

TEST_F(MovingOpenFile, BothMountsGoOn_AlsoAfterItsNameHasGone) {
  ASSERT_NO_FATAL_FAILURE(move_file());
  write(first_, 6, ", after");
  EXPECT_EQ(read_all(*other_.volume, second_), "before, after");
  ASSERT_NO_FATAL_FAILURE(move_file());
  EXPECT_EQ(code(volume().fsync(first_, false, kRoot)), 0);
  EXPECT_EQ(code(volume().flush(first_)), 0);
  ASSERT_EQ(code(volume().unlink(mount->root, "file", kRoot)), 0);
  write(first_, 0, "B");
  EXPECT_EQ(read_all(*other_.volume, second_), "Before, after");
}

// As by a descriptor that was handed out and closed, perhaps before the brick's restart.
TEST_F(MovingOpenFile, AlsoMappedOnItsHost_MovesOnlyAfterMunmap) {
  const uint16_t source = bricks_with("file").at(0);
  const auto path = cluster.brick_path(source) / "file";
  void* const page =
      ::mmap(nullptr, 1, PROT_WRITE, MAP_SHARED, unique_fd(::open(path.c_str(), O_RDWR | O_CLOEXEC)).get(), 0);
  ASSERT_NE(page, MAP_FAILED);
  start_reshuffle(cluster, {source == 1 ? 0U : 1U, source == 2 ? 0U : 1U});
  {
    SteppedMovers movers(cluster);
    for (int passes = 0; passes < 8; ++passes) movers.pass();
  }
  EXPECT_THAT(bricks_with("file"), testing::ElementsAre(source));
  *static_cast<char*>(page) = 'B';
  write(first_, 6, ", after");
  ASSERT_EQ(::munmap(page, 1), 0);
  ASSERT_NO_FATAL_FAILURE(move_file());
  EXPECT_EQ(read_all(*other_.volume, second_), "Before, after");
}

TEST_F(MovingOpenFile, LocksStay_AndWaitsGoOn) {
  for (const wire::LockKind kind : {wire::LockKind::kPosix, wire::LockKind::kFlock}) {
    ASSERT_EQ(lock(volume(), first_, kind, wire::LockType::kWrite, false).get(), 0);
    auto waiting = lock(*other_.volume, second_, kind, wire::LockType::kWrite, true);
    ASSERT_NO_FATAL_FAILURE(move_file());
    TreeMount third(cluster);
    const auto file = third.volume->open(third.volume->lookup(third.root, "file", kRoot).value().node, O_RDWR, kRoot);
    EXPECT_EQ(lock(*third.volume, file.value(), kind, wire::LockType::kRead, false).get(), EAGAIN);
    EXPECT_EQ(waiting.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
    ASSERT_EQ(lock(volume(), first_, kind, wire::LockType::kUnlock, false).get(), 0);
    EXPECT_EQ(waiting.get(), 0);
    EXPECT_EQ(lock(volume(), first_, kind, wire::LockType::kRead, false).get(), EAGAIN);
    ASSERT_EQ(lock(*other_.volume, second_, kind, wire::LockType::kUnlock, false).get(), 0);
    third.volume->release(*file, kRoot);
  }
}

TEST_F(MovingOpenFile, LockReachesTheOldBrickLate_IsGoneWhenTheFileReturns) {
  const auto has_moved = std::make_shared<std::atomic<bool>>(false);
  volume().components().rpc.before_request = [this, has_moved](uint16_t, const wire::Request& request) {
    if (request.header().op == static_cast<uint16_t>(wire::Op::kLock) && !has_moved->exchange(true)) move_file();
    return Result<void>();
  };
  ASSERT_EQ(lock(volume(), first_, wire::LockKind::kPosix, wire::LockType::kWrite, false).get(), 0);
  ASSERT_EQ(lock(volume(), first_, wire::LockKind::kPosix, wire::LockType::kUnlock, false).get(), 0);
  ASSERT_NO_FATAL_FAILURE(move_file());
  EXPECT_EQ(lock(*other_.volume, second_, wire::LockKind::kPosix, wire::LockType::kWrite, false).get(), 0);
}

TEST_F(MovingOpenFile, GrantOfTheOldBrick_EndsNoWait) {
  const uint16_t old_brick = first_->brick();
  ASSERT_NO_FATAL_FAILURE(move_file());
  ASSERT_EQ(lock(*other_.volume, second_, wire::LockKind::kPosix, wire::LockType::kWrite, false).get(), 0);
  wire::LockBody grant{};
  grant.ticket = volume().next_ticket() + 1;
  auto waiting = lock(volume(), first_, wire::LockKind::kPosix, wire::LockType::kWrite, true);
  volume().components().locks.notified(old_brick, grant);
  EXPECT_EQ(waiting.wait_for(std::chrono::seconds(0)), std::future_status::timeout);
  ASSERT_EQ(lock(*other_.volume, second_, wire::LockKind::kPosix, wire::LockType::kUnlock, false).get(), 0);
  EXPECT_EQ(waiting.get(), 0);
}

TEST_F(MovingOpenFile, Appends_AreAllThereOnce) {
  std::atomic<bool> is_over = false;
  const auto append = [&](dht::Volume& volume, const dht::OpenFilePtr& file, char mark) {
    size_t count = 0;
    for (; !is_over; ++count)
      EXPECT_EQ(code(volume.write(file, 0, std::as_bytes(std::span(&mark, 1)), wire::kIoAppend, kRoot)), 0);
    return count;
  };
  auto ones = std::async(std::launch::async, [&] { return append(volume(), first_, '1'); });
  auto twos = std::async(std::launch::async, [&] { return append(*other_.volume, second_, '2'); });
  for (int moves = 0; moves < 4 && !HasFailure(); ++moves) move_file();
  is_over = true;
  const size_t counts[] = {ones.get(), twos.get()};
  const std::string content = read_all(volume(), first_);
  EXPECT_EQ(content.size(), 6 + counts[0] + counts[1]);
  EXPECT_EQ(static_cast<size_t>(std::ranges::count(content, '1')), counts[0]);
}

TEST_F(MovingOpenFile, WritesAndTruncationsAtRandom_AreAllInTheCopy) {
  constexpr size_t kSizeMax = 12U << 20;
  std::mt19937_64 random(begin_with_seed());
  std::string expected = "before";
  std::atomic<bool> is_over = false;
  std::jthread writer([&] {
    while (!is_over) {
      const size_t offset = random() % kSizeMax;
      if (random() % 200 == 0) {
        wire::Attr attr{};
        attr.size = offset;
        EXPECT_EQ(code(volume().setattr(first_->node(), first_, attr, wire::kSetSize, kRoot)), 0);
        expected.resize(offset);
        continue;
      }
      const std::string data(1 + random() % 100'000, static_cast<char>('a' + random() % 26));
      write(first_, offset, data);
      expected.resize(std::max(expected.size(), offset + data.size()));
      expected.replace(offset, data.size(), data);
    }
  });
  for (int moves = 0; moves < 3 && !HasFailure(); ++moves) move_file();
  is_over = true;
  writer.join();
  EXPECT_TRUE(read_all(*other_.volume, second_) == expected);
}

}  // namespace
}  // namespace voldfs::test
