#include "mgmt/host/set_status.h"

#include <algorithm>
#include <tuple>

#include "mgmt/host/status_fields.h"

namespace voldfs::mgmt {

namespace {

Id reported_id(const Json& value) {
  return value.is_string() ? Id::parse(value.get_ref<const std::string&>()).value_or(Id{}) : Id{};
}

std::vector<Id> replica_ids(const dht::BrickEntry& brick) {
  std::vector<Id> ids;
  ids.reserve(brick.replicas.size());
  for (const ReplicaEntry& replica : brick.replicas) ids.push_back(replica.id);
  return ids;
}

const Json& entry_without_answer(bool is_unsure) {
  static const Json down = {{"online", false}}, unsure = {{"online", false}, {"unsure", true}};
  return is_unsure ? unsure : down;
}

}  // namespace

ReplicaReport ReplicaReport::of(const Json& live) {
  const Json& replica = member_of(live, "replica");
  ReplicaReport report;
  report.id = reported_id(member_of(replica, "id"));
  report.is_primary = text_in(replica, "role") == "primary";
  report.serves = member_of(replica, "serves") == true;
  report.map_version = count_in(live, "map_version").value_or(0);
  const Json &held = member_of(replica, "quarantine"), &newest = member_of(held, "newest");
  report.quarantine = {count_in(held, "disputed").value_or(0),
                       count_in(held, "bytes").value_or(0),
                       count_in(held, "disputed_bytes_max").value_or(0),
                       text_in(newest, "id"),
                       text_in(newest, "path"),
                       text_in(newest, "reason"),
                       count_in(held, "unrepaired").value_or(0),
                       text_in(member_of(held, "newest_unrepaired"), "path"),
                       text_in(member_of(held, "newest_unrepaired"), "reason")};
  report.is_rolled_back = member_of(replica, "rolled_back") == true;

  const Json& view = member_of(replica, "view");
  report.has_view = view.is_object();
  report.generation = count_in(view, "generation").value_or(0);
  report.term = count_in(view, "term").value_or(0);
  report.number = count_in(view, "number").value_or(0);
  report.min_in_sync = count_in(view, "min_in_sync").value_or(0);
  report.primary = reported_id(member_of(view, "primary"));
  for (const Json& id : member_of(view, "in_sync")) report.in_sync.insert(reported_id(id));
  for (const Json& id : member_of(view, "voters")) report.voters.insert(reported_id(id));
  report.is_changing_voters = member_of(view, "changing_voters") == true;

  report.is_settled = member_of(replica, "settled") == true;
  for (const Json& peer : member_of(replica, "peers")) {
    report.peers.push_back({reported_id(member_of(peer, "id")), text_in(peer, "state"),
                            member_of(peer, "reachable") == true, count_in(peer, "items_pending").value_or(0),
                            text_in(member_of(peer, "heal"), "error")});
  }
  const Json& verification = member_of(replica, "verification");
  report.verified_at = count_in(verification, "finished_at").value_or(0);
  for (const Json& difference : member_of(verification, "differences")) {
    ++report.differences;
    if (member_of(difference, "repaired") != true) ++report.unrepaired;
  }
  return report;
}

ReplicaReport::Peer ReplicaReport::peer(const Id& replica) const {
  const auto found = std::ranges::find(peers, replica, &Peer::id);
  return found == peers.end() ? Peer{} : *found;
}

bool ReplicaReport::has_released(const dht::BrickEntry& brick, uint64_t version) const {
  if (!is_primary || !is_settled || is_changing_voters || map_version != version) return false;
  return std::ranges::all_of(brick.replicas, [&](const ReplicaEntry& each) {
    const bool votes = voters.contains(each.id), is_current = in_sync.contains(each.id);
    return each.is_leaving ? !votes && !is_current : votes && (each.is_witness || is_current);
  });
}

SetStatus SetStatus::of(const std::vector<Id>& replicas, const Json& bricks) {
  SetStatus status;
  uint64_t newest_term = 0;
  for (const Id& id : replicas) {
    ReplicaReport report = ReplicaReport::of(member_of(bricks, id.uuid().c_str()));
    if (report.id != id) continue;
    newest_term = std::max(newest_term, report.term);
    status.reports.push_back(std::move(report));
  }
  for (const ReplicaReport& report : status.reports) {
    if (report.is_primary && report.term == newest_term) status.primary = report;
  }
  return status;
}

SetStatus SetStatus::of(const dht::BrickEntry& brick, const Json& bricks) { return of(replica_ids(brick), bricks); }

ReplicaReport SetStatus::report(const Id& replica) const {
  const auto found = std::ranges::find(reports, replica, &ReplicaReport::id);
  return found == reports.end() ? ReplicaReport{} : *found;
}

// Half of the voters are enough, because no election succeeds without one of them.
bool SetStatus::has_current_primary() const {
  const auto agreeing = std::ranges::count_if(primary.voters, [&](const Id& voter) { return report(voter).has_view; });
  return primary.answers() && (primary.serves || 2 * static_cast<size_t>(agreeing) >= primary.voters.size());
}

bool SetStatus::can_spare(const Id& replica) const {
  const ReplicaReport own = report(replica);
  if (!own.answers() && !has_current_primary()) return false;  // it may have the only current copy
  const bool is_running = own.answers() || primary.peer(replica).is_reachable;
  if (!is_running || is_superseded(replica)) return true;
  if (!primary.serves) return !(primary.answers() ? primary : own).in_sync.contains(replica);  // a heal needs it
  const auto others_in = [&](const std::set<Id>& ids) {
    return static_cast<size_t>(
        std::ranges::count_if(ids, [&](const Id& id) { return id != replica && report(id).answers(); }));
  };
  const bool keeps_quorum = primary.voters.size() <= 2 || 2 * others_in(primary.voters) > primary.voters.size();
  return keeps_quorum && !primary.is_changing_voters && others_in(primary.in_sync) >= primary.min_in_sync;
}

Id SetStatus::more_current_than(const Id& replica) const {
  const auto age = [](const ReplicaReport& each) { return std::tuple(each.generation, each.term, each.number); };
  const auto newest = std::ranges::max_element(reports, {}, age);
  if (newest == reports.end() || newest->in_sync.contains(replica)) return {};
  const auto found = std::ranges::find_if(newest->in_sync, [&](const Id& id) { return report(id).has_view; });
  return found == newest->in_sync.end() ? Id{} : *found;
}

bool SetStatus::is_superseded(const Id& replica) const {
  const ReplicaReport own = report(replica);
  return own.has_view && own.generation < primary.generation;
}

const Json& serving_entry(const std::vector<Id>& replicas, const Json& bricks) {
  const SetStatus status = SetStatus::of(replicas, bricks);
  if (status.primary.serves) return bricks.at(status.primary.id.uuid());
  return entry_without_answer(std::ranges::any_of(replicas, [&](const Id& id) {
    const Json& entry = member_of(bricks, id.uuid().c_str());
    return !entry.is_object() || member_of(entry, "unsure") == true;
  }));
}

const Json& serving_entry(const dht::BrickEntry& brick, const Json& bricks) {
  if (!brick.replicas.empty()) return serving_entry(replica_ids(brick), bricks);
  const Json& entry = member_of(bricks, brick.id.uuid().c_str());
  return entry.contains("online") ? entry : entry_without_answer(true);
}

}  // namespace voldfs::mgmt
