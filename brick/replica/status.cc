#include "brick/replica/status.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "brick/base/clock.h"
#include "brick/base/status/operation_metrics.h"
#include "brick/server/ops/directory_status.h"

namespace voldfs::replica {

namespace {

using Document = nlohmann::ordered_json;

Document describe_view(const View& view, const SetGoal& goal) {
  const auto names = [&](const std::vector<Id>& voters) {
    Document list = Document::array();
    for (const Id& voter : voters) list.push_back(id_in_map(goal, voter).uuid());
    return list;
  };
  return {{"generation", view.generation()}, {"term", view.term},
          {"number", view.number},           {"primary", id_in_map(goal, view.primary).uuid()},
          {"in_sync", names(view.in_sync)},  {"voters", names(view.voters)},
          {"min_in_sync", view.min_in_sync}, {"changing_voters", !view.old_voters.empty()}};
}

const char* state_name(const MemberState& member) {
  if (member.health == Health::kNeedsHeal) return "healing";
  if (member.health == Health::kFailed || !member.follower.is_streaming) return "away";
  return member.is_in_sync ? "in-sync" : "catching-up";
}

// An estimate. Of a replica that has not been seen in this term, it counts from the term's beginning.
uint64_t items_pending(const MemberState& member, LocalCopy& copy, const Primary& primary) {
  if (member.is_in_sync && member.follower.is_streaming) return 0;
  if (member.peer.phase == PeerState::Phase::kHealing) return member.peer.heal.progress->items_left.load();
  const Position first = primary.first_position();
  return copy.journal().items_since({first.term, std::max(first.index, member.follower.report.applied)});
}

Document describe_heal(const PeerState::Heal& heal) {
  const HealProgress& progress = *heal.progress;
  return {{"full", progress.is_full.load()},
          {"round", progress.round.load()},
          {"items_done", progress.items_done.load()},
          {"items_left", progress.items_left.load()},
          {"bytes_read", progress.bytes_read.load()},
          {"bytes_sent", progress.bytes_sent.load()},
          {"seconds", static_cast<double>((heal.ended_ms != 0 ? heal.ended_ms : boottime_ms()) - heal.began_ms) / 1000},
          {"error", heal.error}};
}

Document describe_peers(const ReplicaParts& parts, Primary& primary, const SetGoal& goal, const VoterState& voter) {
  const std::vector<MemberState> members = primary.membership().members();
  const uint64_t last = parts.copy->buffer().last().index;
  Document peers = Document::array();
  for (const ReplicaEntry& entry : goal.replicas) {
    const auto is_this = [&](const Id& id) { return is_same_replica(id, entry.id); };
    if (is_this(parts.directory.identity().replica)) continue;
    const auto found = std::ranges::find_if(members, [&](const auto& each) { return is_this(each.peer.replica); });
    const bool has_data = found != members.end();
    const MemberState member = has_data ? *found : MemberState{};
    const uint64_t applied = std::max(member.follower.report.applied, member.follower.kept_after);
    peers.push_back({{"id", entry.id.uuid()},
                     {"state", entry.is_witness ? "witness" : state_name(member)},
                     {"reachable", std::ranges::any_of(voter.reachable, is_this)},
                     {"lag_updates", has_data ? last - std::min(last, applied) : 0},
                     {"items_pending", has_data ? items_pending(member, *parts.copy, primary) : 0},
                     {"heals", member.peer.heals}});
    if (member.peer.heal.progress) peers.back()["heal"] = describe_heal(member.peer.heal);
  }
  return peers;
}

Document describe_verification(const VerificationState& state, const SetGoal& goal) {
  Document differences = Document::array();
  for (const auto& finding : state.findings) {
    if (differences.size() == kDifferencesShownMax) break;
    differences.push_back(
        {{"path", finding.path},
         {"what", finding.what},
         {"replica", finding.odd.is_none() ? Document() : Document(id_in_map(goal, finding.odd).uuid())},
         {"repaired", finding.is_repaired}});
  }
  return {{"running", state.is_running},
          {"finished_at", state.finished_at},
          {"inodes", state.progress ? state.progress->inodes.load() : 0},
          {"bytes", state.progress ? state.progress->bytes.load() : 0},
          {"error", state.error},
          {"differences", std::move(differences)}};
}

const char* entry_state(const QuarantineEntry& entry) {
  if (!entry.is_open) return "settled";
  if (entry.needs_fsck) return "needs-fsck";
  return entry.mark == Mark::kTied ? "tied" : entry.mark == Mark::kWithheld ? "withheld" : "damaged";
}

Document describe_quarantine(const Quarantine::Summary& summary) {
  const auto& newest = summary.newest_disputed;
  return {{"disputed", summary.disputed.entries},
          {"unrepaired", summary.unrepaired},
          {"unexplained", summary.unexplained.entries},
          {"bytes", summary.disputed.bytes + summary.unexplained.bytes},
          {"disputed_bytes", summary.disputed.bytes},
          {"disputed_bytes_max", summary.limit_bytes},
          {"newest", newest ? describe_entry(*newest) : Document()},
          {"newest_unrepaired", summary.newest_unrepaired ? describe_entry(*summary.newest_unrepaired) : Document()}};
}

Document describe_replica(const ReplicaParts& parts, Primary* primary) {
  const SetGoal goal = goal_of(parts.directory);
  const VoterState voter = parts.voter.state();
  const bool leads = primary != nullptr && voter.led;
  const std::optional<View>& view = leads ? voter.led : voter.view;
  const TreeState tree = parts.copy != nullptr ? parts.copy->journal().state() : TreeState{};
  const char* const other_role = parts.copy != nullptr ? "secondary" : "witness";
  Document replica = {{"id", id_in_map(goal, parts.directory.identity().replica).uuid()},
                      {"role", leads ? "primary" : other_role},
                      {"serves", leads && parts.serves()},
                      {"condition", to_string(tree.condition)},
                      {"position", {{"term", tree.position.term}, {"index", tree.position.index}}},
                      {"view", view ? describe_view(*view, goal) : Document()},
                      {"superseded", voter.is_superseded},
                      {"rolled_back", voter.is_rolled_back},
                      {"elections_won", parts.roles != nullptr ? parts.roles->elections_won() : 0}};
  if (parts.copy != nullptr) replica["quarantine"] = describe_quarantine(parts.copy->quarantine().summary());
  if (leads) {
    const std::vector<MemberState> members = primary->membership().members();
    const auto current = static_cast<size_t>(std::ranges::count_if(members, &MemberState::can_succeed));
    replica["settled"] =
        parts.serves() && !voter.is_proposing && is_settled(*view, goal) && current + 1 == view->in_sync.size();
    replica["swept"] = primary->verifier().is_idle();
    replica["peers"] = describe_peers(parts, *primary, goal, voter);
    replica["verification"] = describe_verification(primary->verifier().state(), goal);
  } else if (parts.roles != nullptr) {
    if (const auto last = parts.roles->last_verification(); last.finished_at != 0)
      replica["verification"] = describe_verification(last, goal);
  }
  return replica;
}

void expose(Exposition& text, std::string_view name, std::string_view help, uint64_t value) {
  text.family(name, name.ends_with("_total") ? "counter" : "gauge", help);
  text.sample(name, "", value);
}

void expose_set(Exposition& text, const ReplicaParts& parts, Primary& primary, const View& view, const SetGoal& goal) {
  uint64_t in_sync = 1, pending = 0, sent_bytes = 0, failing = 0;
  for (const MemberState& member : primary.membership().members()) {
    const PeerState& peer = member.peer;
    if (member.can_succeed()) ++in_sync;
    if (!member.is_in_sync && !peer.heal.error.empty()) ++failing;
    pending += items_pending(member, *parts.copy, primary);
    sent_bytes += peer.earlier_heals_sent_bytes + (peer.heal.progress ? peer.heal.progress->bytes_sent.load() : 0);
  }
  const auto differences =
      std::ranges::count(primary.verifier().state().findings, false, &VerificationState::Finding::is_repaired);
  expose(text, "set_in_sync", "Data replicas of the set that are in sync and answer.", in_sync);
  expose(text, "set_data_replicas", "Data replicas that the set should have.", goal.data_replicas());
  expose(text, "set_min_in_sync", "Below this many replicas in sync the set does not serve.", view.min_in_sync);
  expose(text, "heal_items_pending", "Estimate of the changes that other replicas lack.", pending);
  expose(text, "heal_sent_bytes_total", "Bytes that heals have sent in this term.", sent_bytes);
  expose(text, "heal_failing", "Replicas whose last heal has ended with an error.", failing);
  expose(text, "verification_differences", "Differences that the last verification has not repaired.",
         static_cast<uint64_t>(differences));
}

}  // namespace

nlohmann::ordered_json describe_entry(const QuarantineEntry& entry) {
  constexpr std::array kContents{"none", "ranges", "whole"};
  return {{"id", entry.id},
          {"disputed", entry.is_disputed},
          {"path", entry.path},
          {"time", entry.time},
          {"reason", entry.reason},
          {"state", entry_state(entry)},
          {"content", kContents.at(static_cast<size_t>(entry.content))},
          {"bytes", entry.bytes}};
}

Id id_in_map(const SetGoal& goal, const Id& voter) {
  const ReplicaEntry* const entry = goal.find(voter);
  return entry != nullptr ? entry->id : voter;
}

// The map's version is read first, so `settled` speaks of that map or a later one.
std::string status_document(const ReplicaParts& parts) {
  const std::shared_ptr<Primary> primary = parts.primary();
  Document document;
  if (primary) primary->with_server([&](server::BrickServer& server) { document = Document::parse(server.status()); });
  const bool has_server = !document.is_null();
  if (!has_server) document = server::directory_status(parts.directory, parts.access);
  document["replica"] = describe_replica(parts, has_server ? primary.get() : nullptr);
  return document.dump(-1, ' ', false, Document::error_handler_t::replace);
}

std::string prometheus_document(const ReplicaParts& parts) {
  const store::Identity& identity = parts.directory.identity();
  const SetGoal goal = goal_of(parts.directory);
  const VoterState voter = parts.voter.state();
  const std::shared_ptr<Primary> primary = voter.led ? parts.primary() : nullptr;
  Exposition text("voldfs_replica_", label("brick", identity.brick.uuid()) + "," +
                                         label("volume", identity.volume.uuid()) + "," +
                                         label("replica", id_in_map(goal, identity.replica).uuid()));
  expose(text, "primary", "1 if this replica is the primary of its set.", primary != nullptr);
  expose(text, "serving", "1 if it admits clients.", parts.serves());
  expose(text, "in_sync", "1 if the newest view that it knows has it in sync.",
         voter.view && voter.view->is_in_sync(identity.replica));
  expose(text, "elections_total", "Elections that it has won.",
         parts.roles != nullptr ? parts.roles->elections_won() : 0);
  if (parts.copy != nullptr) {
    const Quarantine::Summary kept = parts.copy->quarantine().summary();
    expose(text, "quarantine_disputed", "Damaged or disputed copies that wait for the administrator.",
           kept.disputed.entries);
    expose(text, "quarantine_unrepaired", "Those of them that are not repaired.", kept.unrepaired);
    expose(text, "quarantine_bytes", "Bytes that the quarantine takes.", kept.disputed.bytes + kept.unexplained.bytes);
  }
  if (!primary) return text.take();
  expose_set(text, parts, *primary, *voter.led, goal);
  std::string document = text.take();
  primary->with_server([&](server::BrickServer& server) { document += server.prometheus(); });
  return document;
}

}  // namespace voldfs::replica
