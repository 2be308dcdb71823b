#include "fuse/coherence/kernel_pages.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <array>
#include <ctime>
#include <utility>

#include "tests/lib/eventually.h"

namespace voldfs::fuse {
namespace {

constexpr uint16_t kBrick = 1;

using enum KernelPages::BeforeRead;

wire::Attr young_file() {
  wire::Attr attr{};
  attr.mode = S_IFREG | 0644, attr.size = 100, attr.ctime = ::time(nullptr);
  return attr;
}

// A file on a brick, and a kernel that has read it.
class KernelPagesTest : public testing::Test {
 protected:
  KernelPagesTest() {
    grants_.lease_renewed(kBrick, boottime_ms() + 20'000);
    pages_.note_reader();
  }

  // As the brick tells of it now, with a grant.
  std::array<dht::Grant, 1> grant() {
    wire::Reply reply;
    reply.header.object_sequence = sequence_, reply.header.grant_ms = 20'000;
    grants_.ask(kBrick).note(reply);
    return {dht::grant_of(reply)};
  }
  DataStamp stamp(const wire::Attr& attr) { return DataStamp::of(attr, grant().front(), grants_.data_epoch()); }
  void change_by_another() {
    ++sequence_;
    recall();
  }
  void recall() { grants_.recalled(kBrick, kFile, sequence_); }
  // What had to be done for it.
  KernelPages::BeforeRead read() {
    told_ = attr_;
    const auto grants = grant();
    const dht::Grants::Delivery delivery(grants_);
    const auto step = pages_.before_read(delivery, kFile, told_, grants, true);
    if (step == kDropAndExtend) pages_.size().note_extended(told_.size);
    if (step == kDrop || step == kDropAndExtend) pages_.note_dropped(stamp(told_));
    pages_.tell(delivery, kFile, true, told_, step == kOtherTime ? std::span<const dht::Grant>() : grants);
    return step;
  }
  bool stat() {  // whether it may be kept
    const auto grants = grant();
    return pages_.tell(dht::Grants::Delivery(grants_), kFile, true, attr_, grants);
  }

  const Id kFile = Id::random();
  uint64_t sequence_ = 1;
  dht::Grants grants_;
  wire::Attr attr_ = young_file(), told_{};
  KernelPages pages_{attr_, stamp(attr_)};
};

TEST_F(KernelPagesTest, Attributes_AfterTheLastRelease_MayBeKeptAtOnce) {
  const auto may_keep_news = [this] {
    change_by_another();
    pages_.note_dropped(stamp(attr_));
    return stat();
  };
  pages_.note_opened();
  pages_.note_opened();
  pages_.note_released();
  EXPECT_FALSE(may_keep_news());
  pages_.note_released();
  EXPECT_TRUE(may_keep_news());
  pages_.note_opened();
  EXPECT_FALSE(may_keep_news());
}

TEST_F(KernelPagesTest, Read_NobodyElseHasChangedTheFile_DropsNothing) {
  EXPECT_EQ(read(), kNothing);
  attr_.mtime_ns = 5, attr_.size = 1, attr_.mode |= S_IXUSR;  // this mount has
  EXPECT_EQ(read(), kNothing);
  EXPECT_EQ(told_.mtime_ns, 5u);
}

TEST_F(KernelPagesTest, Read_ChangedByAnother_DropsOnce_WhetherThatShowsOrNot) {
  for (const auto& [growth, step] : {std::pair(0u, kDropAndExtend), {0u, kDrop}, {10u, kDropAndExtend}}) {
    change_by_another();
    attr_.size += growth;
    EXPECT_EQ(read(), step);
    EXPECT_EQ(read(), kNothing);
  }
}

TEST_F(KernelPagesTest, Read_OvertakesTheRecallOfAChange_TheNextDrops) {
  ++sequence_;
  EXPECT_EQ(read(), kNothing);
  recall();
  EXPECT_EQ(read(), kDropAndExtend);
}

TEST_F(KernelPagesTest, Read_OldFileAfterARestartOfItsBrick_DropsOnlyIfDataWasLost) {
  attr_.ctime -= 60;
  EXPECT_EQ(read(), kNothing);
  grants_.dropped(kBrick);
  EXPECT_EQ(read(), kNothing);

  const SmallStamp closed(stamp(attr_));
  grants_.dropped(kBrick);
  grants_.note_data_loss();
  EXPECT_FALSE(closed.is_as(SmallStamp(stamp(attr_))));
  EXPECT_EQ(read(), kDropAndExtend);
  EXPECT_EQ(read(), kNothing);
}

TEST_F(KernelPagesTest, Read_Pinned_DropsEachTime) {
  attr_.flags = wire::kAttrPinned;
  EXPECT_EQ(read(), kDropAndExtend);
  for (int i = 0; i < 3; i++) EXPECT_EQ(read(), kDrop);
}

TEST_F(KernelPagesTest, Read_ShorterThanTheKernelHasMadeIt_IsToldAnotherTimeEachTime) {
  uint32_t before = 0;
  for (int i = 0; i < 3; i++) {
    pages_.size().note_written(attr_.size + 1);
    ++attr_.ctime_ns;
    change_by_another();
    EXPECT_EQ(read(), kOtherTime);
    EXPECT_NE(std::exchange(before, told_.mtime_ns), told_.mtime_ns);
  }
  EXPECT_FALSE(pages_.size().may_extend(attr_.size + 1));
}

TEST_F(KernelPagesTest, Read_CutAtANewPrimaryWhoseClockIsBehind_HasShrunk) {
  grants_.dropped(kBrick);
  attr_.size -= 10, attr_.ctime -= 3600;
  EXPECT_EQ(read(), kOtherTime);
  EXPECT_FALSE(pages_.size().may_extend(attr_.size + 1));
}

TEST_F(KernelPagesTest, Stat_OvertakenByAReadOfALongerFile_HasNotShrunkIt) {
  const wire::Attr older = attr_;
  attr_.size += 10, attr_.ctime += 1;
  change_by_another();
  EXPECT_EQ(read(), kDropAndExtend);
  pages_.tell(dht::Grants::Delivery(grants_), kFile, true, older, {});
  EXPECT_TRUE(pages_.size().may_extend(attr_.size));
  change_by_another();
  EXPECT_NE(read(), kOtherTime);
}

TEST_F(KernelPagesTest, Read_WrittenAnewBehindAShortRead_IsToldItsSize) {
  change_by_another();
  EXPECT_EQ(read(), kDropAndExtend);
  pages_.size().note_read_to(0);
  change_by_another();
  EXPECT_EQ(read(), kDropAndExtend);
}

// An answer with the size of before may reach the kernel behind the first read's.
TEST_F(KernelPagesTest, Read_RightBehindAnotherSize_IsToldItsSizeOnceMore_AndLaterOnesNot) {
  const auto read_behind_change = [this] { return change_by_another(), read(); };
  attr_.size += 10;
  EXPECT_EQ(read_behind_change(), kDropAndExtend);
  EXPECT_EQ(read_behind_change(), kDropAndExtend);
  EXPECT_TRUE(test::eventually([&] { return read_behind_change() == kDrop; }));
}

TEST_F(KernelPagesTest, Read_OvertakesTheRecallOfAnAppend_Drops) {
  pages_.size().note_written(attr_.size += 10);
  EXPECT_EQ(read(), kNothing);
  attr_.size += 10;
  EXPECT_EQ(read(), kDropAndExtend);
}

TEST_F(KernelPagesTest, Read_OtherPermissions_IsToldAnotherTime_AndALaterOneDrops) {
  change_by_another();
  attr_.mode |= S_IXUSR;
  EXPECT_EQ(read(), kOtherTime);
  EXPECT_TRUE(test::eventually([this] { return read() == kDropAndExtend; }));
  EXPECT_EQ(read(), kNothing);
}

TEST_F(KernelPagesTest, Stat_OvertakesTheRecallOfAChange_PagesFromBeforeItAreNotCurrent) {
  pages_.note_verified(stamp(attr_));
  EXPECT_TRUE(pages_.are_current(dht::Grants::Delivery(grants_), kFile));
  ++sequence_;
  stat();
  recall();
  EXPECT_FALSE(pages_.are_current(dht::Grants::Delivery(grants_), kFile));
}

TEST_F(KernelPagesTest, Stat_ChangedByAnother_IsNotKeptBeforeARead) {
  EXPECT_TRUE(test::eventually([this] { return stat(); }));
  change_by_another();
  attr_.mtime_ns = 5;
  for (int i = 0; i < 3; i++) EXPECT_FALSE(stat());
  EXPECT_EQ(read(), kDropAndExtend);
  EXPECT_TRUE(test::eventually([this] { return stat(); }));
}

TEST_F(KernelPagesTest, Read_UnchangedForLong_DropsNothing) {
  attr_.ctime -= 10;
  EXPECT_EQ(read(), kNothing);
  change_by_another();  // of another file, which shares the recall's slot
  EXPECT_EQ(read(), kNothing);
}

}  // namespace
}  // namespace voldfs::fuse
