#include "fuse/ops/failed_calls.h"

#include <gtest/gtest.h>

#include <cerrno>

#include "fuse/protocol/fuse_protocol.h"

namespace voldfs::fuse {
namespace {

TEST(FailedCalls, Error_OfTheCallerOrOfReadAhead_IsNotCounted) {
  FailedCalls calls;
  for (const int error : {0, ENOENT, EACCES, EPERM, EDQUOT, EEXIST, EROFS, EINTR, EAGAIN, ESTALE, EFBIG})
    calls.note(protocol::kOpWrite, error, 1);
  calls.note(protocol::kOpFallocate, ENOSPC, 1);
  calls.note(protocol::kOpSetxattr, ENOSPC, 1);
  calls.note(protocol::kOpRead, EHOSTDOWN, 1);
  EXPECT_EQ(calls.total(), 0U);
  EXPECT_EQ(calls.current(1).count, 0U);
}

TEST(FailedCalls, Error_OfTheVolumeOrUnknown_IsCounted) {
  for (const int error : {EIO, ENOSPC, ENOTCONN, EHOSTDOWN, ETIMEDOUT, ENOMEM, ENOLCK, EMFILE, EBADMSG})
    EXPECT_FALSE(is_callers_error(protocol::kOpWrite, error)) << error;
  EXPECT_FALSE(is_callers_error(protocol::kOpFallocate, EIO));
}

TEST(FailedCalls, Series_AfterAQuietTime_EndsAndBeginsAnew) {
  constexpr int64_t kQuiet = FailedCalls::kQuietMs;
  FailedCalls calls;
  calls.note(protocol::kOpWrite, ENOSPC, 1);
  calls.note(protocol::kOpRead, EIO, kQuiet);
  const FailedCalls::Series series = calls.current(2 * kQuiet - 1);
  EXPECT_EQ(series.count, 2U);
  EXPECT_EQ(series.opcode, protocol::kOpRead);
  EXPECT_EQ(series.error, EIO);
  EXPECT_EQ(calls.current(2 * kQuiet).count, 0U);

  calls.note(protocol::kOpRead, EIO, 2 * kQuiet);
  EXPECT_EQ(calls.current(2 * kQuiet).count, 1U);
  EXPECT_EQ(calls.total(), 3U);
}

}  // namespace
}  // namespace voldfs::fuse
