#include "brick/replica/log/dirty_log.h"

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "brick/replica/log/limits.h"
#include "brick/replica/util/checksummed_file.h"

namespace voldfs::replica {
namespace {

constexpr const char* kDirtyLogName = "dirty";
constexpr DirtyCell kEverythingDirty{DirtyCell::Kind::kEverything};
constexpr uint64_t kSlotOfEverything = 0;  // Slot 0 is reserved, so that a full table can still cover a change.

// A slot never crosses a sector, so a power loss leaves either its old or its new content.
struct DirtySlot {
  uint32_t checksum = 0;
  DirtyCell::Kind kind = DirtyCell::Kind::kNone;
  uint8_t level = 0;
  uint16_t reserved = 0;
  InodeKey inode;
  uint64_t index = 0;

  static DirtySlot of(const DirtyCell& cell, uint64_t number) {
    DirtySlot slot{0, cell.kind, cell.level, 0, cell.inode, cell.index};
    slot.checksum = static_cast<uint32_t>(XXH3_64bits_withSeed(&slot, sizeof slot, number));
    return slot;
  }
  bool operator==(const DirtySlot&) const = default;
};
static_assert(sizeof(DirtySlot) == 32);

// Writes a page at a time, because the kernel writes a large folio back whole when one slot in it changes.
Result<void> write_dirty_table(int fd, std::span<const DirtySlot> table) {
  const auto bytes = std::as_bytes(table);
  for (size_t offset = 0; offset < bytes.size(); offset += kLogBlockBytes) {
    const auto page = bytes.subspan(offset, std::min(kLogBlockBytes, bytes.size() - offset));
    if (auto written = pwrite_fully(fd, page, offset); !written) return written;
  }
  return sync_data(fd);
}

}  // namespace

Result<uint64_t> DirtyLog::create(int folder, uint64_t disk_bytes) {
  const uint64_t slots = std::clamp(disk_bytes / (2 * kDirtyDataBytes), kDirtyRecordsMin, kDirtyRecordsMax);
  const auto file = open_log_file(folder, kDirtyLogName);
  if (!file) return fail(file.error());
  std::vector<DirtySlot> table(slots);
  for (uint64_t number = 0; number < slots; ++number) table[number] = DirtySlot::of({}, number);
  return write_dirty_table(file->get(), table).map([&] { return slots; });
}

Result<std::unique_ptr<DirtyLog>> DirtyLog::open(int folder, uint64_t slots, const InodeKey& first_new) {
  auto file = open_log_file(folder, kDirtyLogName);
  if (!file) return fail(file.error());
  std::unique_ptr<DirtyLog> log(new DirtyLog(std::move(*file), slots, first_new));
  if (const auto loaded = log->load(); !loaded) return fail(loaded.error());
  return log;
}

DirtyLog::DirtyLog(unique_fd file, uint64_t slots, const InodeKey& first_new)
    : file_(std::move(file)), slots_(slots), first_new_(first_new), change_counters_(kDirtyChangeCounters) {}

Result<void> DirtyLog::load() {
  const MutexLock lock(mutex_);
  std::vector<DirtySlot> table(slots_);
  bool is_damaged = !pread_fully(file_.get(), std::as_writable_bytes(std::span(table)), 0);
  for (uint64_t number = slots_; number-- > 0;) {
    DirtySlot& slot = table[number];
    DirtyCell cell{slot.kind, slot.inode, slot.level, slot.index};
    if (slot != DirtySlot::of(cell, number) || cell.kind > DirtyCell::Kind::kInodes ||
        cell.level > DirtyCell::kLevelMax) {
      is_damaged = true;
      cell = kEverythingDirty;
      slot = DirtySlot::of(cell, number);
    }
    if (cell.kind != DirtyCell::Kind::kNone) {
      if (records_.try_emplace(cell, Record{number, 0, true}).second) continue;
      unwritten_[number] = {};  // The slot is a duplicate, so it is freed.
    }
    if (number != kSlotOfEverything) free_slots_.push_back(number);
  }
  // A killed process may have written records that it has not synced.
  if (!is_damaged) return records_.empty() ? Result<void>() : sync_data(file_.get());
  spdlog::warn("dirty_log_damaged effect=\"it stands for the whole tree until the next checkpoint\"");
  return write_dirty_table(file_.get(), table);
}

bool DirtyLog::use_all(std::span<const Item> items, bool are_changed) {
  const MutexLock lock(mutex_);
  for (const Item& item : items) {
    if (item.inode >= first_new_) continue;
    for (auto [cell, last] = DirtyCells::of(item); cell.index <= last; ++cell.index) {
      Record* const record = use(cell);
      if (record == nullptr || !record->is_synced) return false;
      if (are_changed) count_change(cell, item.name, *record);
    }
  }
  return true;
}

Result<void> DirtyLog::cover(std::span<const Item> items) {
  bool is_synced = true;
  {
    const MutexLock lock(mutex_);
    for (const Item& item : items) {
      if (item.inode >= first_new_) continue;
      for (auto [cell, last] = DirtyCells::of(item); cell.index <= last; ++cell.index) {
        const Record* record = use(cell);
        if (record == nullptr) record = &insert(choose(cell));
        is_synced = is_synced && record->is_synced;
      }
    }
  }
  if (is_synced) return {};
  const MutexLock writing(write_mutex_);
  return has_records(items) ? Result<void>() : flush(true);
}

std::vector<Item> DirtyLog::widen(std::span<const Item> items) const {
  std::vector<Item> widened(items.begin(), items.end());
  const MutexLock lock(mutex_);
  for (const Item& item : items) {
    auto [cell, last] = DirtyCells::of(item);
    if (cell.kind != DirtyCell::Kind::kData || cell.is_wide() || item.end > INT64_MAX) continue;
    // A sequential writer enters a cell near its start. It gets as many cells ahead as it has recorded cells behind it.
    if (item.begin > last * kDirtyDataBytes + kDirtyDataBytes / 8) continue;
    uint64_t behind = 0;
    for (cell.index = last; behind < kDirtyAheadMax && cell.index-- > 0 && records_.contains(cell);) ++behind;
    if (behind == 0) continue;
    const uint64_t next = (last + 1) * kDirtyDataBytes;
    widened.push_back({Item::Kind::kData, item.inode, {}, next, next + behind * kDirtyDataBytes});
  }
  return widened;
}

uint64_t DirtyLog::begin_epoch(const InodeKey& first_new) {
  const MutexLock lock(mutex_);
  first_new_ = std::max(first_new_, first_new);
  return ++epoch_;
}

Result<void> DirtyLog::retire_before(uint64_t epoch) {
  const MutexLock writing(write_mutex_);
  {
    const MutexLock lock(mutex_);
    std::erase_if(records_, [&](const auto& entry) REQUIRES(mutex_) {
      const Record& record = entry.second;
      if (record.epoch >= epoch) return false;
      unwritten_[record.slot] = {};
      if (record.slot != kSlotOfEverything) free_slots_.push_back(record.slot);
      return true;
    });
    std::ranges::sort(free_slots_, std::greater());  // This makes the records of one sync share pages.
  }
  return flush(false);
}

std::vector<Region> DirtyLog::regions() const {
  const MutexLock lock(mutex_);
  std::vector<Region> regions;
  regions.reserve(records_.size());
  for (const auto& entry : records_) regions.push_back(entry.first.region());
  return regions;
}

Result<void> DirtyLog::flush(bool with_sync) {
  MutexLock lock(mutex_);
  const std::map<uint64_t, DirtyCell> batch = unwritten_;
  lock.unlock();
  for (const auto& [number, cell] : batch) {
    const DirtySlot slot = DirtySlot::of(cell, number);
    auto written = pwrite_fully(file_.get(), std::as_bytes(std::span(&slot, 1)), number * sizeof slot);
    if (!written) return written;
  }
  if (auto synced = with_sync ? sync_data(file_.get()) : Result<void>(); !synced) return synced;
  lock.lock();
  for (const auto& [number, cell] : batch) {
    const bool is_free = cell.kind == DirtyCell::Kind::kNone;
    if (unwritten_.at(number) != cell || !(is_free || with_sync)) continue;
    unwritten_.erase(number);
    if (!is_free) records_.at(cell).is_synced = true;
  }
  return {};
}

// A record that is wider than the cell counts only in the epoch in which it was chosen. Otherwise one busy inode would
// keep a wide record alive forever.
DirtyLog::Record* DirtyLog::use(const DirtyCell& cell) {
  if (const auto own = records_.find(cell); own != records_.end()) {
    if (std::exchange(own->second.epoch, epoch_) != epoch_) own->second.changes = 0;
    return &own->second;
  }
  for (DirtyCell wider = cell; wider != kEverythingDirty;) {
    wider = wider.level < DirtyCell::kLevelMax ? wider.parent() : kEverythingDirty;
    const auto found = records_.find(wider);
    if (found != records_.end() && found->second.epoch == epoch_) return &found->second;
  }
  return nullptr;
}

// A wider record saves syncs and slots now, and costs comparisons after a crash.
DirtyCell DirtyLog::choose(const DirtyCell& cell) const {
  if (free_slots_.empty()) return kEverythingDirty;
  DirtyCell chosen = cell;
  // Go up one level for each halving of the free slots.
  for (uint64_t free = free_slots_.size() * 2; free < slots_ && chosen.level < DirtyCell::kLevelMax; free *= 2) {
    chosen = chosen.parent();
  }
  const uint8_t level = cell.kind == DirtyCell::Kind::kInodes ? level_for_inodes(cell)
                        : cell.kind == DirtyCell::Kind::kData ? level_for_data(cell)
                                                              : cell.level;
  while (chosen.level < level) chosen = chosen.parent();
  return chosen;
}

// After a power loss, these inodes and all their entries are read before the replica set serves clients. So the width
// depends on the number of changes, and never on the size of the tree.
uint8_t DirtyLog::level_for_inodes(const DirtyCell& cell) const {
  std::array<uint64_t, DirtyCell::kLevelMax + 1> changes{};
  for (auto [each, end] = records_beside(cell); each != end; ++each) {
    const auto& [other, record] = *each;
    if (const uint8_t level = cell.level_in_common(other); level < changes.size()) changes[level] += record.changes;
  }
  constexpr uint64_t kNoChance = 4;  // Fewer changes than this may be neighbors by chance.
  uint8_t widest = 0;
  for (uint8_t level = 1; level <= DirtyCell::kLevelMax; ++level) {
    changes[level] += changes[level - 1];
    const uint64_t keys = uint64_t{1} << (DirtyCell::kFanOutBits * level);
    if (changes[level] >= std::max(kNoChance, keys / kDirtyKeysPerChange)) widest = level;
  }
  return widest;
}

// Data is compared while the set serves, so scattered writes soon get wide records.
uint8_t DirtyLog::level_for_data(const DirtyCell& cell) const {
  std::array<size_t, DirtyCell::kLevelMax + 1> ranges{};
  DirtyCell before;
  for (auto [each, end] = records_beside(cell); each != end; ++each) {
    const auto& [other, record] = *each;
    if (record.changes >= kDirtyCellsToRenew && cell.level_in_common(other) == other.level) return other.level;
    ++before.index;
    if (std::exchange(before, other) != other) ++ranges[other.level];
  }
  uint8_t level = cell.level;
  while (level < DirtyCell::kLevelMax && ranges[level] >= kDirtyRangesMax) ++level;
  return level;
}

// Repeated changes to one name or block count once, and so do the steps of one operation. Otherwise they would look
// like a job that goes through many inodes.
void DirtyLog::count_change(const DirtyCell& cell, std::string_view name, Record& record) {
  const std::array words{static_cast<uint64_t>(cell.kind), cell.inode.term, cell.inode.serial, cell.index, epoch_};
  const uint64_t tag = XXH3_64bits(words.data(), sizeof words);
  ChangeCounter& seen = change_counters_[tag % change_counters_.size()];
  if (seen.tag != tag) seen = {.tag = tag};
  const uint32_t hash = name.empty() ? seen.name : XXH32(name.data(), name.size(), 0) | 1U;
  const uint32_t last = std::exchange(seen.name, hash);
  if (seen.changes != 0 && (last == 0 || last == hash || seen.changes == kDirtyChangesCountedMax)) return;
  ++seen.changes;
  ++record.changes;
}

DirtyLog::Record& DirtyLog::insert(const DirtyCell& cell) {
  const auto [entry, is_new] = records_.try_emplace(cell);
  Record& record = entry->second;
  if (std::exchange(record.epoch, epoch_) != epoch_) record.changes = 0;
  if (is_new) {
    record.slot = cell == kEverythingDirty ? kSlotOfEverything : free_slots_.back();
    if (record.slot != kSlotOfEverything) free_slots_.pop_back();
    unwritten_[record.slot] = cell;
  }
  return record;
}

}  // namespace voldfs::replica
