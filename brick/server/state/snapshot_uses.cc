#include "brick/server/state/snapshot_uses.h"

#include <algorithm>
#include <ctime>

namespace voldfs::server {

void SnapshotUses::note(const wire::SnapshotReadBody& query, const SnapshotList& list) {
  using enum wire::SnapshotQuery;
  const bool is_use = query.query == kList || query.query == kNames || query.query == kRead;
  if (is_use) note_use(query.snapshot, boottime_ms(), list);
}

void SnapshotUses::note_restore(uint32_t snapshot, const SnapshotList& list) {
  constexpr int64_t kDayMs = 86'400'000;
  note_use(snapshot, boottime_ms() + kDayMs, list);
}

void SnapshotUses::note_use(uint32_t snapshot, int64_t until_ms, const SnapshotList& list) {
  if (list.find(snapshot) == nullptr) return;
  const MutexLock lock(mutex_);
  const auto [used, is_new] = used_ms_.try_emplace(snapshot, until_ms);
  used->second = std::max(used->second, until_ms);
  if (is_new) std::erase_if(used_ms_, [&list](const auto& each) { return list.is_deleted(each.first); });
}

std::vector<wire::SnapshotUse> SnapshotUses::last_uses(const SnapshotList& list) const {
  const MutexLock lock(mutex_);
  const int64_t now_ms = boottime_ms();
  const int64_t started_s = std::time(nullptr) - (now_ms - started_ms_) / 1000 - 1;  // rounded down
  std::vector<wire::SnapshotUse> uses;
  for (const Snapshot& snapshot : list.snapshots) {
    const auto used = used_ms_.find(snapshot.number);
    if (used == used_ms_.end() && snapshot.created_s >= started_s) continue;
    const int64_t idle_ms = now_ms - (used != used_ms_.end() ? used->second : started_ms_);
    uses.push_back({snapshot.number, static_cast<uint32_t>(std::clamp<int64_t>(idle_ms, 0, UINT32_MAX))});
  }
  return uses;
}

}  // namespace voldfs::server
