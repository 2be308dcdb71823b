#include "mgmt/host/set_status.h"

#include <algorithm>
#include <tuple>

namespace voldfs::mgmt {

namespace {

std::vector<Id> replica_ids(const dht::BrickEntry& brick) {
  std::vector<Id> ids;
  ids.reserve(brick.replicas.size());
  for (const ReplicaEntry& replica : brick.replicas) ids.push_back(replica.id);
  return ids;
}

}  // namespace

bool has_released(const status::Brick& primary, const dht::BrickEntry& brick, uint64_t version) {
  const status::View& view = *primary.replica->view;
  if (!*primary.replica->settled || view.changing_voters || *primary.map_version != version) return false;
  return std::ranges::all_of(brick.replicas, [&](const ReplicaEntry& each) {
    const bool votes = view.voters.contains(each.id), is_current = view.in_sync.contains(each.id);
    return each.is_leaving ? !votes && !is_current : votes && (each.is_witness || is_current);
  });
}

SetStatus SetStatus::of(const std::vector<Id>& replicas, const status::Bricks& bricks) {
  SetStatus status;
  uint64_t newest_term = 0;
  for (const Id& id : replicas) {
    status::Replica report = *bricks.of(id).replica;
    if (report.id != id) continue;
    newest_term = std::max(newest_term, report.view->term);
    status.reports.push_back(std::move(report));
  }
  for (const status::Replica& report : status.reports) {
    if (report.is_primary() && report.view->term == newest_term) status.primary = report;
  }
  return status;
}

SetStatus SetStatus::of(const dht::BrickEntry& brick, const status::Bricks& bricks) {
  return of(replica_ids(brick), bricks);
}

status::Replica SetStatus::report(const Id& replica) const {
  const auto found = std::ranges::find(reports, replica, &status::Replica::id);
  return found == reports.end() ? status::Replica{} : *found;
}

// Half of the voters are enough, because no election succeeds without one of them.
bool SetStatus::has_current_primary() const {
  const auto agreeing =
      std::ranges::count_if(primary.view->voters, [&](const Id& voter) { return report(voter).view.has_value(); });
  return primary.answers() && (primary.serves || 2 * static_cast<size_t>(agreeing) >= primary.view->voters.size());
}

std::vector<BrokenLink> SetStatus::broken_links(const std::vector<Id>& stopping) const {
  const auto counts = [&](const Id& id) {
    return primary.view->voters.contains(id) && std::ranges::count(stopping, id) == 0 &&
           (id == primary.id || primary.peer(id).reachable);
  };
  std::vector<BrokenLink> links;
  for (const status::Replica& from : reports) {
    for (const Id& to : primary.view->voters) {
      const bool is_cut = from.unreached.contains(to);
      if (!counts(from.id) || !counts(to) || (!is_cut && !from.loses_frames_to.contains(to))) continue;
      const auto is_way_back = [&](const BrokenLink& link) { return link.from == to && link.to == from.id; };
      if (std::ranges::none_of(links, is_way_back)) links.push_back({from.id, to, !is_cut});
    }
  }
  return links;
}

bool SetStatus::can_spare(const Id& replica) const {
  const status::Replica own = report(replica);
  if (!own.answers() && !has_current_primary()) return false;  // it may have the only current copy
  const bool is_running = own.answers() || primary.peer(replica).reachable;
  if (!is_running || own.erased || is_superseded(replica)) return true;
  if (!primary.serves) return !(primary.answers() ? primary : own).view->in_sync.contains(replica);  // a heal needs it
  const auto others_in = [&](const status::Ids& ids) {
    return static_cast<size_t>(
        std::ranges::count_if(ids, [&](const Id& id) { return id != replica && report(id).answers(); }));
  };
  const bool keeps_quorum =
      primary.view->voters.size() <= 2 || 2 * others_in(primary.view->voters) > primary.view->voters.size();
  return keeps_quorum && !primary.view->changing_voters && broken_links({replica}).empty() &&
         others_in(primary.view->in_sync) >= primary.view->min_in_sync;
}

bool SetStatus::may_have_only_sound_copy(const Id& replica, const std::vector<Id>& leaving) const {
  const status::Replica own = report(replica);
  if (!own.quarantine.has_value() || own.condition == status::Condition::kUnusable) return false;
  bool has_damaged_other = false;
  for (const Id& id : newest_view().in_sync) {
    const status::Replica other = report(id);
    if (id == replica || std::ranges::count(leaving, id) != 0 || !other.answers()) continue;
    if (other.quarantine->unrepaired == 0 && !other.erased) return false;
    has_damaged_other = true;
  }
  return has_damaged_other;
}

status::View SetStatus::newest_view() const {
  const auto age = [](const status::Replica& each) {
    return std::tuple(each.view->generation, each.view->term, each.view->number);
  };
  return reports.empty() ? status::View{} : *std::ranges::max_element(reports, {}, age)->view;
}

bool SetStatus::is_away(const Id& replica, const status::Bricks& bricks) const {
  const status::Brick& live = bricks.of(replica);
  return !live.online && (!*live.unsure || !primary.peer(replica).reachable);
}

Id SetStatus::more_current_than(const Id& replica) const {
  const status::Ids in_sync = newest_view().in_sync;
  if (in_sync.contains(replica)) return {};
  const auto found =
      std::ranges::find_if(in_sync, [&](const Id& id) { return report(id).view.has_value() && !report(id).erased; });
  return found == in_sync.end() ? Id{} : *found;
}

bool SetStatus::is_superseded(const Id& replica) const {
  const status::Replica own = report(replica);
  return own.view.has_value() && own.view->generation < primary.view->generation;
}

const status::Brick& serving_entry(const std::vector<Id>& replicas, const status::Bricks& bricks) {
  const SetStatus status = SetStatus::of(replicas, bricks);
  if (status.primary.serves) return bricks.at(status.primary.id.uuid());
  return status::Brick::silent(std::ranges::any_of(replicas, [&](const Id& id) { return *bricks.of(id).unsure; }));
}

const status::Brick& serving_entry(const dht::BrickEntry& brick, const status::Bricks& bricks) {
  return brick.replicas.empty() ? bricks.of(brick.id) : serving_entry(replica_ids(brick), bricks);
}

}  // namespace voldfs::mgmt
