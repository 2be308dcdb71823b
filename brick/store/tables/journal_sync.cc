#include "brick/store/tables/journal_sync.h"

#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <array>

#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/state/boot.h"

namespace voldfs::store {

JournalSync::JournalSync(int folder, bool is_synced) : folder_(folder), all_pending_until_(is_synced ? 0 : 1) {
  thread_.start("journal-sync", [this, &own = disk()] {
    const DiskScope scope(&own);
    run();
  });
}

void JournalSync::note(uint64_t key) {
  const MutexLock lock(mutex_);
  const size_t before = pending_.size();
  if (before < 2 * kKeysMax) pending_[key] = begun_;
  else all_pending_until_ = begun_ + 1;
  if (before < kKeysMax && pending_.size() == kKeysMax) thread_.notify();
}

bool JournalSync::is_pending(uint64_t key) const {
  const MutexLock lock(mutex_);
  return all_pending_until_ != 0 || pending_.contains(key);
}

// An fsync commits the journal only up to the inode's own last change, so the folder is changed first: in its atime,
// which replicas need not agree on.
Result<void> JournalSync::sync() {
  MutexLock lock(mutex_);
  const uint64_t number = ++begun_;
  lock.unlock();

  constexpr std::array<timespec, 2> kAtimeNow{{{0, UTIME_NOW}, {0, UTIME_OMIT}}};
  const RootScope scope;
  const bool is_done = syncs_all_names(folder_)
                           ? disk().futimens(folder_, kAtimeNow.data()) == 0 && disk().fsync(folder_) == 0
                           : disk().syncfs(folder_) == 0;
  if (!is_done) return fail_errno();

  lock.lock();
  std::erase_if(pending_, [number](const auto& change) { return change.second < number; });
  if (all_pending_until_ <= number) all_pending_until_ = 0;
  return {};
}

uint64_t JournalSync::count() const {
  const MutexLock lock(mutex_);
  return begun_;
}

void JournalSync::run() {
  for (bool has_failed = false; thread_.wait(std::chrono::milliseconds(kPeriod).count());) {
    if (const MutexLock lock(mutex_); pending_.empty() && all_pending_until_ == 0) continue;
    const auto synced = sync();
    if (!synced && !has_failed) spdlog::warn("names_not_synced error={}", synced.error().code);
    has_failed = !synced;
  }
}

}  // namespace voldfs::store
