#include "fuse/coherence/page_writes.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <future>
#include <latch>
#include <random>
#include <span>
#include <string>
#include <thread>

#include "brick/base/result.h"
#include "brick/wire/ops.h"
#include "fuse/protocol/limits.h"
#include "tests/lib/seed.h"

namespace voldfs::fuse {
namespace {

PageWrites::Bytes bytes_in(const std::string& text) { return std::as_bytes(std::span(text)); }

// Writes at most `limit` bytes of each call into `file`.
PageWrites::Send writer_of(std::string& file, size_t limit = SIZE_MAX) {
  return [&file, limit](uint64_t offset, PageWrites::Bytes data) -> Result<wire::WriteReply> {
    data = data.first(std::min(limit, data.size()));
    std::ranges::copy(data, std::as_writable_bytes(std::span(file)).subspan(offset).begin());
    wire::WriteReply written{};
    written.offset = offset, written.size = static_cast<uint32_t>(data.size());
    return written;
  };
}

Result<wire::WriteReply> no_room(uint64_t /*offset*/, PageWrites::Bytes /*data*/) { return fail(ENOSPC); }

TEST(PageWrites, RandomCalls_PagesLeaveOutWhatWasOverwrittenSinceTheirFetch) {
  constexpr size_t kSize = 64;
  std::mt19937_64 random(test::begin_with_seed());
  PageWrites writes;
  std::string file(kSize, '.'), expected = file, is_overwritten(kSize, 'n');
  for (int step = 0; step < 3'000; ++step) {
    const size_t offset = random() % kSize, size = 1 + random() % (kSize - offset);
    const std::string data(size, static_cast<char>('a' + step % 26));
    if (const auto kind = random() % 3; kind == 0) {
      writes.note_fetching(offset, size);
      is_overwritten.replace(offset, size, size, 'n');
    } else if (kind == 1) {
      const size_t fitting = 1 + random() % size;
      ASSERT_EQ(writes.overwrite(offset, bytes_in(data), writer_of(file, fitting)).value().size, fitting);
      expected.replace(offset, fitting, fitting, data.front());
      is_overwritten.replace(offset, fitting, fitting, 'y');
    } else {
      ASSERT_EQ(writes.write_back(offset, bytes_in(data), writer_of(file)).value().size, size);
      for (size_t i = offset; i < offset + size; ++i)
        if (is_overwritten[i] == 'n') expected[i] = data.front();
    }
    ASSERT_EQ(file, expected) << "step " << step;
  }
}

TEST(PageWrites, CallThatFails_ReportsIt_AndHidesNothing) {
  PageWrites writes;
  std::string file = "....";
  EXPECT_EQ(writes.overwrite(1, bytes_in("oo"), no_room).error().code, ENOSPC);
  EXPECT_EQ(writes.write_back(0, bytes_in("pppp"), no_room).error().code, ENOSPC);
  ASSERT_TRUE(writes.write_back(0, bytes_in("pppp"), writer_of(file)));
  EXPECT_EQ(file, "pppp");
}

TEST(PageWrites, Overwrite_WaitsForAPageUnderWay_InItsRangeAlone) {
  PageWrites writes;
  std::string file = "........";
  std::latch has_begun(1), may_end(1);
  const std::jthread page([&] {
    EXPECT_TRUE(writes.write_back(0, bytes_in("pppp"), [&](uint64_t offset, PageWrites::Bytes data) {
      has_begun.count_down();
      may_end.wait();
      return writer_of(file)(offset, data);
    }));
  });
  has_begun.wait();
  auto inside = std::async(std::launch::async, [&] { return writes.overwrite(3, bytes_in("i"), writer_of(file)); });
  EXPECT_TRUE(writes.overwrite(4, bytes_in("b"), writer_of(file)));
  // Without the wait, the overwrite has many chances to come first.
  for (int i = 0; i < 1'000; ++i) std::this_thread::yield();
  may_end.count_down();
  EXPECT_TRUE(inside.get());
  EXPECT_EQ(file, "pppib...");
}

TEST(PageWrites, MoreOverwritesThanTheBound_TheOldestAreForgotten) {
  constexpr size_t kCount = 2 * kOverwritesMax + 1;
  PageWrites writes;
  std::string file(2 * kCount, '.');
  for (size_t i = 0; i < kCount; ++i) ASSERT_TRUE(writes.overwrite(2 * i, bytes_in("o"), writer_of(file)));
  ASSERT_TRUE(writes.write_back(0, bytes_in(std::string(file.size(), 'p')), writer_of(file)));
  EXPECT_EQ(file.find('o'), 2 * kOverwritesMax);
  EXPECT_EQ(std::ranges::count(file, 'o'), kOverwritesMax + 1);
}

}  // namespace
}  // namespace voldfs::fuse
