#include "brick/replica/role/mount_reach.h"

#include <algorithm>
#include <set>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/encoding.h"

namespace voldfs::replica {
namespace {

constexpr uint64_t kReportHasSteppedDown = 1;
// A limit is needed because other hand-overs, such as one to a full replica, may keep bringing the role back.
constexpr int kStepDownsInARowMax = 3;

// Counts the hosts that a hand-over might cut off. Mounts on the servers do not count, because they use the replicas'
// own network and reach any primary.
size_t hosts_at_stake(const std::map<Id, std::string>& heard, std::span<const AddressList> servers) {
  std::set<std::string> hosts;
  for (const auto& mount : heard) {
    const auto has_it = [&](const AddressList& server) { return server.contains(mount.second); };
    if (!mount.second.empty() && std::ranges::none_of(servers, has_it)) hosts.insert(mount.second);
  }
  return hosts.size();
}

}  // namespace

std::vector<std::byte> MountReach::report() const {
  bool has_stepped_down = own_.misses_mounts();
  {
    const MutexLock lock(mutex_);
    has_stepped_down |= has_stepped_down_within(timeouts_.step_down_notice_ms());
  }
  std::vector<std::byte> bytes;
  encoding::put(bytes, has_stepped_down ? kReportHasSteppedDown : uint64_t{0});
  for (const Searcher& searcher : own_.mounts()) encoding::put(bytes, searcher);
  return bytes;
}

void MountReach::take_report(const Id& from, std::span<const std::byte> bytes) {
  uint64_t flags = 0;
  if (!encoding::take(bytes, flags) || bytes.size() % sizeof(Searcher) != 0) return;
  Heard heard{boottime_ms(), (flags & kReportHasSteppedDown) != 0};
  for (Searcher searcher; encoding::take(bytes, searcher);) heard.searchers.push_back(searcher);
  const MutexLock lock(mutex_);
  std::erase_if(reports_, [this](const auto& each) REQUIRES(mutex_) { return fresh_report(each.first) == nullptr; });
  reports_[from] = std::move(heard);
}

const MountReach::Heard* MountReach::fresh_report(const Id& voter) const {
  const auto found = reports_.find(voter);
  const bool is_fresh = found != reports_.end() && boottime_ms() - found->second.at_ms < timeouts_.silence_ms;
  return is_fresh ? &found->second : nullptr;
}

bool MountReach::has_stepped_down_within(int64_t period_ms) const {
  return stepped_down_ms_ && boottime_ms() - *stepped_down_ms_ < period_ms;
}

bool MountReach::is_searching(const Id& client) const {
  if (std::ranges::count(own_.mounts(), client, &Searcher::client) != 0) return true;
  const MutexLock lock(mutex_);
  return std::ranges::any_of(reports_, [&](const auto& each) REQUIRES(mutex_) {
    return fresh_report(each.first) && std::ranges::count(each.second.searchers, client, &Searcher::client) != 0;
  });
}

bool MountReach::is_any_searching_elsewhere() const {
  const MutexLock lock(mutex_);
  return std::ranges::any_of(reports_, [](const auto& each) { return !each.second.searchers.empty(); });
}

bool MountReach::has_stepped_down(const Id& voter) const {
  const MutexLock lock(mutex_);
  const Heard* const heard = fresh_report(voter);
  return heard != nullptr && heard->has_stepped_down;
}

std::optional<MountReach::Successor> MountReach::better_reached(std::span<const Id> candidates,
                                                                const std::map<Id, std::string>& heard,
                                                                std::span<const AddressList> servers) const {
  // These mounts reach this replica, so another primary would not help them.
  std::set<Id> asking_here;
  for (const Searcher& searcher : own_.mounts()) asking_here.insert(searcher.client);
  const size_t served = hosts_at_stake(heard, servers);
  std::optional<Successor> best;
  bool has_best_stepped_down = false;
  const MutexLock lock(mutex_);
  if (step_downs_in_a_row_ >= kStepDownsInARowMax && has_stepped_down_within(timeouts_.stable_ms()))
    return std::nullopt;
  for (const Id& voter : candidates) {
    const Heard* const report = fresh_report(voter);
    if (report == nullptr) continue;
    Successor successor{voter, {}};
    std::set<uint64_t> hosts;
    for (const Searcher& searcher : report->searchers) {
      if (asking_here.contains(searcher.client) || heard.contains(searcher.client)) continue;
      successor.mounts.push_back(searcher);
      hosts.insert(searcher.host);
    }
    successor.hosts = hosts.size();
    if (successor.hosts <= served) continue;
    // A single host never moves the role back to a replica that has stepped down. Several hosts can, but only after a
    // delay.
    if (report->has_stepped_down && (successor.hosts == 1 || has_stepped_down_within(timeouts_.stable_ms()))) continue;
    if (best && std::pair(successor.hosts, !report->has_stepped_down) <= std::pair(best->hosts, !has_best_stepped_down))
      continue;
    best = std::move(successor);
    has_best_stepped_down = report->has_stepped_down;
  }
  return best;
}

void MountReach::step_down_for(Successor successor) {
  own_.miss(std::move(successor.mounts));
  const MutexLock lock(mutex_);
  step_downs_in_a_row_ = has_stepped_down_within(timeouts_.stable_ms()) ? step_downs_in_a_row_ + 1 : 1;
  stepped_down_ms_ = boottime_ms();
}

}  // namespace voldfs::replica
