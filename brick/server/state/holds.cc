#include "brick/server/state/holds.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <unordered_set>

#include "brick/base/clock.h"

namespace voldfs::server {

Holds::Shard& Holds::shard_of_thread() {
  static std::atomic<size_t> threads = 0;
  static thread_local const size_t own = threads++;
  return shards_[own % shards_.size()];
}

Holds::Pass::Pass(Holds& holds, const Subjects& subjects, bool about_all)
    : shard_(holds.shard_of_thread()), subjects_(subjects), about_all_(about_all) {
  const MutexLock lock(shard_.mutex);
  number_ = ++shard_.passes;
  next_ = std::exchange(shard_.first, this);
}

Holds::Pass::~Pass() {
  const MutexLock lock(shard_.mutex);
  Pass** at = &shard_.first;
  while (*at != this) at = &(*at)->next_;
  *at = next_;
}

Result<void> Holds::add(uint16_t coordinator, std::span<const wire::HoldKey> keys) {
  const WriterLock lock(mutex_);
  for (const wire::HoldKey& key : keys) {
    for (auto [at, end] = holds_.equal_range(key.id); at != end; ++at) {
      const bool is_shared = key.kind == wire::HoldKind::kParent && at->second.kind == key.kind;
      if (at->second.coordinator != coordinator && !is_shared) return fail(EBUSY);
    }
  }
  for (const wire::HoldKey& key : keys) holds_.emplace(key.id, Hold{coordinator, key.kind, std::nullopt});
  count_ = holds_.size();
  return {};
}

void Holds::restore(uint16_t coordinator, std::span<const wire::HoldKey> keys) {
  const WriterLock lock(mutex_);
  for (const wire::HoldKey& key : keys) holds_.emplace(key.id, Hold{coordinator, key.kind, std::nullopt});
  count_ = holds_.size();
}

void Holds::remove(uint16_t coordinator, std::span<const wire::HoldKey> keys) {
  const WriterLock lock(mutex_);
  for (const wire::HoldKey& key : keys) {
    const auto [first, end] = holds_.equal_range(key.id);
    const auto own = std::find_if(first, end, [&](const auto& hold) {
      return hold.second.coordinator == coordinator && hold.second.kind == key.kind;
    });
    if (own != end) holds_.erase(own);
  }
  count_ = holds_.size();
}

void Holds::set_copy(const wire::Link& copy) {
  const WriterLock lock(mutex_);
  for (auto [at, end] = holds_.equal_range(copy.object); at != end; ++at)
    if (at->second.kind == wire::HoldKind::kSource) at->second.copy = copy;
}

std::optional<Holds::Hold> Holds::find(const Id& id, wire::HoldKind kind) const {
  if (!any() || id.is_none()) return std::nullopt;
  const ReaderLock lock(mutex_);
  for (auto [at, end] = holds_.equal_range(id); at != end; ++at)
    if (at->second.kind == kind) return at->second;
  return std::nullopt;
}

Result<void> Holds::drain(std::span<const Id> subjects, int64_t deadline_ms, const std::atomic<bool>& stopping) {
  constexpr std::chrono::microseconds kPoll{200};
  const std::unordered_set<Id> wanted(subjects.begin(), subjects.end());
  const auto is_wanted = [&](const Id& id) { return wanted.contains(id); };
  for (Shard& shard : shards_) {
    MutexLock lock(shard.mutex);
    const uint64_t newest = shard.passes;
    for (const Pass* pass = shard.first; pass != nullptr;) {
      if (pass->number_ > newest || !(pass->about_all_ || std::ranges::any_of(pass->subjects_, is_wanted))) {
        pass = pass->next_;
        continue;
      }
      if (stopping || boottime_ms() >= deadline_ms) return fail(EBUSY);
      lock.unlock();
      std::this_thread::sleep_for(kPoll);
      lock.lock();
      pass = shard.first;
    }
  }
  return {};
}

}  // namespace voldfs::server
