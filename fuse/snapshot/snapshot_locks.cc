#include "fuse/snapshot/snapshot_locks.h"

#include <sys/file.h>

#include <algorithm>
#include <utility>

#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

bool SnapshotLocks::File::admits(const Flock& wanted) const {
  return std::ranges::none_of(
      held, [&](const Flock& each) { return each.open != wanted.open && (each.is_exclusive || wanted.is_exclusive); });
}

SnapshotLocks::Done SnapshotLocks::File::grant(Flock wanted) {
  std::erase_if(held, [&](const Flock& each) { return each.open == wanted.open; });
  held.push_back({wanted.open, wanted.is_exclusive});
  return std::move(wanted.done);
}

void SnapshotLocks::change(uint64_t file, const std::function<void(File&)>& edit) {
  std::vector<Done> granted;
  {
    const MutexLock lock(mutex_);
    File& locks = files_[file];
    edit(locks);
    for (Flock& each : std::exchange(locks.waiting, {})) {
      if (locks.admits(each)) granted.push_back(locks.grant(std::move(each)));
      else locks.waiting.push_back(std::move(each));
    }
    if (locks.size() == 0) files_.erase(file);
  }
  for (const Done& done : granted) done(0);
}

Result<void> SnapshotLocks::set_record(uint64_t file, const Record& range, bool is_locked) {
  Result<void> outcome;
  change(file, [&](File& locks) {
    std::vector<Record> after;
    Record joined = range;
    for (const Record& each : locks.records) {
      if (each.owner != range.owner || each.start > range.end + 1 || range.start > each.end + 1) {
        after.push_back(each);
      } else if (is_locked) {
        joined.start = std::min(joined.start, each.start);
        joined.end = std::max(joined.end, each.end);
      } else {
        if (each.start < range.start) after.emplace_back(each).end = range.start - 1;
        if (each.end > range.end) after.emplace_back(each).start = range.end + 1;
      }
    }
    if (is_locked) after.push_back(joined);
    if (after.size() > locks.records.size() && locks.size() >= kSnapshotFileLocksMax) outcome = fail(ENOLCK);
    else locks.records = std::move(after);
  });
  return outcome;
}

std::optional<SnapshotLocks::Record> SnapshotLocks::find_record(uint64_t file, const Record& range) const {
  const MutexLock lock(mutex_);
  const auto locks = files_.find(file);
  if (locks == files_.end()) return std::nullopt;
  for (const Record& each : locks->second.records)
    if (each.owner != range.owner && each.start <= range.end && range.start <= each.end) return each;
  return std::nullopt;
}

// As flock(2) says, a conversion first removes the open's lock, and may then fail or wait.
void SnapshotLocks::flock(uint64_t file, uint64_t open, int operation, uint64_t ticket, Done done) {
  Flock wanted{open, (operation & LOCK_EX) != 0, ticket, std::move(done)};
  int error = 0;
  Done answer;
  change(file, [&](File& locks) {
    std::erase_if(locks.held, [open](const Flock& each) { return each.open == open; });
    const bool is_free = locks.admits(wanted);
    if ((operation & LOCK_UN) != 0) {
      answer = std::move(wanted.done);
    } else if (locks.size() >= kSnapshotFileLocksMax || (!is_free && (operation & LOCK_NB) != 0)) {
      error = locks.size() >= kSnapshotFileLocksMax ? ENOLCK : EAGAIN;
      answer = std::move(wanted.done);
    } else if (is_free) {
      answer = locks.grant(std::move(wanted));
    } else {
      locks.waiting.push_back(std::move(wanted));
    }
  });
  if (answer) answer(error);
}

void SnapshotLocks::cancel(uint64_t ticket) {
  Done cancelled;
  {
    const MutexLock lock(mutex_);
    for (auto& [file, locks] : files_) {
      const auto found = std::ranges::find(locks.waiting, ticket, &Flock::ticket);
      if (found == locks.waiting.end()) continue;
      cancelled = std::move(found->done);
      locks.waiting.erase(found);
      break;
    }
  }
  if (cancelled) cancelled(EINTR);
}

void SnapshotLocks::drop_owner(uint64_t file, uint64_t owner) {
  change(file, [owner](File& locks) {
    std::erase_if(locks.records, [owner](const Record& each) { return each.owner == owner; });
  });
}

void SnapshotLocks::drop_open(uint64_t file, uint64_t open) {
  change(file, [open](File& locks) {
    std::erase_if(locks.records, [open](const Record& each) { return each.open == open; });
    std::erase_if(locks.held, [open](const Flock& each) { return each.open == open; });
  });
}

}  // namespace voldfs::fuse
