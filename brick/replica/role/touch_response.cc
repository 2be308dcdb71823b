#include "brick/replica/role/touch_response.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <thread>

#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/salvage.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/verify/new_entries.h"
#include "brick/store/disk/credentials.h"

namespace voldfs::replica {

Result<bool> TouchResponse::vouch(int fd, const InodeKey& key, Doubt tolerated, const Id& target) {
  const store::RootScope root;
  Tree& tree = term_.context.copy.tree();
  if (tree.is_mapped(fd, key)) return true;
  const bool is_touched = tree.ctimes().doubt_of(fd, key) > tolerated;
  if (is_touched) verifier_.request_sweep();  // whoever has touched one inode has hardly stopped there
  for (int failures = 0; failures < kVouchTriesMax;
       std::this_thread::sleep_for(std::chrono::milliseconds(failures == 0 ? kRecheckMs : kRoleTickMs))) {
    if (term_.commits.is_closed()) {
      term_.sequencer.cut();  // or the successor would replay this error
      return fail(EIO);
    }
    if (is_touched && tree.ctimes().doubt_of(fd, key) <= tolerated) return true;
    const std::vector<MemberState> members = membership_.members();
    if (std::ranges::none_of(members, &MemberState::can_succeed)) {
      if (!is_one_coming(members, is_touched, target) && !tree.erasure().finds_erased()) return false;
    } else if (const auto compared = compare_in_turn(fd, key, tolerated)) {
      return true;
    } else if (compared.error().code == EBUSY) {
      ++failures;
    } else if (compared.error().code != EAGAIN) {
      return fail(compared.error());
    }
  }
  hooks_.hand_over(key, membership_.best_successor());
  return fail(EIO);
}

// A heal waits only for the heal of an excused replica, and that waits for no other. So no two wait for each other.
bool TouchResponse::is_one_coming(std::span<const MemberState> members, bool is_touched, const Id& target) const {
  const bool is_target_excused = std::ranges::any_of(
      members, [&](const MemberState& each) { return each.peer.voter == target && each.is_excused; });
  return std::ranges::any_of(members, [&](const MemberState& member) {
    if (member.is_in_sync && member.health == Health::kPending) return true;
    if (!is_touched || is_target_excused) return false;
    const bool is_returning = member.health != Health::kFailed && member.peer.heal.error.empty();
    if (is_returning && member.is_excused) return true;
    if (!target.is_none()) return false;
    if (member.is_in_sync || !term_.commits.is_serving()) return true;  // no reply could leave anyway
    return is_returning && boottime_ms() - member.peer.phase_began_ms < term_.context.patience.stall_ms();
  });
}

// EAGAIN: another thread compares it.
Result<void> TouchResponse::compare_in_turn(int fd, const InodeKey& key, Doubt tolerated) {
  if (const MutexLock lock(mutex_); !comparing_.insert(key).second) return fail(EAGAIN);
  auto compared = compare(fd, key, tolerated);
  const MutexLock lock(mutex_);
  comparing_.erase(key);
  return compared;
}

Result<void> TouchResponse::compare(int fd, const InodeKey& key, Doubt tolerated) {
  Tree& tree = term_.context.copy.tree();
  const auto stat = read_stat(fd);
  if (!stat) return fail(stat.error());
  const bool needs_data = tolerated < Doubt::kData;
  const bool is_large = stat->size > kVouchedBytesMax;
  const auto compared = hooks_.compare(
      {.depth = needs_data && !is_large ? Depth::kAll : Depth::kMetadata, .keys = {key}, .weighs = !is_large});
  if (!compared) return fail(compared.error());
  if (compared->voters.size() == 1) return fail(EBUSY);  // the last secondary has just left
  const std::optional<Difference>& difference = compared->difference;
  if (difference && has_only_new_entries(tree, *difference)) return hooks_.adopt(key);
  if (auto judged = difference ? judge_own(*difference, compared->voters) : Result<void>(); !judged) return judged;
  if (difference || (needs_data && is_large)) verifier_.suspect(key);
  return tree.ctimes().lower_doubt(key, stat->size == 0 ? Doubt::kUnconfirmed : tolerated);
}

Result<void> TouchResponse::judge_own(const Difference& difference, std::span<const Id> voters) {
  const std::vector<Mark> marks = judge(difference, voters, {});
  const auto sound = std::ranges::find(marks, Mark::kNone);
  if (sound == marks.begin() || sound == marks.end()) return {};
  LocalCopy& copy = term_.context.copy;
  const std::string path = difference.path().empty() ? path_of(copy.tree(), difference.inode) : difference.path();
  const auto marked =
      copy.quarantine().raise({.path = path, .reason = kTouchedReason, .inode = difference.inode, .mark = marks[0]});
  if (!marked) spdlog::warn("dispute_unwritten error={}", marked.error().code);
  hooks_.hand_over(difference.inode, voters[sound - marks.begin()]);
  return fail(EIO);
}

}  // namespace voldfs::replica
