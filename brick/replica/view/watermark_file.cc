#include "brick/replica/view/watermark_file.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/replica/util/checksummed_file.h"

namespace voldfs::replica::views {
namespace {

constexpr const char* kWatermarkFileName = "watermarks";

}  // namespace

WatermarkFile::WatermarkFile(int folder) : folder_(folder) {
  const auto file = open_log_file(folder, kWatermarkFileName, O_RDONLY);
  const auto blocks = file ? read_blocks<Contents>(file->get(), 1) : fail(file.error());
  if (blocks) contents_ = blocks->front();
  else if (blocks.error().code != ENOENT) spdlog::warn("watermarks_unread");
  writer_.start("watermarks", [this] { run(); });
}

Watermark WatermarkFile::get(const Id& voter) const {
  const MutexLock lock(mutex_);
  const auto* const entry = std::ranges::find(contents_.entries, voter, &Entry::voter);
  return entry == contents_.entries.end() ? Watermark{} : entry->mark;
}

void WatermarkFile::raise(const Id& voter, const Watermark& mark) {
  const MutexLock lock(mutex_);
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
    MutexLock lock(mutex_);
    if (!std::exchange(is_dirty_, false)) continue;
    const Contents contents = contents_;
    lock.unlock();
    const auto file = open_log_file(folder_, kWatermarkFileName, O_WRONLY | O_CREAT | O_DSYNC);
    const auto written = file ? write_block(file->get(), 0, contents) : fail(file.error());
    if (!written && !has_failed) spdlog::warn("watermarks_unwritten error={}", written.error().code);
    has_failed = !written;
  }
}

}  // namespace voldfs::replica::views
