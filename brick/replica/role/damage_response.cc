#include "brick/replica/role/damage_response.h"

#include <spdlog/spdlog.h>

#include <thread>

#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/salvage.h"
#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/stream/limits.h"
#include "brick/replica/verify/limits.h"
#include "brick/store/disk/credentials.h"

namespace voldfs::replica {

DamageResponse::DamageResponse(Term& term, Membership& membership, Verifier& verifier,
                               std::function<void(const Id&)> hand_over,
                               std::function<Result<void>(const InodeKey&)> adopt)
    : term_(term),
      membership_(membership),
      verifier_(verifier),
      hand_over_(std::move(hand_over)),
      opener_(term),
      touches_(term, membership, verifier,
               {std::bind_front(&DamageResponse::compare, this), std::move(adopt),
                std::bind_front(&DamageResponse::hand_over_for, this)}) {}

bool DamageResponse::admits(const InodeKey& key) {
  if (term_.context.copy.quarantine().mark_of(key) != Mark::kWithheld) return true;
  hand_over_for(key, await_reader({Item::Kind::kAttributes, key}, true));
  return false;
}

void DamageResponse::met_unreadable(const Item& item) {
  mark(item);
  hand_over_for(item.inode, await_reader(item, true));
}

// A crash leaves such records too, but no replica in sync has their inodes.
bool DamageResponse::met_lost(const InodeKey& key) {
  const Item item{Item::Kind::kAttributes, key};
  const bool is_marked = term_.context.copy.quarantine().mark_of(key) != Mark::kNone;
  const Id reader = await_reader(item, is_marked);
  if (reader.is_none()) return is_marked;
  mark(item);
  hand_over_for(key, reader);
  return true;
}

void DamageResponse::suspect(const InodeKey& key) {
  verifier_.suspect(key);
  wait_while([&] { return verifier_.is_suspected(key); }, boottime_ms() + term_.context.patience.silence_ms);
  if (term_.commits.is_closed()) term_.sequencer.cut();  // or the successor would replay what this copy has answered
}

Result<void> DamageResponse::judge_copies(const Item& item, bool skips_busy) {
  const store::RootScope root;
  // It is about to connect, or to be removed.
  const auto is_missing = [](const MemberState& member) { return member.is_in_sync && !member.can_succeed(); };
  if (std::ranges::any_of(membership_.members(), is_missing)) return fail(EBUSY);
  const auto found = compare({.keys = {item.inode}, .begin = item.begin, .end = item.end, .skips_busy = skips_busy});
  if (!found) return fail(found.error());
  const auto& [voters, difference] = *found;
  if (!difference) return {};
  const std::vector<Mark> marks = judge(*difference, voters, {});
  if (difference->evidence[std::ranges::max_element(marks) - marks.begin()].mark == Mark::kNone) suspect(item.inode);
  const auto sound = std::ranges::find(marks, Mark::kNone);
  if (sound == marks.begin()) return {};
  if (sound == marks.end()) return fail(EIO);
  hand_over_for(item.inode, voters[sound - marks.begin()]);
  return fail(EBUSY);
}

// In a tie, clients get the primary's copy. The comparison has had that marked.
Result<void> DamageResponse::doubt_own(const Item& item) {
  bool is_undecided = true;
  do {
    wait_while([&] { return is_undecided = judge_copies(item, /*skips_busy=*/false) == fail(EBUSY); },
               boottime_ms() + term_.context.patience.disk_hang_ms());
  } while (is_undecided && !term_.commits.is_serving() && !term_.commits.is_closed());
  if (!is_undecided) return {};
  if (term_.commits.is_closed()) term_.sequencer.cut();  // as in suspect()
  return fail(EIO);
}

Result<TouchResponse::Compared> DamageResponse::compare(const VerifyScope& scope) {
  auto panel = take_panel();
  if (!panel) return fail(EBUSY);
  TouchResponse::Compared compared{(*panel)->voters(), {}};
  StreamHealHost host(term_, {compared.voters.begin() + 1, compared.voters.end()});
  VerifyProgress progress;
  auto found = verify(term_.context.copy.tree(), **panel, host, progress, scope);
  if (!found) return fail(EBUSY);
  if (!found->differences.empty()) compared.difference = std::move(found->differences.front());
  const MutexLock lock(mutex_);
  spare_panel_.swap(*panel);
  return compared;
}

Result<std::unique_ptr<Panel>> DamageResponse::take_panel() {
  std::vector<Id> voters{term_.context.self()};
  for (const MemberState& member : membership_.members())
    if (member.can_succeed()) voters.push_back(member.peer.voter);
  MutexLock lock(mutex_);
  std::unique_ptr<Panel> spare = std::move(spare_panel_);
  lock.unlock();
  if (spare && spare->voters() == voters) return spare;
  return opener_.open_panel(std::span(voters).subspan(1));
}

void DamageResponse::met_corruption(std::string_view name) {
  if (!term_.context.hand_overs.spend(HandOverCause::kCorruption, 1, term_.context.patience.stable_ms())) return;
  term_.context.copy.tell(path_below("?", std::string(name)), kNeedsFsckReason);
  if (const Id successor = membership_.best_successor(); !successor.is_none()) hand_over_(successor);
}

// Seldom, because the heal begins anew under the successor, which may have damage of its own.
bool DamageResponse::give_way(const Item& damaged) {
  const Id reader = find_reader(damaged);
  if (reader.is_none() || !term_.context.hand_overs.spend(HandOverCause::kDamagedHealSource, 1, kSweepEveryMs))
    return false;
  hand_over_(reader);
  return true;
}

void DamageResponse::mark(const Item& item) {
  LocalCopy& copy = term_.context.copy;
  if (copy.quarantine().mark_of(item.inode) >= Mark::kDamaged) return;
  const store::RootScope root;
  const auto marked = copy.quarantine().raise({.path = path_below(path_of(copy.tree(), item.inode), item.name),
                                               .reason = kUnreadableReason,
                                               .inode = item.inode});
  if (!marked) spdlog::warn("dispute_unwritten error={}", marked.error().code);
}

Id DamageResponse::find_reader(const Item& item) {
  const store::RootScope root;
  const Probe probe = Probe::of(item);
  for (const MemberState& member : membership_.members()) {
    if (!member.can_succeed() || term_.commits.is_closed()) continue;
    const auto readings = opener_.open_panel({&member.peer.voter, 1}).and_then([&](const auto& panel) {
      return panel->read({&probe, 1}, 1);
    });
    const Reading theirs = readings ? readings->front().front() : Reading{};
    const bool is_withheld_entry = !item.name.empty() && theirs.weight == 1;
    if (theirs.is_readable() && !is_withheld_entry) return member.peer.voter;
  }
  return {};
}

Id DamageResponse::await_reader(const Item& item, bool also_healed) {
  const auto is_coming = [&](const MemberState& member) {
    if (member.can_succeed() || member.health == Health::kFailed) return false;
    return also_healed || (member.is_in_sync && member.health == Health::kPending);
  };
  const auto is_any_coming = [&] { return std::ranges::any_of(membership_.members(), is_coming); };
  const bool was_complete = !is_any_coming();
  if (const Id reader = find_reader(item); !reader.is_none() || was_complete) return reader;
  wait_while(is_any_coming, began_ms_ + term_.context.patience.stall_ms());
  return find_reader(item);
}

void DamageResponse::hand_over_for(const InodeKey& key, const Id& reader) {
  const Patience& patience = term_.context.patience;
  // The request for which the last primary has handed over gets its turn first.
  wait_while([&] { return !reader.is_none(); }, began_ms_ + patience.recovery_ms());
  if (term_.commits.is_closed()) term_.sequencer.cut();  // as in suspect()
  else if (!reader.is_none() && term_.context.hand_overs.spend(HandOverCause::kDamagedInode, kHandOversPerInodeMax,
                                                               patience.stable_ms(), key))
    hand_over_(reader);
}

void DamageResponse::wait_while(const std::function<bool()>& holds, int64_t until_ms) const {
  while (boottime_ms() < until_ms && !term_.commits.is_closed() && holds())
    std::this_thread::sleep_for(std::chrono::milliseconds(kRecheckMs));
}

}  // namespace voldfs::replica
