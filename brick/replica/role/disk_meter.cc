#include "brick/replica/role/disk_meter.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <sstream>
#include <string>

#include "brick/base/disk/mount_entry.h"
#include "brick/replica/role/limits.h"

namespace voldfs::replica {
namespace {

bool is_healthy_rate(uint64_t requests, uint64_t sectors, uint64_t window_ms) {
  return requests * 1000 / window_ms >= kHealthyRequestsPerSecond ||
         sectors * 1000 / window_ms * 512 >= kHealthyBytesPerSecond;
}

}  // namespace

unique_fd DiskMeter::counters_of(int fd) {
  const auto open = [](dev_t device) {
    const std::string path = fmt::format("/sys/dev/block/{}:{}/stat", major(device), minor(device));
    return unique_fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  };
  struct stat status {};
  if (::fstat(fd, &status) != 0) return {};
  if (unique_fd counters = open(status.st_dev)) return counters;
  // btrfs reports a virtual device number, so look the device up in the mount table.
  const auto mount = mount_entry_of(fd);
  const bool has_device = mount && mount->device.starts_with("/dev/") && ::stat(mount->device.c_str(), &status) == 0 &&
                          S_ISBLK(status.st_mode);
  return has_device ? open(status.st_rdev) : unique_fd();
}

std::optional<DiskMeter::Sample> DiskMeter::read(int64_t now_ms) const {
  std::array<char, 512> text{};
  if (::pread(counters_.get(), text.data(), text.size() - 1, 0) <= 0) return std::nullopt;
  std::istringstream line(text.data());
  std::array<uint64_t, 10> fields{};
  for (uint64_t& field : fields) line >> field;
  if (!line) return std::nullopt;
  return Sample{now_ms, fields[0], fields[3], fields[2], fields[4], fields[7], fields[2] + fields[6], fields[9]};
}

// Reads on a healthy disk also take long if many are queued, if they are large, or if they wait behind many writes.
void DiskMeter::detect_slow_reads(const Sample& first, const Sample& last, const Sample& now) {
  const auto window_ms = static_cast<uint64_t>(now.time_ms - first.time_ms);
  const uint64_t reads = now.reads - first.reads, read_sectors = now.read_sectors - first.read_sectors;
  const uint64_t read_ms = static_cast<uint32_t>(now.read_ms - first.read_ms);
  const bool waits_for_writes = static_cast<uint32_t>(now.write_ms - first.write_ms) > read_ms;
  const uint64_t each_ms = static_cast<uint32_t>(now.read_ms - last.read_ms) / (now.reads - last.reads);
  const uint64_t healthy_rate = each_ms >= kVerySlowReadMs ? kVerySlowReadsPerSecond : kHealthyRequestsPerSecond;
  const bool is_slow =
      each_ms >= kSlowReadMs && reads * 1000 / window_ms < healthy_rate && !is_healthy_rate(0, read_sectors, window_ms);
  if (is_slow && waits_for_writes &&
      is_healthy_rate(now.writes - first.writes, now.sectors - first.sectors - read_sectors, window_ms))
    return;
  const bool may_renew = slow_until_ms_ != 0 && now.time_ms - slow_until_ms_ < kSlowReadsRenewedMs;
  if (!may_renew && now.time_ms - slow_sample_ms_ > kSlowReadsGapMs) slow_samples_ = 0;
  slow_samples_ = std::clamp(slow_samples_ + (is_slow ? 1 : -1), 0, kSlowReadSamples);
  if (is_slow) slow_sample_ms_ = now.time_ms;
  if (slow_samples_ == kSlowReadSamples) slow_until_ms_ = now.time_ms + kSlowReadsLastMs;
  if (slow_samples_ == 0) slow_until_ms_ = 0;
}

DiskLoad DiskMeter::load(int64_t now_ms) {
  const MutexLock lock(mutex_);
  if (!counters_ || (!samples_.empty() && now_ms - samples_.back().time_ms < kDiskSampleMs)) return load_;
  const std::optional<Sample> now = read(now_ms);
  if (!now) return load_ = {};
  if (samples_.empty()) {
    samples_.push_back(*now);
    return load_;
  }
  const Sample last = samples_.back();
  // The kernel's time counters have 32 bits and wrap around.
  if (now->reads > last.reads &&
      static_cast<uint32_t>(now->read_ms - last.read_ms) >= kSeekMs * (now->reads - last.reads))
    seek_latency_until_ms_ = now_ms + kSeekLatencyLastsMs;
  while (samples_.size() > 1 && now_ms - samples_[1].time_ms >= kDiskWindowMs) samples_.pop_front();
  const Sample first = samples_.front();
  samples_.push_back(*now);
  if (now->reads > last.reads) detect_slow_reads(first, last, *now);

  const auto window_ms = static_cast<uint64_t>(now_ms - first.time_ms);
  const uint64_t reads = now->reads - first.reads, writes = now->writes - first.writes;
  const bool has_rate = is_healthy_rate(reads + writes, now->sectors - first.sectors, window_ms);
  return load_ = {.works = has_rate && writes != 0,
                  .reads = is_healthy_rate(reads, 0, window_ms),
                  .is_saturated = uint64_t{2} * static_cast<uint32_t>(now->busy_ms - first.busy_ms) >= window_ms,
                  .has_seek_latency = now_ms < seek_latency_until_ms_,
                  .reads_slowly = now_ms < slow_until_ms_};
}

}  // namespace voldfs::replica
