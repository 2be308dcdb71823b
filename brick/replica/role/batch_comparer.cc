#include "brick/replica/role/batch_comparer.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "brick/replica/heal/inode_path.h"
#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/verify/limits.h"

namespace voldfs::replica {

namespace {

// An inode with a withheld copy is ranked together with its data, which a sweep has not read.
bool is_marked_already(const Difference& difference) {
  const auto is_withheld = [](const Evidence& each) { return each.mark == Mark::kWithheld && !each.needs_fsck; };
  return std::ranges::any_of(difference.evidence, is_withheld);
}

}  // namespace

double share_of(uint64_t part, uint64_t whole) {
  return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(whole, 1));
}

BatchComparer::BatchComparer(Term& term, Membership& membership, DamageResponse& damage, VerifierState& state)
    : term_(term),
      membership_(membership),
      damage_(damage),
      state_(state),
      schedule_(term.context.copy.as_compared_copy().sweeps),
      opener_(term) {}

bool BatchComparer::update_participants() {
  const Participants now = current_participants(membership_);
  if (std::exchange(participants_, now) == now) return false;
  participants_since_ms_ = boottime_ms();
  return true;
}

Explained<std::unique_ptr<ComparisonGroup>> BatchComparer::connect() {
  std::vector<Id> voters;
  for (const auto& [voter, health, streams] : participants_)
    if (health == Health::kCurrent) voters.push_back(voter);
  if (voters.empty()) return nullptr;
  auto group = opener_.open_group(voters);
  if (!group) return explain("A replica cannot be reached for the comparison. Try again when it is available.");
  return std::move(*group);
}

Result<void> BatchComparer::compare_keys(ComparisonGroup& group, const std::set<InodeKey>& keys,
                                         const std::set<InodeKey>& marked) {
  VerifyProgress progress;
  Found found;
  for (InodeKey from = store::kRootKey; from != kEndOfKeys;) {
    const auto end = compare(group, {.from = from, .keys = keys}, marked, progress, found);
    if (!end) return fail(end.error());
    from = *end;
  }
  return repair(group, found);
}

Result<void> BatchComparer::walk(ComparisonGroup& group, WalkSlice::Plan plan, VerifyProgress& progress, Found& found) {
  plan.is_interrupted = [this] { return is_interrupted(); };
  WalkSlice slice(group, schedule_, progress, std::move(plan));
  do {
    auto done = compare(group, slice.scope(), {}, progress, found).and_then([&](const InodeKey& end) {
      return slice.advance(end);
    });
    if (!done) return done;
  } while (!slice.is_over());
  return {};
}

Result<void> BatchComparer::repair(ComparisonGroup& group, const Found& found) {
  return damage_.repair(group, found.ranked).map([this](bool has_stepped) { state_.set_awaits_repair(has_stepped); });
}

Result<InodeKey> BatchComparer::compare(ComparisonGroup& group, VerifyScope scope, const std::set<InodeKey>& marked,
                                        VerifyProgress& progress, Found& found) {
  Tree& tree = term_.context.copy.tree();
  StreamHealHost host(term_, {group.voters().begin() + 1, group.voters().end()});
  scope.has_all_copies = group.voters().size() == membership_.members().size() + 1;
  auto comparison = verify(tree, group, host, progress, scope);
  if (!comparison) return fail(comparison.error());
  if (const auto& skipped = comparison->skipped; skipped && found.skipped.empty())
    found.skipped = fmt::format("The comparison skipped {}: {}.", path_of(tree, skipped->first),
                                std::generic_category().message(skipped->second.code));
  if ((!comparison->differences.empty() || !marked.empty()) && has_participant_left()) return fail(ECANCELED);
  if (scope.depth != Depth::kAll) std::erase_if(comparison->differences, is_marked_already);
  // No mark is cleared while a replica is missing, because its copy may be the other side of a tie.
  const std::set compared(marked.lower_bound(scope.from),
                          marked.lower_bound(scope.has_all_copies ? comparison->end : scope.from));
  auto ranked = damage_.mark_copies(group, std::move(comparison->differences), compared, found.source);
  if (!ranked) return fail(ranked.error());
  for (RankedDifference& each : *ranked) {
    if (found.ranked.size() < (finding_of(each, group.voters()).repaired ? kListedInodesMax : kDifferencesMax))
      found.ranked.push_back(std::move(each));
  }
  return comparison->end;
}

bool BatchComparer::is_interrupted() const {
  if (term_.commits.is_closed() || current_participants(membership_) != participants_) return true;
  return state_.has_urgent_request();
}

// The replies that a replica has sent while it was out of sync prove nothing.
bool BatchComparer::has_participant_left() const {
  const Participants now = current_participants(membership_);
  return std::ranges::any_of(participants_, [&](const auto& each) {
    return std::get<Health>(each) == Health::kCurrent && std::ranges::count(now, each) == 0;
  });
}

}  // namespace voldfs::replica
