#include "brick/replica/role/view_plan.h"

#include <algorithm>

namespace voldfs::replica {

namespace {

bool lists_replica(const std::vector<Id>& voters, const Id& replica) {
  return std::ranges::any_of(voters, [&](const Id& voter) { return is_same_replica(voter, replica); });
}

size_t staying_count(const SetGoal& goal) {
  return static_cast<size_t>(std::ranges::count(goal.replicas, false, &ReplicaEntry::is_leaving));
}

Health health_in(const SetFacts& facts, const View& view, const Id& voter) {
  if (voter == view.primary) return Health::kCurrent;
  const auto found = facts.health.find(voter);
  return found == facts.health.end() ? Health::kFailed : found->second;
}

// A replica whose disk was replaced has a new voter id, which takes the place of the old one.
void add_voter(View& next, const Id& voter) {
  if (next.is_voter(voter)) return;
  const auto is_replaced = [&](const Id& other) { return other != voter && is_same_replica(other, voter); };
  std::erase_if(next.voters, is_replaced);
  std::erase_if(next.in_sync, is_replaced);
  next.voters.push_back(voter);
}

void plan_additions(View& next, const SetGoal& goal, const SetFacts& facts) {
  for (const auto& [voter, health] : facts.health) {
    if (health != Health::kCurrent || next.is_in_sync(voter)) continue;
    if (!goal.stays(voter) && !next.is_voter(voter)) continue;
    add_voter(next, voter);
    next.in_sync.push_back(voter);
  }
  for (const Id& voter : facts.reachable)
    if (goal.stays(voter) && goal.find(voter)->is_witness) add_voter(next, voter);
}

// A failed replica stays in sync, and so can still be elected, if the set could not serve without it anyway.
void plan_removals(View& next, const SetFacts& facts) {
  std::erase_if(next.in_sync, [&](const Id& voter) { return health_in(facts, next, voter) == Health::kNeedsHeal; });
  for (const Id& voter : std::vector(next.in_sync))
    if (health_in(facts, next, voter) == Health::kFailed && next.in_sync.size() > next.min_in_sync)
      std::erase(next.in_sync, voter);
}

// Removes leaving replicas. One that is in sync goes only when all remaining data replicas are current. One that
// responds goes only if a majority of the remaining voters respond too.
void plan_departures(View& next, const SetGoal& goal, const SetFacts& facts) {
  const auto answers = [&](const Id& voter) {
    return voter == next.primary || std::ranges::count(facts.reachable, voter) != 0;
  };
  const auto is_uncertain = [&](const Id& voter) {
    return goal.stays(voter) && health_in(facts, next, voter) != Health::kCurrent;
  };
  const bool are_copies_complete = has_all_in_sync(next, goal) && std::ranges::none_of(next.in_sync, is_uncertain);
  std::vector<Id> candidates = next.voters;
  std::ranges::stable_sort(candidates, {}, answers);
  for (const Id& voter : candidates) {
    if (voter == next.primary || goal.stays(voter) || next.voters.size() <= staying_count(goal)) continue;
    if (next.is_in_sync(voter) && !are_copies_complete) continue;
    if (const auto* entry = goal.find(voter); facts.is_primary_damaged && entry && !entry->is_witness && answers(voter))
      continue;
    std::vector<Id> rest = next.voters;
    std::erase(rest, voter);
    if (answers(voter) && 2 * static_cast<size_t>(std::ranges::count_if(rest, answers)) <= rest.size()) continue;
    next.voters = std::move(rest);
    std::erase(next.in_sync, voter);
  }
}

}  // namespace

const ReplicaEntry* SetGoal::find(const Id& voter) const {
  const auto found =
      std::ranges::find_if(replicas, [&](const ReplicaEntry& entry) { return is_same_replica(entry.id, voter); });
  return found == replicas.end() ? nullptr : &*found;
}

bool SetGoal::stays(const Id& voter) const {
  const ReplicaEntry* const entry = find(voter);
  return entry != nullptr && !entry->is_leaving;
}

uint32_t SetGoal::data_replicas() const {
  const auto has_data = [](const ReplicaEntry& entry) { return !entry.is_leaving && !entry.is_witness; };
  return static_cast<uint32_t>(std::ranges::count_if(replicas, has_data));
}

uint32_t SetGoal::min_in_sync() const {
  const uint32_t copies = std::max(data_replicas(), 1U);
  if (min_in_sync_option != 0) return std::min(min_in_sync_option, copies);
  return copies >= 3 ? 2 : 1;
}

View plan_view(const View& stored, const SetGoal& goal, const SetFacts& facts) {
  View next = stored;
  plan_additions(next, goal, facts);
  const auto is_current = [&](const Id& voter) { return health_in(facts, next, voter) == Health::kCurrent; };
  const auto current = static_cast<uint32_t>(std::ranges::count_if(next.in_sync, is_current));
  next.min_in_sync = std::min(goal.min_in_sync(), std::max(next.min_in_sync, current));
  plan_removals(next, facts);
  plan_departures(next, goal, facts);
  return next;
}

bool has_all_in_sync(const View& view, const SetGoal& goal) {
  return std::ranges::all_of(goal.replicas, [&](const ReplicaEntry& entry) {
    return entry.is_leaving || entry.is_witness || lists_replica(view.in_sync, entry.id);
  });
}

bool is_settled(const View& view, const SetGoal& goal) {
  const auto stays = [&](const Id& voter) { return goal.stays(voter); };
  return view.old_voters.empty() && view.voters.size() == staying_count(goal) &&
         std::ranges::all_of(view.voters, stays) && view.min_in_sync == goal.min_in_sync() &&
         has_all_in_sync(view, goal);
}

}  // namespace voldfs::replica
