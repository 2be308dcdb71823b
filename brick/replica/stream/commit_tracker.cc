#include "brick/replica/stream/commit_tracker.h"

#include <algorithm>
#include <chrono>

#include "brick/base/check.h"
#include "brick/base/clock.h"
#include "brick/replica/stream/limits.h"

namespace voldfs::replica {
namespace {

// Only an awaited secondary may get updates that copy data. Any other would have no vote in the conflict that arises if
// its copy of the source differs.
bool takes_copies(const FollowerState& follower, uint64_t link_features) {
  return follower.is_awaited && (link_features & kLinkCopies) != 0;
}

}  // namespace

template <class Predicate>
bool CommitTracker::all_awaited(Predicate holds) const {
  return std::all_of(followers_.begin(), followers_.end(),
                     [&](const auto& follower) { return !follower.second.is_awaited || holds(follower.second); });
}

CommitTracker::Entry& CommitTracker::entry(const Id& voter) {
  const auto [found, is_new] = followers_.try_emplace(voter);
  if (is_new) found->second.kept_after = buffer_.first().index;
  return found->second;
}

void CommitTracker::wake_senders() {
  const uint64_t last = buffer_.last().index;
  if (std::exchange(flushed_, last) == last) return;
  for (const auto& [voter, follower] : followers_)
    if (follower.link != nullptr && follower.middle.is_none()) follower.link->wake();
}

void CommitTracker::update_gate() {
  uint64_t applied = UINT64_MAX;
  for (const auto& [voter, follower] : followers_)
    if (follower.is_awaited) applied = std::min(applied, follower.report.applied);
  gate_.confirmed(applied);
}

void CommitTracker::flush() {
  const MutexLock lock(mutex_);
  wake_senders();
}

bool CommitTracker::await_commit(uint64_t index) {
  MutexLock lock(mutex_);
  wake_senders();
  const auto has_applied = [index](const Entry& follower) { return follower.report.applied >= index; };
  for (;;) {
    changed_.wait(lock,
                  [&]() REQUIRES(mutex_) { return is_closed_ || (in_sync_ >= minimum_ && all_awaited(has_applied)); });
    if (is_closed_) return false;
    const size_t copies =
        1 + std::ranges::count_if(followers_, [&](const auto& each) { return has_applied(each.second); });
    CHECK(copies >= in_sync_ && copies >= minimum_);  // COMMIT, Minimum
    if (has_lease_()) return true;
    changed_.wait_for(lock, std::chrono::milliseconds(kRecheckMs));
  }
}

bool CommitTracker::await_synced(uint64_t index) {
  MutexLock lock(mutex_);
  wake_senders();
  const auto has_synced = [index](const Entry& follower) {
    const Report& report = follower.report;
    return report.applied >= index && !std::binary_search(report.syncing.begin(), report.syncing.end(), index);
  };
  changed_.wait(lock, [&]() REQUIRES(mutex_) { return is_closed_ || all_awaited(has_synced); });
  return !is_closed_;
}

CommitTracker::Tally CommitTracker::tally(const RangeDigest& own) const {
  const MutexLock lock(mutex_);
  Tally tally;
  for (const auto& [voter, follower] : followers_) {
    if (!takes_copies(follower, follower.features)) continue;
    const auto found = follower.digests.find(own.index);
    if (found == follower.digests.end()) ++tally.missing;
    else ++(found->second == own.digest ? tally.same : tally.different);
  }
  return tally;
}

bool CommitTracker::do_all_take_copies(Reflinks reflinks) const {
  const MutexLock lock(mutex_);
  if (is_closed_) return false;  // The term is over, so a conflict could not be resolved.
  return std::ranges::all_of(followers_, [&, first = buffer_.first().index](const auto& each) {
    const Entry& follower = each.second;
    if (!follower.is_streaming) return follower.kept_after < first;
    return takes_copies(follower, follower.features) &&
           (reflinks == Reflinks::kNone || follower.report.reflinks == reflinks);
  });
}

void CommitTracker::reserve_backlog(size_t bytes) {
  MutexLock lock(mutex_);
  const auto holds_writers = [this, bytes](const auto& entry) REQUIRES(mutex_) {
    const Entry& follower = entry.second;
    const bool catches_up = follower.is_streaming && !follower.is_slow &&
                            boottime_ms() - follower.progressed_ms < kCatchUpMs &&
                            boottime_ms() - follower.disk_moved_ms < kCatchUpMs;
    if (!follower.is_awaited && !catches_up) return false;
    return (bytes != 0 && follower.report.unwritten_bytes > kUnwrittenBytesMax) ||
           buffer_.bytes_after(follower.report.applied) + reserved_bytes_ > kBacklogMax;
  };
  while (!is_closed_ && std::ranges::any_of(followers_, holds_writers)) {
    wake_senders();
    changed_.wait_for(lock, std::chrono::milliseconds(kRecheckMs));
  }
  reserved_bytes_ += bytes;
}

void CommitTracker::release_backlog(size_t bytes) {
  const MutexLock lock(mutex_);
  reserved_bytes_ -= bytes;
}

bool CommitTracker::drain(int64_t timeout_ms) {
  MutexLock lock(mutex_);
  wake_senders();
  const auto has_all = [last = flushed_](const Entry& follower) { return follower.report.applied >= last; };
  const auto is_done = [&](const Entry& follower) { return !follower.is_streaming || has_all(follower); };
  changed_.wait_for(lock, std::chrono::milliseconds(timeout_ms),
                    [&]() REQUIRES(mutex_) { return all_awaited(is_done); });
  return all_awaited(has_all);
}

bool CommitTracker::is_serving() const {
  const MutexLock lock(mutex_);
  // Replies also wait for a disconnected secondary that cannot be removed, so only connected secondaries count.
  const auto is_there = [](const auto& follower) { return follower.second.is_awaited && follower.second.is_streaming; };
  const auto there = static_cast<size_t>(std::count_if(followers_.begin(), followers_.end(), is_there));
  return !is_closed_ && in_sync_ >= minimum_ && there + 1 >= minimum_ && has_lease_();
}

bool CommitTracker::may_have_served() const {
  const MutexLock lock(mutex_);
  return may_have_served_;
}

std::optional<server::ReplicaSet::Room> CommitTracker::least_room() const {
  const MutexLock lock(mutex_);
  std::optional<server::ReplicaSet::Room> least;
  for (const auto& [voter, follower] : followers_) {
    if (!follower.is_awaited || follower.reported_ms == 0) continue;
    const server::ReplicaSet::Room& room = follower.report.room;
    if (!least) least = room;
    least->file_system = std::min(least->file_system, room.file_system);
    if (room.bytes_free < least->bytes_free) least->bytes = room.bytes, least->bytes_free = room.bytes_free;
    if (room.inodes_free < least->inodes_free) least->inodes = room.inodes, least->inodes_free = room.inodes_free;
  }
  return least;
}

void CommitTracker::close() {
  const MutexLock lock(mutex_);
  is_closed_ = true;
  for (auto& [voter, follower] : followers_) follower.set_middle({});
  gate_.open_permanently();
  changed_.notify_all();
}

bool CommitTracker::is_closed() const {
  const MutexLock lock(mutex_);
  return is_closed_;
}

void CommitTracker::set_awaited(const View& stored, std::span<const Id> joining) {
  const MutexLock lock(mutex_);
  for (auto& [voter, follower] : followers_)
    follower.is_awaited &= std::find(joining.begin(), joining.end(), voter) != joining.end();
  for (const Id& voter : stored.in_sync)
    if (voter != stored.primary) entry(voter).is_awaited = true;
  // A replaced disk never returns. Its entry would hold records in the buffer, and keep copies out of the stream.
  for (const Id& voter : std::exchange(voters_, stored.voters)) {
    const auto found = followers_.find(voter);
    if (found != followers_.end() && std::ranges::count(voters_, voter) == 0 && !found->second.is_awaited &&
        !found->second.is_streaming)
      followers_.erase(found);
  }
  minimum_ = stored.min_in_sync;
  may_have_served_ |= minimum_ < 2;
  in_sync_ = stored.in_sync.size();
  update_gate();
  changed_.notify_all();
}

bool CommitTracker::begin_awaiting(const Id& voter) {
  const MutexLock lock(mutex_);
  Entry& follower = entry(voter);
  if (!follower.is_streaming) return false;
  follower.is_awaited = true;
  follower.awaited_after = buffer_.last().index;
  wake_senders();
  return true;
}

std::optional<ResendBuffer::Cursor> CommitTracker::attach(Link& link, Position position) {
  const MutexLock lock(mutex_);
  const auto cursor = buffer_.find(position);
  if (!cursor) return std::nullopt;
  Entry& follower = entry(link.peer());
  if (buffer_.has_copy_after(position.index) && !takes_copies(follower, link.features())) return std::nullopt;
  if (buffer_.has_clone_after(position.index) && !(link.features() & kLinkClones)) return std::nullopt;
  may_have_served_ = true;
  follower.link = &link;
  follower.features = link.features();
  follower.middle = {};
  follower.is_streaming = true;
  follower.kept_after = position.index;
  follower.report.is_stopping = 0;
  follower.report.reflinks = Reflinks::kNone;
  return cursor;
}

void CommitTracker::detach(const Id& voter) {
  const MutexLock lock(mutex_);
  Entry& follower = entry(voter);
  follower.link = nullptr;
  follower.middle = {};
  follower.is_streaming = false;
  changed_.notify_all();
}

void CommitTracker::take_report(const Id& voter, Report report) {
  MutexLock lock(mutex_);
  Entry& follower = entry(voter);
  follower.reported_ms = boottime_ms();
  follower.kept_after = report.applied;
  const Report before = std::exchange(follower.report, std::move(report));
  const Report& now = follower.report;
  const bool has_advanced = now.applied > before.applied;
  if (has_advanced || now.applied >= flushed_) follower.progressed_ms = follower.reported_ms;
  const bool was_congested = before.unwritten_bytes > kUnwrittenBytesMax;
  const bool has_same_sync = !before.syncing.empty() && !now.has_completed(before.syncing.front());
  if (!has_same_sync && !(was_congested && now.unwritten_bytes >= before.unwritten_bytes))
    follower.disk_moved_ms = follower.reported_ms;
  update_gate();

  // Waking the waiters is useless if another secondary still lacks the records that this one has just applied.
  const bool was_last = all_awaited([&](const Entry& other) { return other.report.applied > before.applied; });
  const bool wakes = was_last || !has_advanced || was_congested || !before.syncing.empty() || is_closed_;
  lock.unlock();
  if (wakes) changed_.notify_all();
}

void CommitTracker::take_digest(const Id& voter, const RangeDigest& read) {
  const MutexLock lock(mutex_);
  auto& digests = entry(voter).digests;
  digests[read.index] = read.digest;
  if (digests.size() > kRangeDigestsMax) digests.erase(digests.begin());
}

void CommitTracker::set_slow(const Id& voter, bool is_slow) {
  const MutexLock lock(mutex_);
  if (const auto found = followers_.find(voter); found != followers_.end()) found->second.is_slow = is_slow;
}

void CommitTracker::set_middle(const Id& voter, const Id& middle) {
  const MutexLock lock(mutex_);
  const auto found = followers_.find(voter);
  if (found != followers_.end() && (found->second.features & kLinkChain) && !is_closed_)
    found->second.set_middle(middle);
}

Id CommitTracker::middle_of(const Id& voter) const {
  const MutexLock lock(mutex_);
  return followers_.at(voter).middle;
}

uint64_t CommitTracker::flushed() const {
  const MutexLock lock(mutex_);
  return flushed_;
}

void CommitTracker::keep_after(const Id& voter, uint64_t index) {
  const MutexLock lock(mutex_);
  entry(voter).kept_after = index;
}

uint64_t CommitTracker::trim() {
  const MutexLock lock(mutex_);
  const uint64_t first = buffer_.first().index;
  uint64_t unneeded = buffer_.last().index;
  for (const auto& [voter, follower] : followers_)
    if (follower.kept_after >= first) unneeded = std::min(unneeded, follower.kept_after);
  buffer_.trim(unneeded);
  return unneeded;
}

FollowerState CommitTracker::follower(const Id& voter) const {
  const MutexLock lock(mutex_);
  const auto found = followers_.find(voter);
  return found == followers_.end() ? FollowerState{} : static_cast<const FollowerState&>(found->second);
}

}  // namespace voldfs::replica
