#include "brick/replica/status.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "brick/base/clock.h"
#include "brick/base/status/operation_metrics.h"
#include "brick/server/ops/directory_status.h"

namespace voldfs::replica {

namespace {

status::View describe_view(const View& view, const SetGoal& goal) {
  const auto names = [&](const std::vector<Id>& voters) {
    status::Ids list;
    for (const Id& voter : voters) list.push_back(id_in_map(goal, voter));
    return list;
  };
  return {view.generation(),
          view.term,
          view.number,
          view.min_in_sync,
          id_in_map(goal, view.primary),
          names(view.in_sync),
          names(view.voters),
          !view.old_voters.empty()};
}

status::PeerState state_name(const MemberState& member) {
  if (member.health == Health::kNeedsHeal) return status::PeerState::kHealing;
  if (member.health == Health::kFailed || !member.follower.is_streaming) return status::PeerState::kAway;
  return member.is_in_sync ? status::PeerState::kInSync : status::PeerState::kCatchingUp;
}

// Estimates how many inodes the member has to catch up on. For a replica that has not been seen in this term, the count
// starts at the beginning of the term.
uint64_t items_pending(const MemberState& member, LocalCopy& copy, const Primary& primary) {
  if (member.is_in_sync && member.follower.is_streaming) return 0;
  if (member.peer.phase == PeerState::Phase::kHealing) return member.peer.heal.progress->items_left.load();
  const Position first = primary.first_position();
  const uint64_t applied = std::max(first.index, member.follower.report.applied);
  return std::min(primary.sequencer().inodes_changed_after(applied), copy.journal().items_since({first.term, applied}));
}

status::Heal describe_heal(const PeerState::Heal& heal) {
  const HealProgress& progress = *heal.progress;
  const auto elapsed_ms = static_cast<double>((heal.ended_ms != 0 ? heal.ended_ms : boottime_ms()) - heal.began_ms);
  return {progress.is_full,    progress.round,      progress.items_done, progress.items_left,
          progress.bytes_read, progress.bytes_sent, elapsed_ms / 1000,   heal.error};
}

std::vector<status::Peer> describe_peers(const ReplicaParts& parts, Primary& primary, const SetGoal& goal,
                                         const VoterState& voter) {
  const std::vector<MemberState> members = primary.membership().members();
  const uint64_t last = parts.copy->buffer().last().index;
  std::vector<status::Peer> peers;
  for (const ReplicaEntry& entry : goal.replicas) {
    const auto is_this = [&](const Id& id) { return is_same_replica(id, entry.id); };
    if (is_this(parts.directory.identity().replica)) continue;
    const auto found = std::ranges::find_if(members, [&](const auto& each) { return is_this(each.peer.replica); });
    const bool has_data = found != members.end();
    const MemberState member = has_data ? *found : MemberState{};
    const uint64_t applied = std::max(member.follower.report.applied, member.follower.kept_after);
    peers.push_back({.id = entry.id,
                     .state = entry.is_witness ? status::PeerState::kWitness : state_name(member),
                     .reachable = std::ranges::any_of(voter.reachable, is_this),
                     .lag_updates = has_data ? last - std::min(last, applied) : 0,
                     .items_pending = has_data ? items_pending(member, *parts.copy, primary) : 0,
                     .heals = member.peer.heals,
                     .wait_ms = member.follower.is_awaited ? member.wait_ms : 0,
                     .provisional = member.peer.is_provisional && member.is_in_sync,
                     .relayed = !member.follower.middle.is_none()});
    if (member.slowness != Slowness::kNone) peers.back().slow = member.slowness;
    if (member.peer.heal.progress) peers.back().heal = describe_heal(member.peer.heal);
  }
  return peers;
}

status::Verification describe_verification(const VerificationStatus& state, const SetGoal& goal) {
  status::Verification shown{state.is_running, state.finished_at, state.progress ? state.progress->inodes.load() : 0,
                             state.progress ? state.progress->bytes.load() : 0, state.error};
  shown.sweep_error = state.sweep_error;
  for (const auto& finding : state.findings) {
    if (shown.differences.size() == kDifferencesShownMax) break;
    shown.differences.push_back(finding);
    if (finding.replica.has_value()) shown.differences.back().replica = id_in_map(goal, *finding.replica);
  }
  return shown;
}

status::EntryState entry_state(const QuarantineEntry& entry) {
  using enum status::EntryState;
  if (!entry.is_open) return kSettled;
  if (entry.needs_fsck) return kNeedsFsck;
  return entry.mark == Mark::kTied ? kTied : entry.mark == Mark::kWithheld ? kWithheld : kDamaged;
}

status::Quarantine describe_quarantine(const Quarantine::Summary& summary) {
  const uint64_t bytes = summary.disputed.bytes + summary.unexplained.bytes;
  status::Quarantine shown{summary.disputed.entries, summary.unrepaired, summary.unexplained.entries, bytes,
                           summary.disputed.bytes,   summary.limit_bytes};
  shown.last_copies = summary.last_copies;
  if (summary.newest_disputed) shown.newest = describe_entry(*summary.newest_disputed);
  if (summary.newest_unrepaired) shown.newest_unrepaired = describe_entry(*summary.newest_unrepaired);
  if (summary.dropped) shown.dropped = describe_entry(*summary.dropped);
  return shown;
}

status::Replica describe_replica(const ReplicaParts& parts, Primary* primary) {
  const SetGoal goal = goal_of(parts.directory);
  const VoterState voter = parts.voter.state();
  const bool leads = primary != nullptr && voter.led;
  const std::optional<View>& view = leads ? voter.led : voter.view;
  const TreeState tree = parts.copy != nullptr ? parts.copy->journal().state() : TreeState{};
  const status::Role other_role = parts.copy != nullptr ? status::Role::kSecondary : status::Role::kWitness;
  status::Replica replica{.id = id_in_map(goal, parts.directory.identity().replica),
                          .role = leads ? status::Role::kPrimary : other_role,
                          .condition = tree.condition,
                          .serves = leads && parts.serves(),
                          .superseded = voter.is_superseded,
                          .rolled_back = voter.is_rolled_back,
                          .elections_won = parts.roles != nullptr ? parts.roles->elections_won() : 0,
                          .position = {tree.position.term, tree.position.index}};
  const ReplicaEntry* const own = goal.find(replica.id);
  for (const std::string& host : parts.searches.lasting())
    replica.searching_hosts.push_back(host.empty() && own != nullptr ? own->host : host);
  replica.misses_mounts = parts.searches.misses_mounts();
  for (const ReplicaEntry& entry : goal.replicas) {
    const auto is_this = [&](const Id& id) { return is_same_replica(id, entry.id); };
    if (&entry != own && std::ranges::none_of(voter.reachable, is_this)) replica.unreached.push_back(entry.id);
  }
  if (parts.paths != nullptr) replica.loses_frames_to = {parts.paths->losing_frames()};
  replica.reads_slowly = parts.copy != nullptr && parts.disk_meter.load(boottime_ms()).reads_slowly;
  if (view) replica.view = describe_view(*view, goal);
  if (parts.copy != nullptr) {
    replica.quarantine = describe_quarantine(parts.copy->quarantine().summary());
    replica.erased = parts.copy->tree().metadata_watch().is_erased();
    if (replica.erased) replica.condition = Condition::kUnusable;
    replica.verified_at = parts.copy->as_compared_copy().sweeps.verified_at();
    replica.swept_at = parts.copy->as_compared_copy().sweeps.swept_at();
  }
  if (leads) {
    const std::vector<MemberState> members = primary->membership().members();
    const auto is_current = [](const MemberState& each) { return each.can_take_over() && !each.peer.is_provisional; };
    const auto current = static_cast<size_t>(std::ranges::count_if(members, is_current));
    replica.settled =
        parts.serves() && !voter.is_proposing && is_settled(*view, goal) && current + 1 == view->in_sync.size();
    replica.swept = primary->verifier().is_idle();
    replica.peers = describe_peers(parts, *primary, goal, voter);
    replica.verification = describe_verification(primary->verifier().status(), goal);
  } else if (parts.roles != nullptr) {
    if (const auto last = parts.roles->last_verification(); last.finished_at != 0)
      replica.verification = describe_verification(last, goal);
  }
  return replica;
}

void expose_set(Exposition& text, const ReplicaParts& parts, Primary& primary, const View& view, const SetGoal& goal) {
  uint64_t in_sync = 1, pending = 0, sent_bytes = 0, failing = 0;
  for (const MemberState& member : primary.membership().members()) {
    const PeerState& peer = member.peer;
    if (member.can_take_over()) ++in_sync;
    if (!member.is_in_sync && !peer.heal.error.empty()) ++failing;
    pending += items_pending(member, *parts.copy, primary);
    sent_bytes += peer.earlier_heals_sent_bytes + (peer.heal.progress ? peer.heal.progress->bytes_sent.load() : 0);
  }
  const VerificationStatus verification = primary.verifier().status();
  const auto differences = std::ranges::count(verification.findings, false, &status::Difference::repaired);
  text.add("set_in_sync", "Data replicas of the set that are in sync and answer.", in_sync);
  text.add("set_data_replicas", "Data replicas that the set should have.", goal.data_replicas());
  text.add("set_min_in_sync", "Below this many replicas in sync the set does not serve.", view.min_in_sync);
  text.add("heal_items_pending", "Estimate of the files whose changes other replicas lack.", pending);
  text.add("heal_sent_bytes_total", "Bytes that heals have sent in this term.", sent_bytes);
  text.add("heal_failing", "Replicas whose last heal has ended with an error.", failing);
  text.add("verification_differences", "Differences that the last verification has not repaired.",
           static_cast<uint64_t>(differences));
  text.add("verification_failing", "1 if the last verification has failed, or the sweep keeps failing.",
           !verification.error.empty() || !verification.sweep_error.empty());
}

}  // namespace

status::QuarantineEntry describe_entry(const QuarantineEntry& entry) {
  return {entry.id,          entry.path, entry.reason.text, entry_state(entry),     entry.content,
          entry.is_disputed, entry.time, entry.bytes,       entry.reason.is_foreign};
}

Id id_in_map(const SetGoal& goal, const Id& voter) {
  const ReplicaEntry* const entry = goal.find(voter);
  return entry != nullptr ? entry->id : voter;
}

// The map's version is read first, so `settled` refers to that map or a later one.
std::string status_document(const ReplicaParts& parts) {
  const std::shared_ptr<Primary> primary = parts.primary();
  status::Brick brick;
  if (primary)
    primary->with_server([&](server::BrickServer& server) { brick = status::Brick::from_wire(server.status()); });
  const bool has_server = brick.pid.has_value();
  if (!has_server) brick = server::directory_status(parts.directory, parts.access);
  brick.troubled_mounts = parts.mount_reports.current(boottime_ms());
  brick.replica = describe_replica(parts, has_server ? primary.get() : nullptr);
  if (brick.replica->erased) brick.disk = OpenEnum(DiskHealth::kFailed);
  return brick.to_wire();
}

std::string prometheus_document(const ReplicaParts& parts) {
  const store::Identity& identity = parts.directory.identity();
  const SetGoal goal = goal_of(parts.directory);
  const VoterState voter = parts.voter.state();
  const std::shared_ptr<Primary> primary = voter.led ? parts.primary() : nullptr;
  Exposition text("voldfs_replica_", label("brick", identity.brick.uuid()) + "," +
                                         label("volume", identity.volume.uuid()) + "," +
                                         label("replica", id_in_map(goal, identity.replica).uuid()));
  text.add("primary", "1 if this replica is the primary of its set.", primary != nullptr);
  text.add("serving", "1 if it admits clients.", parts.serves());
  text.add("in_sync", "1 if the newest view that it knows has it in sync.",
           voter.view && voter.view->is_in_sync(identity.replica));
  text.add("elections_total", "Elections that it has won.", parts.roles != nullptr ? parts.roles->elections_won() : 0);
  if (parts.copy != nullptr) {
    const Quarantine::Summary kept = parts.copy->quarantine().summary();
    text.add("quarantine_disputed", "Damaged or disputed copies that wait for the administrator.",
             kept.disputed.entries);
    text.add("quarantine_unrepaired", "Those of them that are not repaired.", kept.unrepaired);
    text.add("quarantine_bytes", "Bytes that the quarantine takes.", kept.disputed.bytes + kept.unexplained.bytes);
    text.add("verified_timestamp_seconds", "When the last verification of its set ended, or it was made.",
             static_cast<uint64_t>(parts.copy->as_compared_copy().sweeps.verified_at()));
    text.add("prefetches_total", "Changes for which it has read ahead from its disk.",
             parts.copy->prefetcher().count());
    text.add("swept_timestamp_seconds", "When its last sweep ended, or its process began.",
             static_cast<uint64_t>(parts.copy->as_compared_copy().sweeps.swept_at()));
  }
  if (parts.roles != nullptr) {
    text.add("local_read_bytes_total", "Bytes that mounts on its host have read from it as a secondary.",
             parts.roles->secondary().read_bytes());
  }
  if (!primary) return text.take();
  expose_set(text, parts, *primary, *voter.led, goal);
  std::string document = text.take();
  primary->with_server([&](server::BrickServer& server) { document += server.prometheus(); });
  return document;
}

}  // namespace voldfs::replica
