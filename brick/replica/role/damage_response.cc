#include "brick/replica/role/damage_response.h"

#include <spdlog/spdlog.h>

#include <thread>

#include "brick/replica/heal/foreign_entries.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/salvage.h"
#include "brick/replica/role/dispute.h"
#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/role/verifier.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {
namespace {

const char* reason_for(const Judged& judged, size_t replica) {
  if (judged.marks[replica] == Mark::kTied)
    return "The copies differ, and nothing tells which is sound. Choose one with voldctl volume heal NAME verify source.";
  const auto is_readable = [&](const Mismatch& each) { return each.readings[replica].is_readable(); };
  if (!std::ranges::all_of(judged.difference.mismatches, is_readable)) return kUnreadableReason;
  const bool is_touched = judged.difference.mismatches.front().readings[replica].doubt != Doubt::kNone;
  return is_touched ? kTouchedReason : kOutvotedReason;
}

// A secondary serves no local read of a copy whose attributes differ, or that is marked.
bool may_have_served_wrong_bytes(const Judged& judged) {
  const Difference& difference = judged.difference;
  const auto is_of_data = [](const Mismatch& each) { return each.probe.kind == Item::Kind::kData; };
  if (judged.marks[0] != Mark::kNone || !std::ranges::all_of(difference.mismatches, is_of_data)) return false;
  for (size_t replica = 1; replica < judged.marks.size(); ++replica) {
    const auto is_readable = [replica](const Mismatch& each) { return each.readings[replica].is_readable(); };
    const bool loses_now = judged.marks[replica] > difference.evidence[replica].mark;
    if (loses_now && std::ranges::any_of(difference.mismatches, is_readable)) return true;
  }
  return false;
}

void pause_for(int64_t ms) { std::this_thread::sleep_for(std::chrono::milliseconds(ms)); }

}  // namespace

DamageResponse::Action DamageResponse::resolve(Occasion occasion, const InodeKey& key, const Examine& examine) {
  const store::RootScope root;
  const Patience& patience = term_.context.patience;
  const int64_t begun_ms = boottime_ms();
  std::vector<Id> voters;
  std::vector<Judged> differences;
  for (DamageFacts facts{occasion};;) {
    if (const std::vector<Id> now = observe(facts); std::exchange(voters, now) != now) facts.differences.reset();
    facts.is_withheld = term_.context.copy.quarantine().mark_of(key) == Mark::kWithheld;
    facts.waited_ms = boottime_ms() - begun_ms;
    const auto [action, applies, replica] = decide(facts, patience);
    if (action == Action::kWait) {
      pause_for(kRecheckMs);
    } else if (action == Action::kExamine) {
      auto found = examine(voters);
      if (found) facts.differences = differences = std::move(*found);
      else if (found.error().code == EAGAIN) pause_for(kRecheckMs);
      else ++facts.failures, pause_for(kRoleTickMs);
    } else if (action == Action::kHandOver) {
      // A heal seldom moves the role, because it begins anew under the successor, which may have damage of its own.
      HandOverBudget& budget = term_.context.hand_overs;
      facts.may_hand_over =
          occasion == Occasion::kHealUnreadable
              ? budget.spend(HandOverCause::kDamagedHealSource, 1, kSweepEveryMs)
              : budget.spend(HandOverCause::kDamagedInode, kHandOversPerInodeMax, patience.stable_ms(), key);
      if (facts.may_hand_over) return hooks_.hand_over_at_once(voters[replica]), action;
    } else {
      // Otherwise the successor would replay the request's error.
      if (facts.is_term_over && occasion != Occasion::kHealUnreadable) term_.sequencer.cut();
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
    if (member.can_succeed()) voters.push_back(member.peer.voter);
  }
  facts.is_term_over = term_.commits.is_closed();
  facts.is_serving = term_.commits.is_serving();
  facts.is_erased = voters.size() == 1 && term_.context.copy.tree().erasure().finds_erased();
  facts.term_ms = boottime_ms() - began_ms_;
  return voters;
}

bool DamageResponse::admits(const InodeKey& key) {
  if (term_.context.copy.quarantine().mark_of(key) != Mark::kWithheld) return true;
  seek_reader(Occasion::kUnusable, {Item::Kind::kAttributes, key});
  return false;
}

void DamageResponse::met_unreadable(const Item& item) {
  mark_unreadable(term_.context.copy.tree(), term_.context.copy.quarantine(), item);
  seek_reader(Occasion::kUnusable, item);
}

bool DamageResponse::met_lost(const InodeKey& key) {
  const bool is_marked = term_.context.copy.quarantine().mark_of(key) != Mark::kNone;
  const Action action = seek_reader(is_marked ? Occasion::kUnusable : Occasion::kLost, {Item::Kind::kAttributes, key});
  return action != Action::kServe && action != Action::kServeUnchecked;
}

void DamageResponse::met_foreign(int dir, const InodeKey& key) {
  quarantine_foreign_entries(term_.context.copy.tree(), term_.context.copy.quarantine(), dir, key, false);
}

void DamageResponse::doubt_others(const InodeKey& key) { verifier_.suspect(key); }

void DamageResponse::met_corruption(std::string_view name) {
  if (!term_.context.hand_overs.spend(HandOverCause::kCorruption, 1, term_.context.patience.stable_ms())) return;
  term_.context.copy.tell(path_below("?", std::string(name)), kNeedsFsckReason);
  if (const Id successor = membership_.best_successor(); !successor.is_none()) hooks_.hand_over_at_once(successor);
}

// Asks one secondary after another, because a read of a bad disk may take long.
DamageResponse::Action DamageResponse::seek_reader(Occasion occasion, const Item& item) {
  return resolve(occasion, item.inode, [&](const std::vector<Id>& voters) {
    const Probe probe = Probe::of(item);
    std::vector<Mark> marks(voters.size(), Mark::kDamaged);
    for (size_t other = 1; other < voters.size(); ++other) {
      const auto readings = opener_.open_panel({&voters[other], 1}).and_then([&](const auto& panel) {
        return panel->read({&probe, 1}, 1);
      });
      const Reading theirs = readings ? readings->front().front() : Reading{};
      const bool is_withheld_entry = !item.name.empty() && theirs.weight == 1;
      if (!theirs.is_readable() || is_withheld_entry) continue;
      if (occasion == Occasion::kLost)
        mark_unreadable(term_.context.copy.tree(), term_.context.copy.quarantine(), item);
      marks[other] = Mark::kNone;
      break;
    }
    return std::vector{Judged{{item.inode, {}, std::vector<Evidence>(voters.size())}, marks}};
  });
}

Result<bool> DamageResponse::check(Occasion occasion, int fd, const InodeKey& key, Doubt tolerated) {
  const store::RootScope root;
  Tree& tree = term_.context.copy.tree();
  if (tree.is_mapped(fd, key)) return true;
  const auto is_touched = [&] { return tree.ctimes().doubt_of(fd, key) > tolerated; };
  if (is_touched()) verifier_.request_sweep();  // whoever has touched one inode has hardly stopped there
  else if (occasion == Occasion::kTouched) occasion = Occasion::kKeyless;
  const Action action = resolve(occasion, key, [&](const std::vector<Id>& voters) -> Result<std::vector<Judged>> {
    if (occasion != Occasion::kKeyless && !is_touched()) return {};  // Another thread has compared it.
    if (const MutexLock lock(mutex_); !comparing_.insert(key).second) return fail(EAGAIN);
    auto differences = compare_touched(voters, fd, key, tolerated);
    const MutexLock lock(mutex_);
    comparing_.erase(key);
    return differences;
  });
  if (action != Action::kServe && action != Action::kServeUnchecked) return fail(EIO);
  return action == Action::kServe;
}

// A large file is served while the Verifier compares its data.
Result<std::vector<Judged>> DamageResponse::compare_touched(const std::vector<Id>& voters, int fd, const InodeKey& key,
                                                            Doubt tolerated) {
  LocalCopy& copy = term_.context.copy;
  const auto stat = read_stat(fd);
  if (!stat) return fail(stat.error());
  const bool needs_data = tolerated < Doubt::kData;
  const bool is_large = stat->size > kVouchedBytesMax;
  auto found = compare(
      voters, {.depth = needs_data && !is_large ? Depth::kAll : Depth::kMetadata, .keys = {key}, .weighs = !is_large});
  if (!found) return found;
  if (!found->empty() && found->front().has_primary_lost()) {
    const Judged& lost = found->front();
    const std::string path = lost.difference.path().empty() ? path_of(copy.tree(), key) : lost.difference.path();
    copy.quarantine().raise_or_log({.path = path, .reason = kTouchedReason, .inode = key, .mark = lost.marks[0]});
    return found;
  }
  if (!found->empty() || (needs_data && is_large)) verifier_.suspect(key);
  const auto lowered = copy.tree().ctimes().lower_doubt(key, stat->size == 0 ? Doubt::kUnconfirmed : tolerated);
  return lowered ? std::move(found) : fail(lowered.error());
}

// A part of a file proves too little for a mark. So the Verifier compares all of it, and is given a moment for that.
Result<void> DamageResponse::check_range(Occasion occasion, const Item& item) {
  const Action action = resolve(occasion, item.inode, [&](const std::vector<Id>& voters) {
    auto found = compare(
        voters,
        {.keys = {item.inode}, .begin = item.begin, .end = item.end, .skips_busy = occasion == Occasion::kMove});
    if (!found || found->empty()) return found;
    const auto& [difference, marks] = found->front();
    if (difference.evidence[std::ranges::max_element(marks) - marks.begin()].mark != Mark::kNone) return found;
    verifier_.suspect(item.inode);
    const int64_t until_ms = boottime_ms() + term_.context.patience.silence_ms;
    while (verifier_.is_suspected(item.inode) && boottime_ms() < until_ms && !term_.commits.is_closed())
      pause_for(kRecheckMs);
    return found;
  });
  if (action == Action::kServe) return {};
  return fail(action == Action::kRetryLater ? EBUSY : EIO);
}

Result<std::vector<Judged>> DamageResponse::compare(const std::vector<Id>& voters, const VerifyScope& scope) {
  MutexLock lock(mutex_);
  Result<std::unique_ptr<Panel>> panel = std::move(spare_panel_);
  lock.unlock();
  if (!*panel || (*panel)->voters() != voters) panel = opener_.open_panel(std::span(voters).subspan(1));
  if (!panel) return fail(EBUSY);
  StreamHealHost host(term_, {voters.begin() + 1, voters.end()});
  VerifyProgress progress;
  auto found = verify(term_.context.copy.tree(), **panel, host, progress, scope);
  if (!found) return fail(EBUSY);
  lock.lock();
  spare_panel_.swap(*panel);
  lock.unlock();
  return judge_all(std::move(found->differences), voters, {});
}

// A defragmenter moves the mtime of a directory, and so does a file that has come and gone. That is no damage.
std::vector<Judged> DamageResponse::judge_all(std::vector<Difference> differences, const std::vector<Id>& voters,
                                              const Id& source) {
  std::vector<Judged> all;
  for (Difference& difference : differences) {
    std::vector<Mark> marks = judge(difference, voters, source);
    if (difference.is_only_of_mtime()) {
      const std::vector<Reading>& readings = difference.mismatches.front().readings;
      const Reading& best = readings[std::ranges::min_element(marks) - marks.begin()];
      const Timestamp own = *readings.front().mtime;
      if (disk_.restore_mtime(difference.inode, own, best.mtime.value_or(own))) {
        verifier_.suspect(difference.inode);  // so that the copies count as untouched again
        continue;
      }
    }
    all.push_back({std::move(difference), std::move(marks)});
  }
  return all;
}

Result<std::vector<Judged>> DamageResponse::mark_copies(Panel& panel, std::vector<Difference> differences,
                                                        const std::set<InodeKey>& marked, const Id& source) {
  std::vector<Judged> all = judge_all(std::move(differences), panel.voters(), source);
  // Clients may have read the wrong copy. Mounts and backups go by the ctime.
  for (const auto& [difference, marks] : all) {
    spdlog::warn("replicas_differ path={:?} what={}", difference.path(), difference.what());
    if (marks[0] >= Mark::kDamaged && marks[0] > difference.evidence[0].mark)
      disk_.redate_at_secondaries(difference.inode);
  }
  // The primary comes last, because a request that meets its mark ends the term.
  for (size_t replica = panel.voters().size(); replica-- > 0;) {
    std::vector<QuarantineEntry> entries;
    std::set<InodeKey> sound = marked;
    for (const Judged& judged : all) {
      if (judged.marks[replica] == Mark::kNone) continue;
      const auto& [difference, marks] = judged;
      entries.push_back({.path = difference.path(), .reason = reason_for(judged, replica), .inode = difference.inode});
      entries.back().mark = marks[replica];
      sound.erase(difference.inode);
    }
    for (const InodeKey& key : sound) entries.push_back({.inode = key, .mark = Mark::kNone});
    if (const auto done = panel.mark(replica, entries); !done) return fail(done.error());
  }
  for (const Judged& judged : all) {
    const auto done = may_have_served_wrong_bytes(judged) ? disk_.redate(judged.difference.inode) : Result<void>();
    if (!done) spdlog::warn("ctime_not_advanced error={}", done.error().code);
  }
  if (std::ranges::any_of(all, may_have_served_wrong_bytes)) hooks_.recall_grants();
  return all;
}

Result<bool> DamageResponse::repair(const Panel& panel, std::span<const Judged> all) {
  const std::optional<View> view = term_.context.voter.state().led;
  DamageFacts facts{.has_spare_copy = view && view->in_sync.size() > view->min_in_sync, .differences = all};
  observe(facts);
  const auto [action, applies, replica] = decide(facts, term_.context.patience);
  const Id& voter = panel.voters()[replica];
  if (action == Action::kHandOver) hooks_.hand_over(voter, !panel.has_disputes());
  if (action != Action::kHeal) return action == Action::kHandOver;
  std::vector<std::byte> items;
  for (const Judged& judged : all) {
    if (!judged.repairs(0, replica)) continue;
    for (const auto& [probe, readings] : judged.difference.mismatches)
      encode_items(std::array{Item{probe.kind, probe.inode, {}, probe.begin, probe.end}}, items);
  }
  membership_.excuse(voter);
  return opener_.open_verification(voter, items).map([](const auto&) { return true; });
}

}  // namespace voldfs::replica
