#include "brick/replica/view/watermark_file.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>

#include "brick/base/unique_fd.h"
#include "brick/store/disk/disk.h"
#include "brick/store/disk/write_room.h"

namespace voldfs::replica::views {
namespace {

constexpr const char* kWatermarkFileName = "watermarks";

}  // namespace

WatermarkFile::WatermarkFile(int folder) : folder_(folder) {
  const unique_fd file(::openat(folder, kWatermarkFileName, O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  const bool is_absent = !file && errno == ENOENT;
  if (!is_absent && (::pread(file.get(), &contents_, sizeof contents_, 0) != sizeof contents_ ||
                     contents_.checksum != XXH3_64bits(&contents_.entries, sizeof contents_.entries))) {
    spdlog::warn("watermarks_unread");
    contents_ = {};
  }
  writer_.start("watermarks", [this] { run(); });
}

Watermark WatermarkFile::get(const Id& voter) const {
  const std::lock_guard lock(mutex_);
  const auto* const entry = std::ranges::find(contents_.entries, voter, &Entry::voter);
  return entry == contents_.entries.end() ? Watermark{} : entry->mark;
}

void WatermarkFile::raise(const Id& voter, const Watermark& mark) {
  const std::lock_guard lock(mutex_);
  auto& entries = contents_.entries;
  auto* const entry = std::ranges::find(entries.begin(), entries.end() - 1, voter, &Entry::voter);  // or the oldest
  if (entry->voter != voter) *entry = {voter, {}};
  if (entry->mark.joined(mark) == entry->mark) return;
  entry->mark = entry->mark.joined(mark);
  std::rotate(entries.begin(), entry, entry + 1);
  is_dirty_ = true;
  writer_.notify();
}

void WatermarkFile::run() {
  for (bool goes_on = true, has_failed = false; goes_on;) {
    goes_on = writer_.wait();
    std::unique_lock lock(mutex_);
    if (!std::exchange(is_dirty_, false)) continue;
    const Contents contents = contents_;
    lock.unlock();
    const auto written = write(contents);
    if (!written && !has_failed) spdlog::warn("watermarks_unwritten error={}", written.error().code);
    has_failed = !written;
  }
}

Result<void> WatermarkFile::write(Contents contents) const {
  const unique_fd file(
      ::openat(folder_, kWatermarkFileName, O_WRONLY | O_CREAT | O_DSYNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file) return fail_errno();
  store::disable_copy_on_write(file.get());
  contents.checksum = XXH3_64bits(&contents.entries, sizeof contents.entries);
  return store::Disk::plain().write_all(file.get(), std::as_bytes(std::span(&contents, 1)), 0);
}

}  // namespace voldfs::replica::views
