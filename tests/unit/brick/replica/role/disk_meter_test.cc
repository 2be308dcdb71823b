#include "brick/replica/role/disk_meter.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

namespace voldfs::replica {
namespace {

class DiskMeterTest : public testing::Test {
 protected:
  struct Rates {
    uint64_t reads = 0, ms_per_read = 0, writes = 0, kib_per_write = 4, busy_percent = 0;
    uint64_t kib_per_read = 0, ms_per_write = 0;
  };

  DiskLoad run(int seconds, const Rates& rates) {
    DiskLoad load;
    for (int tick = 0; tick < 2 * seconds; ++tick) {
      now_ms_ += 500, reads_ += rates.reads / 2, read_ms_ += rates.reads / 2 * rates.ms_per_read;
      writes_ += rates.writes / 2, sectors_ += rates.writes * rates.kib_per_write, busy_ms_ += 5 * rates.busy_percent;
      read_sectors_ += rates.reads * rates.kib_per_read, write_ms_ += rates.writes / 2 * rates.ms_per_write;
      const std::string line = fmt::format("{:8} 0 {:12} {:8} {:8} 0 {:12} {:12} 1 {:8} 0\n", reads_, read_sectors_,
                                           read_ms_, writes_, sectors_, write_ms_, busy_ms_);
      EXPECT_EQ(::pwrite(file_.get(), line.data(), line.size(), 0), std::ssize(line));
      load = meter_.load(now_ms_);
    }
    return load;
  }

  const unique_fd file_{::memfd_create("stat", MFD_CLOEXEC)};
  DiskMeter meter_{unique_fd(::fcntl(file_.get(), F_DUPFD_CLOEXEC, 0))};
  int64_t now_ms_ = 1'000;
  uint64_t reads_ = 0, read_ms_ = 0, writes_ = 0, sectors_ = 0, busy_ms_ = 0, read_sectors_ = 0, write_ms_ = 0;
};

TEST_F(DiskMeterTest, HealthyDisk_WorksBySeeksOrByBytes_AndAHungOrDyingOneDoesNot) {
  EXPECT_EQ(run(2, {.writes = 150, .busy_percent = 100}), (DiskLoad{.works = true, .is_saturated = true}));
  EXPECT_EQ(run(2, {.busy_percent = 100}), DiskLoad{.is_saturated = true});
  EXPECT_TRUE(run(2, {.writes = 10, .kib_per_write = 1024}).works);
  EXPECT_FALSE(run(2, {.writes = 4, .busy_percent = 100}).works);
}

TEST_F(DiskMeterTest, FrozenFileSystem_DoesNotWorkByItsReads) {
  EXPECT_EQ(run(2, {.reads = 1'000}), DiskLoad{.reads = true});
}

TEST_F(DiskMeterTest, SlowRead_IsRememberedForAMinute) {
  EXPECT_TRUE(run(1, {.reads = 2, .ms_per_read = 7}).has_seek_latency);
  EXPECT_TRUE(run(50, {}).has_seek_latency);
  EXPECT_FALSE(run(11, {.reads = 100}).has_seek_latency);
}

TEST_F(DiskMeterTest, ReadsThatStaySlow_CountForAMinute_AndOneMoreRenewsThat) {
  const Rates slow{.reads = 2, .ms_per_read = 400};
  EXPECT_FALSE(run(3, slow).reads_slowly);
  EXPECT_TRUE(run(3, slow).reads_slowly);
  EXPECT_TRUE(run(55, {}).reads_slowly);
  EXPECT_FALSE(run(10, {}).reads_slowly);
  EXPECT_TRUE(run(1, slow).reads_slowly);
  EXPECT_FALSE(run(7, {.reads = 100, .ms_per_read = 8}).reads_slowly);
  EXPECT_TRUE(run(7, {.reads = 2, .ms_per_read = 400, .writes = 100, .ms_per_write = 1}).reads_slowly);
  run(700, {});
  EXPECT_FALSE(run(1, slow).reads_slowly);
  EXPECT_TRUE(run(6, {.reads = 80, .ms_per_read = 400}).reads_slowly) << "32 reads at a time";
}

TEST_F(DiskMeterTest, HealthyDisk_UnderAnyLoad_DoesNotReadSlowly) {
  EXPECT_FALSE(run(30, {.reads = 2, .ms_per_read = 15}).reads_slowly);
  EXPECT_FALSE(run(30, {.reads = 150, .ms_per_read = 400}).reads_slowly);
  EXPECT_FALSE(run(30, {.reads = 20, .ms_per_read = 100, .kib_per_read = 1024}).reads_slowly);
  EXPECT_FALSE(run(30, {.reads = 2, .ms_per_read = 400, .writes = 140, .ms_per_write = 400}).reads_slowly);
  for (int flushes = 0; flushes < 20; ++flushes) {
    EXPECT_FALSE(run(1, {.reads = 2, .ms_per_read = 80}).reads_slowly);
    run(30, {});
  }
  for (int spin_ups = 0; spin_ups < 20; ++spin_ups) {
    EXPECT_FALSE(run(1, {.reads = 2, .ms_per_read = 4'000}).reads_slowly);
    run(3, {.reads = 10, .ms_per_read = 8});
  }
}

TEST(DiskMeterWithoutDevice, Load_IsUnknown) {
  const unique_fd proc(::open("/proc", O_RDONLY | O_CLOEXEC));
  DiskMeter meter(DiskMeter::counters_of(proc.get()));
  EXPECT_EQ(meter.load(1'000), DiskLoad{});
  EXPECT_EQ(meter.load(5'000), DiskLoad{});
}

}  // namespace
}  // namespace voldfs::replica
