#include "brick/replica/role/repairer.h"

#include <spdlog/spdlog.h>

#include "brick/replica/heal/salvage.h"
#include "brick/replica/role/dispute.h"
#include "brick/replica/tree/item_codec.h"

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

std::vector<std::byte> encode_repairs(std::span<const Judged> all, size_t target) {
  std::vector<std::byte> encoded;
  for (const Judged& judged : all) {
    if (!judged.repairs(0, target)) continue;
    for (const auto& [probe, readings] : judged.difference.mismatches)
      encode_items(std::array{Item{probe.kind, probe.inode, {}, probe.begin, probe.end}}, encoded);
  }
  return encoded;
}

}  // namespace

Result<std::vector<Judged>> Repairer::mark(Panel& panel, std::vector<Difference> differences,
                                           const std::set<InodeKey>& marked, const Id& source) {
  std::vector<Judged> all;
  all.reserve(differences.size());
  for (Difference& difference : differences) {
    spdlog::warn("replicas_differ path={:?} what={}", difference.path(), difference.what());
    std::vector<Mark> marks = judge(difference, panel.voters(), source);
    if (marks[0] >= Mark::kDamaged && marks[0] > difference.evidence[0].mark) hooks_.redate(difference.inode);
    all.push_back({std::move(difference), std::move(marks)});
  }
  // The primary comes last, because a request that meets its mark ends the term.
  for (size_t replica = panel.voters().size(); replica-- > 0;) {
    std::vector<QuarantineEntry> entries;
    std::set<InodeKey> sound = marked;
    for (const Judged& judged : all) {
      if (judged.marks[replica] == Mark::kNone) continue;
      const Difference& difference = judged.difference;
      entries.push_back({.path = difference.path(),
                         .reason = reason_for(judged, replica),
                         .inode = difference.inode,
                         .mark = judged.marks[replica]});
      sound.erase(difference.inode);
    }
    for (const InodeKey& key : sound) entries.push_back({.inode = key, .mark = Mark::kNone});
    if (const auto done = panel.mark(replica, entries); !done) return fail(done.error());
  }
  std::vector<InodeKey> misread;
  for (const Judged& judged : all)
    if (may_have_served_wrong_bytes(judged)) misread.push_back(judged.difference.inode);
  if (!misread.empty()) hooks_.invalidate(misread);
  return all;
}

Result<bool> Repairer::step(const Panel& panel, std::span<const Judged> all, std::span<const InodeKey> grown) {
  const auto next = plan_repair(all, panel.voters().size(), can_spare_a_replica());
  if (!grown.empty()) term_.context.copy.examined().sweeps.request();
  if (!next) {
    for (const InodeKey& dir : grown)
      if (const auto adopted = hooks_.adopt(dir); !adopted) return fail(adopted.error());
    return !grown.empty();
  }
  const Id& voter = panel.voters()[next->replica];
  if (next->action == RepairStep::Action::kHeal) {
    membership_.excuse(voter);
    return opener_.open_verification(voter, encode_repairs(all, next->replica)).map([](const auto&) { return true; });
  }
  hooks_.hand_over(voter, !panel.has_disputes());
  return true;
}

// A repair would queue behind another replica's heal, and the set might stand still for so long.
bool Repairer::can_spare_a_replica() const {
  const std::optional<View> view = term_.context.voter.state().led;
  const auto is_returning = [](const MemberState& each) {
    return !each.can_succeed() && each.health != Health::kFailed;
  };
  return view &&
         (view->in_sync.size() > view->min_in_sync || std::ranges::none_of(membership_.members(), is_returning));
}

}  // namespace voldfs::replica
