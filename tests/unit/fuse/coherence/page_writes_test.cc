#include "fuse/coherence/page_writes.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <latch>
#include <random>
#include <span>
#include <string>
#include <thread>

#include "brick/base/result.h"
#include "brick/client/brick_client.h"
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

template <class T>
int error_in(const Result<T>& result) {
  return result ? 0 : result.error().code;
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
      if (step % 2 == 0) writes.note_filled(offset, size);
      else ASSERT_EQ(writes.fetch(offset, size, {}, [&] { return size; }).value(), size);
      is_overwritten.replace(offset, size, size, 'n');
    } else if (kind == 1) {
      const size_t fitting = 1 + random() % size;
      ASSERT_EQ(writes.overwrite(offset, bytes_in(data), {}, writer_of(file, fitting)).value().size, fitting);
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
  EXPECT_EQ(error_in(writes.overwrite(1, bytes_in("oo"), {}, no_room)), ENOSPC);
  EXPECT_EQ(error_in(writes.write_back(0, bytes_in("pppp"), no_room)), ENOSPC);
  ASSERT_TRUE(writes.write_back(0, bytes_in("pppp"), writer_of(file)));
  EXPECT_EQ(file, "pppp");
}

// Runs `call` in a thread, with a Send that waits until this is destroyed.
class StalledCall {
 public:
  StalledCall(std::string& file, const std::function<Result<wire::WriteReply>(const PageWrites::Send&)>& call)
      : thread_([this, &file, call] {
          EXPECT_TRUE(call([&](uint64_t offset, PageWrites::Bytes data) {
            has_begun_.count_down();
            may_end_.wait();
            return writer_of(file)(offset, data);
          }));
        }) {
    has_begun_.wait();
  }
  ~StalledCall() { may_end_.count_down(); }
  StalledCall(const StalledCall&) = delete;
  StalledCall& operator=(const StalledCall&) = delete;

 private:
  std::latch has_begun_{1}, may_end_{1};
  std::jthread thread_;
};

TEST(PageWrites, PageUnderWay_CallsInItsRangeAloneWait_UntilTheyGiveUp) {
  PageWrites writes;
  std::string file = "........";
  const std::atomic<bool> has_signal = true;
  client::Caller interrupted;
  interrupted.interrupted = &has_signal;
  std::future<Result<wire::WriteReply>> patient;
  {
    const StalledCall page(file, [&](const auto& send) { return writes.write_back(0, bytes_in("pppp"), send); });
    patient = std::async(std::launch::async, [&] { return writes.overwrite(3, bytes_in("i"), {}, writer_of(file)); });
    EXPECT_TRUE(writes.overwrite(4, bytes_in("b"), interrupted, writer_of(file)));
    EXPECT_EQ(error_in(writes.overwrite(2, bytes_in("x"), interrupted, writer_of(file))), EINTR);
    EXPECT_EQ(error_in(writes.await(0, 1, interrupted)), EINTR);
  }
  EXPECT_TRUE(patient.get());
  EXPECT_EQ(file, "pppib...");
}

TEST(PageWrites, OverwriteUnderWay_FetchWaits_AndLaterStoresStay) {
  PageWrites writes;
  std::string file = "....";
  const auto read = [&] { return file.find('o'); };
  client::Caller ahead;
  ahead.only_if_up = true;
  std::future<Result<size_t>> fetched;
  {
    const StalledCall write(file, [&](const auto& send) { return writes.overwrite(1, bytes_in("o"), {}, send); });
    fetched = std::async(std::launch::async, [&] { return writes.fetch(0, 4, {}, read); });
    EXPECT_EQ(error_in(writes.fetch(0, 4, ahead, read)), EINTR);
  }
  EXPECT_EQ(fetched.get().value(), 1U);
  ASSERT_TRUE(writes.write_back(0, bytes_in("ssss"), writer_of(file)));
  EXPECT_EQ(file, "ssss");
}

TEST(PageWrites, MoreOverwritesThanTheBound_TheOldestAreForgotten) {
  constexpr size_t kCount = 2 * kOverwritesMax + 1;
  PageWrites writes;
  std::string file(2 * kCount, '.');
  for (size_t i = 0; i < kCount; ++i) ASSERT_TRUE(writes.overwrite(2 * i, bytes_in("o"), {}, writer_of(file)));
  ASSERT_TRUE(writes.write_back(0, bytes_in(std::string(file.size(), 'p')), writer_of(file)));
  EXPECT_EQ(file.find('o'), 2 * kOverwritesMax);
  EXPECT_EQ(std::ranges::count(file, 'o'), kOverwritesMax + 1);
}

}  // namespace
}  // namespace voldfs::fuse
