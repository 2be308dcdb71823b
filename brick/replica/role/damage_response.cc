#include "brick/replica/role/damage_response.h"

#include <spdlog/spdlog.h>

#include <thread>

#include "brick/replica/heal/foreign_entries.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/quarantine_writer.h"
#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/role/update_conflict.h"
#include "brick/replica/role/verifier.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {
namespace {

const char* reason_for(const RankedDifference& ranked, size_t replica) {
  if (ranked.marks[replica] == Mark::kTied)
    return "The copies differ, and voldfs cannot tell which is intact. Choose one with voldctl volume heal NAME verify source.";
  const auto is_readable = [&](const Mismatch& each) { return each.readings[replica].is_readable(); };
  if (!std::ranges::all_of(ranked.difference.mismatches, is_readable)) return kUnreadableReason;
  const bool is_modified_out_of_band =
      ranked.difference.mismatches.front().readings[replica].unverified != UnverifiedLevel::kNone;
  return is_modified_out_of_band ? kOutOfBandReason : kOutvotedReason;
}

// Returns whether a mount may have read wrong data directly from a secondary. That is impossible if the copy's
// attributes differ or if it was already marked, because a secondary serves no reads from such a copy.
bool may_have_served_wrong_bytes(const RankedDifference& ranked) {
  const Difference& difference = ranked.difference;
  const auto is_of_data = [](const Mismatch& each) { return each.probe.kind == Item::Kind::kData; };
  if (ranked.marks[0] != Mark::kNone || !std::ranges::all_of(difference.mismatches, is_of_data)) return false;
  for (size_t replica = 1; replica < ranked.marks.size(); ++replica) {
    const auto is_readable = [replica](const Mismatch& each) { return each.readings[replica].is_readable(); };
    const bool loses_now = ranked.marks[replica] > difference.evidence[replica].mark;
    if (loses_now && std::ranges::any_of(difference.mismatches, is_readable)) return true;
  }
  return false;
}

void pause_for(int64_t ms) { std::this_thread::sleep_for(std::chrono::milliseconds(ms)); }

}  // namespace

DamageResponse::Action DamageResponse::resolve(Trigger trigger, const InodeKey& key, const Examine& examine) {
  const store::RootScope root;
  const Timeouts& timeouts = term_.context.timeouts;
  const int64_t begun_ms = boottime_ms();
  std::vector<Id> voters;
  std::vector<RankedDifference> differences;
  for (DamageFacts facts{trigger};;) {
    if (const std::vector<Id> now = observe(facts); std::exchange(voters, now) != now) facts.differences.reset();
    facts.is_withheld = term_.context.copy.quarantine().mark_of(key) == Mark::kWithheld;
    facts.waited_ms = boottime_ms() - begun_ms;
    const auto [action, applies, replica] = decide(facts, timeouts);
    if (action == Action::kWait) {
      pause_for(kRecheckMs);
    } else if (action == Action::kExamine) {
      auto found = examine(voters);
      if (found) facts.differences = differences = std::move(*found);
      else if (found.error().code == EAGAIN) pause_for(kRecheckMs);
      else ++facts.failures, pause_for(kRoleTickMs);
    } else if (action == Action::kHandOver) {
      // A heal may move the role only rarely, because it restarts under the successor, which may have damage of its
      // own.
      HandOverBudget& budget = term_.context.hand_overs;
      facts.may_hand_over =
          trigger == Trigger::kHealUnreadable
              ? budget.spend(HandOverCause::kDamagedHealSource, 1, kSweepEveryMs)
              : budget.spend(HandOverCause::kDamagedInode, kHandOversPerInodeMax, timeouts.stable_ms(), key);
      if (facts.may_hand_over) return hooks_.hand_over_at_once(voters[replica]), action;
    } else {
      // Cut the stream, or the successor would repeat the request's error instead of running the request again.
      if (facts.is_term_over && trigger != Trigger::kHealUnreadable) term_.sequencer.cut();
      return action;
    }
  }
}

std::vector<Id> DamageResponse::observe(DamageFacts& facts) const {
  std::vector<Id> voters{term_.context.self()};
  facts.secondaries.clear();
  for (const MemberState& member : membership_.members()) {
    facts.secondaries.push_back({member.is_in_sync, member.health, !member.peer.heal.error.empty(),
                                 boottime_ms() - member.peer.phase_began_ms});
    if (member.can_take_over()) voters.push_back(member.peer.voter);
  }
  facts.is_term_over = term_.commits.is_closed();
  facts.is_serving = term_.commits.is_serving();
  facts.is_erased = voters.size() == 1 && term_.context.copy.tree().metadata_watch().check_erased();
  facts.term_ms = boottime_ms() - began_ms_;
  return voters;
}

bool DamageResponse::admits(const InodeKey& key) {
  if (term_.context.copy.quarantine().mark_of(key) != Mark::kWithheld) return true;
  find_readable_copy(Trigger::kUnusable, {Item::Kind::kAttributes, key});
  return false;
}

void DamageResponse::on_unreadable(const Item& item) {
  mark_unreadable(term_.context.copy.tree(), term_.context.copy.quarantine(), item);
  find_readable_copy(Trigger::kUnusable, item);
}

bool DamageResponse::on_lost_inode(const InodeKey& key) {
  const bool is_marked = term_.context.copy.quarantine().mark_of(key) != Mark::kNone;
  const Action action =
      find_readable_copy(is_marked ? Trigger::kUnusable : Trigger::kLost, {Item::Kind::kAttributes, key});
  return action != Action::kServe && action != Action::kServeUnchecked;
}

void DamageResponse::on_foreign_entry(int dir, const InodeKey& key) {
  quarantine_foreign_entries(term_.context.copy.tree(), term_.context.copy.quarantine(), dir, key, false);
}

void DamageResponse::suspect_other_copies(const InodeKey& key) { verifier_.suspect(key); }

void DamageResponse::on_corruption(std::string_view name) {
  if (!term_.context.hand_overs.spend(HandOverCause::kCorruption, 1, term_.context.timeouts.stable_ms())) return;
  term_.context.copy.report_damage(path_below("?", std::string(name)), kNeedsFsckReason);
  if (const Id successor = membership_.best_successor(); !successor.is_none()) hooks_.hand_over_at_once(successor);
}

// Asks one secondary after another, because a read of a bad disk may take long.
DamageResponse::Action DamageResponse::find_readable_copy(Trigger trigger, const Item& item) {
  return resolve(trigger, item.inode, [&](const std::vector<Id>& voters) {
    const Probe probe = Probe::of(item);
    std::vector<Mark> marks(voters.size(), Mark::kDamaged);
    for (size_t other = 1; other < voters.size(); ++other) {
      const auto readings = opener_.open_group({&voters[other], 1}).and_then([&](const auto& group) {
        return group->read({&probe, 1}, 1);
      });
      const Reading theirs = readings ? readings->front().front() : Reading{};
      const bool is_withheld_entry = !item.name.empty() && theirs.weight == 1;
      if (!theirs.is_readable() || is_withheld_entry) continue;
      if (trigger == Trigger::kLost) mark_unreadable(term_.context.copy.tree(), term_.context.copy.quarantine(), item);
      marks[other] = Mark::kNone;
      break;
    }
    return std::vector{RankedDifference{{item.inode, {}, std::vector<Evidence>(voters.size())}, marks}};
  });
}

Result<bool> DamageResponse::check(Trigger trigger, int fd, const InodeKey& key, UnverifiedLevel tolerated) {
  const store::RootScope root;
  Tree& tree = term_.context.copy.tree();
  if (tree.is_mapped(fd, key)) return true;
  const auto is_modified_out_of_band = [&] { return tree.ctimes().unverified_level(fd, key) > tolerated; };
  // A program that has modified one inode has probably modified others too.
  if (is_modified_out_of_band()) verifier_.request_sweep();
  else if (trigger == Trigger::kOutOfBand) trigger = Trigger::kKeyless;
  const Action action =
      resolve(trigger, key, [&](const std::vector<Id>& voters) -> Result<std::vector<RankedDifference>> {
        if (trigger != Trigger::kKeyless && !is_modified_out_of_band()) return {};  // Another thread has compared it.
        if (const MutexLock lock(mutex_); !comparing_.insert(key).second) return fail(EAGAIN);
        auto differences = compare_out_of_band(voters, fd, key, tolerated);
        const MutexLock lock(mutex_);
        comparing_.erase(key);
        return differences;
      });
  if (action != Action::kServe && action != Action::kServeUnchecked) return fail(EIO);
  return action == Action::kServe;
}

// Compares an inode that was modified out of band. A large file is served while the Verifier compares its data.
Result<std::vector<RankedDifference>> DamageResponse::compare_out_of_band(const std::vector<Id>& voters, int fd,
                                                                          const InodeKey& key,
                                                                          UnverifiedLevel tolerated) {
  LocalCopy& copy = term_.context.copy;
  const auto stat = read_stat(fd);
  if (!stat) return fail(stat.error());
  const bool needs_data = tolerated < UnverifiedLevel::kData;
  const bool is_large = stat->size > kVerifyBeforeUseBytesMax;
  auto found = compare(voters, {.depth = needs_data && !is_large ? Depth::kAll : Depth::kMetadata,
                                .keys = {key},
                                .collects_evidence = !is_large});
  if (!found) return found;
  if (!found->empty() && found->front().has_primary_lost()) {
    const RankedDifference& lost = found->front();
    const std::string path = lost.difference.path().empty() ? path_of(copy.tree(), key) : lost.difference.path();
    copy.quarantine().raise_or_log({.path = path, .reason = kOutOfBandReason, .inode = key, .mark = lost.marks[0]});
    return found;
  }
  if (!found->empty() || (needs_data && is_large)) verifier_.suspect(key);
  const auto lowered =
      copy.tree().ctimes().lower_unverified_level(key, stat->size == 0 ? UnverifiedLevel::kUnconfirmed : tolerated);
  return lowered ? std::move(found) : fail(lowered.error());
}

// Comparing a part of a file is not enough to mark a copy. If the part differs, the Verifier is asked to compare the
// whole file, and this function waits briefly for the result.
Result<void> DamageResponse::check_range(Trigger trigger, const Item& item) {
  const Action action = resolve(trigger, item.inode, [&](const std::vector<Id>& voters) {
    auto found = compare(
        voters, {.keys = {item.inode}, .begin = item.begin, .end = item.end, .skips_busy = trigger == Trigger::kMove});
    if (!found || found->empty()) return found;
    const auto& [difference, marks] = found->front();
    if (difference.evidence[std::ranges::max_element(marks) - marks.begin()].mark != Mark::kNone) return found;
    verifier_.suspect(item.inode);
    const int64_t until_ms = boottime_ms() + term_.context.timeouts.silence_ms;
    while (verifier_.is_suspected(item.inode) && boottime_ms() < until_ms && !term_.commits.is_closed())
      pause_for(kRecheckMs);
    return found;
  });
  if (action == Action::kServe) return {};
  return fail(action == Action::kRetryLater ? EBUSY : EIO);
}

Result<std::vector<RankedDifference>> DamageResponse::compare(const std::vector<Id>& voters, const VerifyScope& scope) {
  MutexLock lock(mutex_);
  Result<std::unique_ptr<ComparisonGroup>> group = std::move(spare_group_);
  lock.unlock();
  if (!*group || (*group)->voters() != voters) group = opener_.open_group(std::span(voters).subspan(1));
  if (!group) return fail(EBUSY);
  StreamHealHost host(term_, {voters.begin() + 1, voters.end()});
  VerifyProgress progress;
  auto found = verify(term_.context.copy.tree(), **group, host, progress, scope);
  if (!found) return fail(EBUSY);
  lock.lock();
  spare_group_.swap(*group);
  lock.unlock();
  return rank_all(std::move(found->differences), voters, {});
}

// A directory that differs only in its mtime is not damaged, and is corrected by an ordinary update. A defragmenter
// causes such a difference, and so does a file that was created and removed again.
std::vector<RankedDifference> DamageResponse::rank_all(std::vector<Difference> differences,
                                                       const std::vector<Id>& voters, const Id& source) {
  std::vector<RankedDifference> all;
  for (Difference& difference : differences) {
    std::vector<Mark> marks = rank_copies(difference, voters, source);
    if (difference.is_only_of_mtime()) {
      const std::vector<Reading>& readings = difference.mismatches.front().readings;
      const Reading& best = readings[std::ranges::min_element(marks) - marks.begin()];
      const Timestamp own = *readings.front().mtime;
      if (disk_.restore_mtime(difference.inode, own, best.mtime.value_or(own))) {
        // The next comparison marks the copies as verified.
        verifier_.suspect(difference.inode);
        continue;
      }
    }
    all.push_back({std::move(difference), std::move(marks)});
  }
  return all;
}

Result<std::vector<RankedDifference>> DamageResponse::mark_copies(ComparisonGroup& group,
                                                                  std::vector<Difference> differences,
                                                                  const std::set<InodeKey>& marked, const Id& source) {
  std::vector<RankedDifference> all = rank_all(std::move(differences), group.voters(), source);
  // Clients may have read the wrong copy. A new ctime makes mounts and backup programs read the inode again.
  for (const auto& [difference, marks] : all) {
    spdlog::warn("replicas_differ path={:?} what={}", difference.path(), difference.what());
    if (marks[0] >= Mark::kDamaged && marks[0] > difference.evidence[0].mark)
      disk_.update_ctime_at_secondaries(difference.inode);
  }
  // The primary comes last, because a request that meets its mark ends the term.
  for (size_t replica = group.voters().size(); replica-- > 0;) {
    std::vector<QuarantineEntry> entries;
    std::set<InodeKey> intact = marked;
    for (const RankedDifference& ranked : all) {
      if (ranked.marks[replica] == Mark::kNone) continue;
      const auto& [difference, marks] = ranked;
      entries.push_back({.path = difference.path(), .reason = reason_for(ranked, replica), .inode = difference.inode});
      entries.back().mark = marks[replica];
      intact.erase(difference.inode);
    }
    for (const InodeKey& key : intact) entries.push_back({.inode = key, .mark = Mark::kNone});
    if (const auto done = group.mark(replica, entries); !done) return fail(done.error());
  }
  for (const RankedDifference& ranked : all) {
    const auto done =
        may_have_served_wrong_bytes(ranked) ? disk_.update_ctime(ranked.difference.inode) : Result<void>();
    if (!done) spdlog::warn("ctime_not_advanced error={}", done.error().code);
  }
  if (std::ranges::any_of(all, may_have_served_wrong_bytes)) hooks_.recall_grants();
  return all;
}

Result<bool> DamageResponse::repair(const ComparisonGroup& group, std::span<const RankedDifference> all) {
  const std::optional<View> view = term_.context.voter.state().led;
  DamageFacts facts{.has_spare_copy = view && view->in_sync.size() > view->min_in_sync, .differences = all};
  observe(facts);
  const auto [action, applies, replica] = decide(facts, term_.context.timeouts);
  const Id& voter = group.voters()[replica];
  if (action == Action::kHandOver) hooks_.hand_over(voter, !group.supports_repair());
  if (action != Action::kHeal) return action == Action::kHandOver;
  std::vector<std::byte> items;
  for (const RankedDifference& ranked : all) {
    if (!ranked.repairs(0, replica)) continue;
    for (const auto& [probe, readings] : ranked.difference.mismatches)
      encode_items(std::array{Item{probe.kind, probe.inode, {}, probe.begin, probe.end}}, items);
  }
  membership_.expect_removal(voter);
  return opener_.open_verification(voter, items).map([](const auto&) { return true; });
}

}  // namespace voldfs::replica
