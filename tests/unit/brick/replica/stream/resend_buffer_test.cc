#include "brick/replica/stream/resend_buffer.h"

#include <gtest/gtest.h>

#include "brick/base/encoding.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/stream/record.h"

namespace voldfs::replica {
namespace {

class ResendBufferTest : public testing::Test {
 protected:
  static constexpr uint32_t kOneAChunk = kChunkBytes / 2;

  void add(Position position, uint32_t size = 3) {
    const std::vector<std::byte> body(size, static_cast<std::byte>(position.index));
    buffer_.append(position, {struct_bytes(RecordHeader{position, RecordKind::kUpdate, 0, size, 0}), body});
  }
  std::vector<uint64_t> indexes_from(ResendBuffer::Cursor& cursor) {
    std::vector<uint64_t> indexes;
    for (bool has_more = true; has_more;) {
      auto slice = buffer_.read(cursor).value();
      while (!slice.bytes.empty()) indexes.push_back(take_record(slice.bytes).value().header.position.index);
      has_more = slice.has_more;
    }
    return indexes;
  }

  ResendBuffer buffer_{{1, 10}};
};

TEST_F(ResendBufferTest, Find_ContinuesBehindThePosition_AcrossChunksAndTerms) {
  add({1, 11}, kOneAChunk);
  add({2, 12});
  add({2, 13}, kOneAChunk);
  auto from_start = buffer_.find({1, 10}).value(), from_middle = buffer_.find({1, 11}).value();
  EXPECT_EQ(indexes_from(from_start), (std::vector<uint64_t>{11, 12, 13}));
  EXPECT_EQ(indexes_from(from_middle), (std::vector<uint64_t>{12, 13}));
  EXPECT_TRUE(indexes_from(from_middle).empty());
}

TEST_F(ResendBufferTest, Find_RefusesAnotherHistory) {
  add({2, 11});
  EXPECT_FALSE(buffer_.find({1, 11}));
  EXPECT_FALSE(buffer_.find({2, 12}));
  EXPECT_FALSE(buffer_.find({1, 9}));
}

TEST_F(ResendBufferTest, Slice_EndsWithALargeRecord) {
  add({2, 11});
  add({2, 12}, kSliceBytes);
  add({2, 13});
  auto cursor = buffer_.find_after(10).value();
  EXPECT_TRUE(buffer_.read(cursor).value().has_more);
  EXPECT_EQ(cursor.index, 12U);
  EXPECT_EQ(indexes_from(cursor), std::vector<uint64_t>{13});
}

TEST_F(ResendBufferTest, CopiedBytes_CountAgainstTheBounds) {
  for (Position position{1, 11}; position.index < 12 + kChunksMax; ++position.index)
    buffer_.append(position, {struct_bytes(RecordHeader{position, RecordKind::kUpdate, 0, 0, 0})}, {kOneAChunk});
  EXPECT_EQ(buffer_.bytes_after(0), kChunksMax * kChunkBytes);
  EXPECT_FALSE(buffer_.find({1, 10}));
}

TEST_F(ResendBufferTest, Trim_KeepsTheCursorOfAReaderThatHasAll) {
  add({1, 11}, kOneAChunk);
  auto cursor = buffer_.find({1, 11}).value();
  add({1, 12}, kOneAChunk);
  buffer_.trim(11);
  EXPECT_EQ(indexes_from(cursor), std::vector<uint64_t>{12});
  buffer_.trim(12);
  EXPECT_EQ(buffer_.first(), (Position{1, 11}));
}

TEST_F(ResendBufferTest, Overflow_DropsTheOldest_AndASliceStaysWhole) {
  add({1, 11}, kOneAChunk);
  auto cursor = buffer_.find({1, 10}).value();
  const auto slice = buffer_.read(cursor).value();
  for (uint64_t index = 12; index < 14 + kChunksMax; ++index) add({1, index}, kOneAChunk);
  EXPECT_FALSE(buffer_.read(cursor));
  EXPECT_EQ(buffer_.bytes_after(0), kChunksMax * kChunkBytes);
  EXPECT_EQ(slice.bytes.back(), std::byte{11});
}

TEST(StreamRecord, Ctimes_AreDecodedOrStripped) {
  const InodeCtime inode{{1, 2}, {3, 4}};
  std::vector<std::byte> with, without;
  for (uint64_t index = 1; index <= 2; ++index) {
    encoding::put(with, RecordHeader{{1, index}, RecordKind::kUpdate, 5, 4, sizeof inode});
    encoding::put(without, RecordHeader{{1, index}, RecordKind::kUpdate, 5, 4, 0});
    for (auto* bytes : {&with, &without}) encoding::put_text(*bytes, "itemsbody");
    encoding::put(with, inode);
  }
  EXPECT_EQ(strip_ctimes(with).value(), without);
  std::span<const std::byte> rest = with;
  const RecordView record = take_record(rest).value();
  EXPECT_EQ(decode_ctimes(record.ctimes).value().at(0).ctime, inode.ctime);
  EXPECT_FALSE(decode_ctimes(record.ctimes.first(31)));
  EXPECT_FALSE(decode_ctimes(struct_bytes(InodeCtime{{1, 2}, {3, 1'000'000'000}})));
}

TEST(StreamRecord, Damaged_IsRefused) {
  for (const RecordHeader& header :
       {RecordHeader{{}, RecordKind::kUpdate, UINT32_MAX, 1, 0}, RecordHeader{{}, static_cast<RecordKind>(6), 0, 0, 0},
        RecordHeader{{}, RecordKind::kTerm, 0, 0, 1}}) {
    auto bytes = struct_bytes(header);
    EXPECT_EQ(take_record(bytes).error().code, EPROTO);
  }
}

}  // namespace
}  // namespace voldfs::replica
