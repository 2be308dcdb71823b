#include "brick/replica/verify/sweep_schedule.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/encoding.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/replica/verify/limits.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

constexpr const char* kPassesFile = "passes";
constexpr const char* kVerifiedFile = "verified";
constexpr BlockAddress kPassesBlock{.size = 512};  // A power loss cannot tear a single sector.

Result<void> write_passes(int folder, const InodeKey& cursor, const Passes& passes) {
  std::vector<std::byte> payload;
  encoding::put(payload, cursor);
  encoding::put(payload, passes);
  return open_log_file(folder, kPassesFile).and_then([&](const unique_fd& file) {
    return write_block(file.get(), kPassesBlock, payload);
  });
}

Result<void> note_verified(int folder, int64_t ended_at) {
  const std::array times{timespec{ended_at, 0}, timespec{ended_at, 0}};
  return open_log_file(folder, kVerifiedFile).and_then([&](const unique_fd& file) {
    return ::futimens(file.get(), times.data()) == 0 ? Result<void>() : fail_errno();
  });
}

// Returns 0 for a date that was stored while a clock was ahead. It would put off all work until it has passed.
int64_t unless_in_future(int64_t date) { return date - kDateAheadSecondsMax > std::time(nullptr) ? 0 : date; }

}  // namespace

void Passes::merge(const Passes& other) {
  if (daily.is_before(other.daily)) daily = other.daily;
  if (verification.is_before(other.verification)) verification = other.verification;
}

Result<void> SweepSchedule::create(int folder) {
  const int64_t now = std::time(nullptr);
  return write_passes(folder, store::kRootKey, {.daily = {.began_at = now, .ended_at = now}, .verification = {}})
      .and_then([&] { return store::write_small_file(folder, kVerifiedFile, "", 0600); });
}

SweepSchedule::SweepSchedule(int folder) : folder_(folder), swept_ms_(boottime_ms()) {
  remaining_.add(store::kRootKey, kEndOfKeys);
  passes_.daily.began_at = passes_.daily.ended_at = std::time(nullptr);
  const auto stored = open_log_file(folder, kPassesFile, O_RDONLY).and_then([](const unique_fd& file) {
    return read_block(file.get(), kPassesBlock);
  });
  std::span<const std::byte> rest = stored ? *stored : std::span<const std::byte>();
  const bool is_read = encoding::take(rest, cursor_) && encoding::take(rest, passes_);
  if (!is_read && (stored || stored.error().code != ENOENT)) spdlog::warn("passes_unread");
}

SweepSchedule::Due SweepSchedule::due() {
  const MutexLock lock(mutex_);
  if (remaining_.empty() && std::exchange(is_requested_, false)) {
    remaining_.add(store::kRootKey, kEndOfKeys);
    cursor_ = store::kRootKey;
  }
  if (remaining_.empty()) return {};
  const auto ahead = remaining_.first_within(cursor_, kEndOfKeys);
  return {Depth::kMetadata, ahead ? ahead->first : remaining_.begin()->first};
}

void SweepSchedule::request() {
  const MutexLock lock(mutex_);
  is_requested_ = true;
}

void SweepSchedule::advance(Depth depth, const InodeKey& from, const InodeKey& limit) {
  const MutexLock lock(mutex_);
  const bool had_keys_left = !remaining_.empty();
  remaining_.remove(from, limit);
  if (remaining_.empty() && (had_keys_left || limit == kEndOfKeys)) swept_ms_ = boottime_ms();
  if (depth != Depth::kMetadata) return;
  cursor_ = limit == kEndOfKeys ? store::kRootKey : limit;
  save();
}

RangeSet<InodeKey> SweepSchedule::remaining() const {
  const MutexLock lock(mutex_);
  return remaining_;
}

Passes SweepSchedule::passes() const {
  const MutexLock lock(mutex_);
  return passes_;
}

Passes SweepSchedule::merge(const Passes& passes) {
  const MutexLock lock(mutex_);
  const Passes before = passes_;
  passes_.merge(passes);
  if (passes_ != before) save();
  if (const Pass& verification = passes_.verification;
      verification != before.verification && verification.ended_at != 0)
    if (const auto noted = note_verified(folder_, verification.ended_at); !noted)
      spdlog::warn("verification_not_noted error={}", noted.error().code);
  return passes_;
}

bool SweepSchedule::is_daily_due() const {
  const Passes last = passes();
  const int64_t took = last.daily.ended_at - last.daily.began_at;
  const int64_t pause = std::clamp(kDailyPauseFactor * took, kSweepEveryMs / 1000, kVerifyEverySeconds);
  const int64_t ended_at =
      std::max(unless_in_future(last.daily.ended_at), unless_in_future(last.verification.ended_at));
  return last.daily.is_running() || std::time(nullptr) - ended_at >= pause;
}

int64_t SweepSchedule::swept_at() const { return std::time(nullptr) - (boottime_ms() - swept_ms_.load()) / 1000; }

int64_t SweepSchedule::verified_at() const {
  struct stat last {};
  return ::fstatat(folder_, kVerifiedFile, &last, 0) == 0 ? unless_in_future(last.st_mtime) : 0;
}

void SweepSchedule::save() {
  const auto saved = write_passes(folder_, cursor_, passes_);
  if (std::exchange(is_saved_, saved.has_value()) && !saved)
    spdlog::warn("passes_unwritten error={}", saved.error().code);
}

}  // namespace voldfs::replica
