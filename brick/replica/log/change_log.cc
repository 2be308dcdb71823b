#include "brick/replica/log/change_log.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>

#include "brick/replica/log/limits.h"

namespace voldfs::replica {
namespace {

constexpr const char* kChangeLogName = "changes";

Result<void> allocate_segments(int fd, uint64_t segment_blocks, uint64_t first_slot, uint64_t count) {
  const uint64_t bytes = segment_blocks * kLogBlockBytes;
  const int result = ::fallocate(fd, 0, static_cast<off_t>(first_slot * bytes), static_cast<off_t>(count * bytes));
  return result == 0 || errno == EOPNOTSUPP ? Result<void>() : fail_errno();
}

}  // namespace

Result<ChangeLog::Layout> ChangeLog::create(int folder, uint64_t disk_bytes) {
  const uint64_t disk_blocks = disk_bytes / kLogBlockBytes;
  Layout layout;
  layout.segment_blocks = std::clamp(disk_blocks / 4096, kSegmentBlocksMin, kSegmentBlocksMax);
  layout.segments_max = std::clamp(disk_blocks / 100 / layout.segment_blocks, kSegmentsMin, kSegmentsMax);
  const auto file = open_log_file(folder, kChangeLogName);
  if (!file) return fail(file.error());
  if (::ftruncate(file->get(), 0) != 0) return fail_errno();
  return allocate_segments(file->get(), layout.segment_blocks, 0, kSegmentsMin).map([&] { return layout; });
}

Result<std::unique_ptr<ChangeLog>> ChangeLog::open(int folder, Layout layout) {
  auto file = open_log_file(folder, kChangeLogName);
  if (!file) return fail(file.error());
  // A search would otherwise read megabytes ahead at each step.
  ::posix_fadvise(file->get(), 0, 0, POSIX_FADV_RANDOM);
  return std::unique_ptr<ChangeLog>(new ChangeLog(std::move(*file), std::move(layout)));
}

ChangeLog::ChangeLog(unique_fd file, Layout layout)
    : file_(std::move(file)), layout_(std::move(layout)), position_(layout_.last_tag) {
  begin_block();
}

void ChangeLog::append(const Region& region) {
  const MutexLock lock(mutex_);
  record_.clear();
  record_.position({position_.term ^ layout_.last_tag.term, position_.index ^ layout_.last_tag.index}).region(region);
  if (BlockAddress::kHeaderBytes + open_block_.size() + record_.size() > kLogBlockBytes) write_open_block();
  open_block_.append(record_);
  has_open_records_ = true;
  layout_.last_tag = position_;
  ++layout_.records;
}

void ChangeLog::advance(const Position& position) {
  const MutexLock lock(mutex_);
  position_ = std::max(position_, position);
}

uint64_t ChangeLog::seal() {
  const MutexLock lock(mutex_);
  write_open_block();
  return layout_.end_block;
}

Result<ChangeLog::Layout> ChangeLog::sync() {
  MutexLock lock(mutex_);
  write_open_block();
  Layout synced = layout_;
  lock.unlock();
  const auto result = sync_data(file_.get());
  if (result) return synced;
  // The disk may still contain blocks with the same numbers from before an unclean stop. Those would pass for the
  // blocks that failed to sync, so the whole log is dropped.
  lock.lock();
  layout_.first_block = layout_.end_block;
  return fail(result.error());
}

void ChangeLog::release_before(const Position& position) {
  const auto needed = find(position);
  if (!needed) return;
  const MutexLock lock(mutex_);
  // The newest segments stay, because the position that two replicas have in common may be older than `position`.
  const size_t segments = layout_.slots.size();
  while (layout_.slots.size() >= kSegmentsMin && layout_.first_segment < needed->block / layout_.segment_blocks) {
    drop_first_segment();
  }
  if (layout_.slots.size() == segments) return;
  const uint64_t slots = std::max(kSegmentsMin, std::ranges::max(layout_.slots) + 1);
  if (::ftruncate(file_.get(), static_cast<off_t>(slots * layout_.segment_blocks * kLogBlockBytes)) != 0) {
    spdlog::warn("change_log_not_shrunk error={}", errno);
  }
}

Result<ChangeLog::Cursor> ChangeLog::find(const Position& since) const {
  MutexLock lock(mutex_);
  const uint64_t first = layout_.first_block;
  uint64_t high = layout_.end_block + 1;
  lock.unlock();
  // Find the last block before which all records are older than `since`. The search goes backward in growing steps, so
  // that it does not depend on blocks that are much older than the wanted ones.
  uint64_t low = high;
  for (uint64_t step = 1;; step *= 2) {
    if (low == first) return fail(ERANGE);
    high = low;
    low -= std::min(step, low - first);
    const auto block = load(low);
    if (!block) return fail(block.error());
    if (block->tag_before < since) break;
  }
  while (high - low > 1) {
    const uint64_t middle = low + (high - low) / 2;
    const auto block = load(middle);
    if (!block) return fail(block.error());
    (block->tag_before < since ? low : high) = middle;
  }
  return Cursor{low, since};
}

Result<std::vector<Region>> ChangeLog::read(Cursor& cursor) const {
  auto block = load(cursor.block);
  if (!block) return fail(block.error());
  ++cursor.block;
  std::vector<Region> regions;
  for (auto& [tag, region] : block->records) {
    if (tag >= cursor.since) regions.push_back(std::move(region));
  }
  return regions;
}

uint64_t ChangeLog::count_since(const Position& since) const {
  uint64_t older = 0;
  if (const auto block = find(since).and_then([&](const Cursor& cursor) { return load(cursor.block); })) {
    older = block->records_before;
    for (const auto& record : block->records) older += record.first < since ? 1U : 0U;
  }
  const MutexLock lock(mutex_);
  return layout_.records - older;
}

Result<ChangeLog::Block> ChangeLog::load(uint64_t number) const {
  Result<std::vector<std::byte>> payload;
  MutexLock lock(mutex_);
  if (number < layout_.first_block || number > layout_.end_block) return fail(ERANGE);
  if (number == layout_.end_block) {
    payload->assign(open_block_.bytes().begin(), open_block_.bytes().end());
    lock.unlock();
  } else {
    const BlockAddress address = address_of(number);
    lock.unlock();
    payload = read_block(file_.get(), address);
    if (!payload) return fail(payload.error());
  }
  VarintReader reader(*payload);
  Block block{reader.position(), reader.number()};
  for (Position tag = block.tag_before; reader.has_more();) {
    const Position change = reader.position();
    tag = {tag.term ^ change.term, tag.index ^ change.index};
    block.records.emplace_back(tag, reader.region());
  }
  if (!reader.is_valid()) return fail(EBADMSG);
  return block;
}

void ChangeLog::begin_block() {
  open_block_.clear();
  open_block_.position(layout_.last_tag).number(layout_.records);
  has_open_records_ = false;
}

void ChangeLog::write_open_block() {
  if (!has_open_records_) return;
  const uint64_t number = layout_.end_block++;
  if (number / layout_.segment_blocks == layout_.first_segment + layout_.slots.size()) add_segment();
  if (const auto written = write_block(file_.get(), address_of(number), open_block_.bytes()); !written) {
    if (layout_.first_block < number) {
      spdlog::warn("change_log_unwritten error={}", written.error().code);
    }
    layout_.first_block = layout_.end_block;
  }
  begin_block();
}

void ChangeLog::add_segment() {
  std::vector<bool> is_used(kSegmentsMax + 1);
  for (const uint64_t slot : layout_.slots) is_used[slot] = true;
  uint64_t slot = 0;
  while (is_used[slot]) ++slot;
  const bool has_space = slot < kSegmentsMin || (slot < layout_.segments_max &&
                                                 allocate_segments(file_.get(), layout_.segment_blocks, slot, 1));
  if (!has_space) slot = drop_first_segment();
  layout_.slots.push_back(slot);
}

uint64_t ChangeLog::drop_first_segment() {
  const uint64_t slot = layout_.slots.front();
  layout_.slots.pop_front();
  ++layout_.first_segment;
  layout_.first_block = std::max(layout_.first_block, layout_.first_segment * layout_.segment_blocks);
  return slot;
}

BlockAddress ChangeLog::address_of(uint64_t number) const {
  const uint64_t slot = layout_.slots[number / layout_.segment_blocks - layout_.first_segment];
  return {(slot * layout_.segment_blocks + number % layout_.segment_blocks) * kLogBlockBytes, kLogBlockBytes, number};
}

}  // namespace voldfs::replica
