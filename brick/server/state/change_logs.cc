#include "brick/server/state/change_logs.h"

#include <algorithm>

namespace voldfs::server {

Result<void> ChangeLogs::start(uint16_t coordinator, const Id& object) {
  const MutexLock lock(mutex_);
  const auto [at, is_new] = logs_.try_emplace(object);
  // A directory has a new home, whose former one has not released this brick yet.
  if (!is_new && at->second.coordinator != coordinator) return fail(EBUSY);
  at->second.coordinator = coordinator;
  count_ = logs_.size();
  return {};
}

void ChangeLogs::end_all(uint16_t coordinator) {
  const MutexLock lock(mutex_);
  for (auto& [object, log] : logs_)
    if (log.coordinator == coordinator) break_locked(log);
  std::erase_if(logs_, [&](const auto& each) { return each.second.coordinator == coordinator; });
  count_ = logs_.size();
}

Result<ChangeLogs::Changes> ChangeLogs::take(uint16_t coordinator, const wire::PollStep& poll) {
  const MutexLock lock(mutex_);
  const auto found = logs_.find(poll.id);
  if (found == logs_.end() || found->second.coordinator != coordinator || found->second.is_broken) return fail(ESTALE);
  Log& log = found->second;
  log.delay_ms = std::min(poll.delay_ms, kDelayMaxMs);
  Changes changes{std::exchange(log.has_changed, false), {}, {}};
  while (!log.names.empty() && changes.names.size() < kTakenNamesMax)
    changes.names.push_back(std::move(log.names.extract(log.names.begin()).value()));
  names_ -= changes.names.size();
  for (const auto& [begin, end] : std::exchange(log.ranges, {})) changes.ranges.push_back({begin, end - begin});
  return changes;
}

bool ChangeLogs::is_intact(const Id& object) const {
  if (!any()) return false;
  const MutexLock lock(mutex_);
  const auto found = logs_.find(object);
  return found != logs_.end() && !found->second.is_broken;
}

uint32_t ChangeLogs::delay_ms(const Id& object) const {
  const MutexLock lock(mutex_);
  const auto found = logs_.find(object);
  return found == logs_.end() ? 0 : found->second.delay_ms;
}

void ChangeLogs::note_name(const Id& dir, std::string_view name) {
  if (!any() || name.empty() || name.find('\0') != std::string_view::npos) return;
  const MutexLock lock(mutex_);
  const auto found = logs_.find(dir);
  if (found == logs_.end() || found->second.is_broken) return;
  names_ += found->second.names.emplace(name).second ? 1 : 0;
  if (names_ > kNamesMax) break_locked(found->second);
}

void ChangeLogs::note_range(const Id& file, uint64_t offset, uint64_t size) {
  const MutexLock lock(mutex_);
  const auto found = logs_.find(file);
  if (found == logs_.end()) return;
  found->second.has_changed = true;
  if (size == 0 || offset >= kFileEnd) return;
  uint64_t begin = offset / wire::kHashBlock * wire::kHashBlock;
  uint64_t end =
      (offset + std::min(size, kFileEnd - offset) + wire::kHashBlock - 1) / wire::kHashBlock * wire::kHashBlock;
  std::map<uint64_t, uint64_t>& ranges = found->second.ranges;
  if (ranges.size() >= kRangesMax) begin = 0, end = kFileEnd;
  auto next = ranges.upper_bound(begin);
  if (next != ranges.begin() && std::prev(next)->second >= begin) --next;
  for (; next != ranges.end() && next->first <= end; next = ranges.erase(next)) {
    begin = std::min(begin, next->first);
    end = std::max(end, next->second);
  }
  ranges.emplace(begin, end);
}

void ChangeLogs::break_log(const Id& object) {
  const MutexLock lock(mutex_);
  if (const auto found = logs_.find(object); found != logs_.end()) break_locked(found->second);
}

void ChangeLogs::break_locked(Log& log) {
  names_ -= log.names.size();
  log.names.clear();
  log.is_broken = true;
  log.delay_ms = 0;
}

}  // namespace voldfs::server
