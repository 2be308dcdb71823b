#include "tools/ctl/cluster/replicas/heal_report.h"

#include <fmt/format.h>

#include "mgmt/host/set_status.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

using mgmt::printable;

CopyState replica_state(const mgmt::SetStatus& set, const Json& replica, const status::Bricks& bricks) {
  const Id id = instance_id(replica);
  if (set.is_superseded(id)) return CopyState::kSuperseded;
  if (replica.value("witness", false)) return CopyState::kArbiter;
  if (!set.primary.answers()) return CopyState::kUnknown;
  if (set.primary.id == id) return CopyState::kPrimary;
  if (set.is_away(id, bricks)) return CopyState::kAway;
  const OpenEnum<status::PeerState> seen = set.primary.peer(id).state;
  if (seen == status::PeerState::kInSync) return CopyState::kInSync;
  if (seen == status::PeerState::kCatchingUp) return CopyState::kCatchingUp;
  return seen == status::PeerState::kHealing ? CopyState::kHealing : CopyState::kAway;
}

HealReplica replica_heal_entry(const mgmt::SetStatus& set, const Json& replica, const status::Bricks& bricks) {
  const Id id = instance_id(replica);
  const status::Replica own = set.report(id);
  HealReplica entry{id, host_and_path(replica), replica_state(set, replica, bricks), own.answers(),
                    replica.value("leaving", false)};
  if (own.answers()) entry.condition = own.condition, entry.position = own.position;
  if (set.primary.answers()) entry.items_pending = set.primary.peer(id).items_pending;
  entry.provisional = entry.state != CopyState::kAway && set.primary.peer(id).provisional;
  entry.heal.held = set.primary.peer(id).heal.held;
  entry.quarantine.held = own.quarantine.held;
  return entry;
}

HealSet set_heal_entry(const Json& brick, const status::Bricks& bricks) {
  const auto set = mgmt::SetStatus::of(instance_ids(brick), bricks);
  HealSet shown;
  shown.ordinal = brick.at("ordinal");
  uint64_t pending = 0;
  bool is_whole = *set.primary.settled;
  for (const Json& replica : instances_of(brick)) {
    HealReplica& entry = shown.replicas.emplace_back(replica_heal_entry(set, replica, bricks));
    entry.online &= !bricks.of(entry.id).has_faulty_disk();
    if (entry.state == CopyState::kPrimary) shown.primary = entry.brick;
    if (entry.state == CopyState::kPrimary || entry.state == CopyState::kInSync) ++shown.in_sync;
    if (!replica.value("witness", false)) ++shown.data_replicas;
    pending += *entry.items_pending;
    is_whole = is_whole && entry.online && set.primary.view->voters.contains(entry.id);
  }
  const Health state_if_serving = is_whole ? Health::kHealthy : Health::kDegraded;
  shown.state = set.primary.serves ? state_if_serving : Health::kDown;
  if (set.primary.answers()) shown.min_in_sync = set.primary.view->min_in_sync, shown.items_pending = pending;
  // A primary that has found its own copy wrong hands over, and keeps the result as a secondary.
  const auto age = [](const status::Verification& each) { return std::pair(each.running, each.finished_at); };
  for (const status::Replica& replica : set.reports)
    if (age(*replica.verification) > age(*shown.verification)) shown.verification = *replica.verification;
  return shown;
}

std::string pending_cell(const auto& entry) {
  return entry.items_pending.has_value() ? std::to_string(*entry.items_pending) : "?";
}

std::string heal_progress_text(const HealReplica& replica) {
  // Without a primary, this helps to choose a replica to promote.
  if (const status::Position& position = *replica.position; replica.state == CopyState::kUnknown && replica.online) {
    return fmt::format("{}, at update {} of term {}", printable(replica.condition->word), position.index,
                       position.term);
  }
  const status::Heal& heal = *replica.heal;
  if (!replica.heal.has_value()) return "-";
  if (const std::string error = printable(heal.error); !error.empty()) return "failed: " + error;
  const std::string when =
      replica.state == CopyState::kHealing || replica.provisional ? fmt::format("round {}", heal.round) : "last";
  return fmt::format("{}{}: {} items, {} sent in {} s", when, heal.full ? " (full)" : "", heal.items_done,
                     bytes_text(heal.bytes_sent), static_cast<uint64_t>(heal.seconds));
}

std::string difference_text(const status::Difference& difference, const HealSet& set) {
  std::string where = "no copy has a majority";
  for (const HealReplica& replica : set.replicas) {
    if (replica.id == *difference.replica) where = "on " + replica.brick;
  }
  return fmt::format("  {}: {}; {}; {}\n", printable(difference.path), printable(difference.what), where,
                     difference.repaired ? "repaired by a heal" : "not repaired");
}

std::string verification_text(const HealSet& set) {
  const status::Verification& verification = *set.verification;
  if (!set.verification.has_value()) return "";
  const std::string work = fmt::format("{} inodes, {}", verification.inodes, bytes_text(verification.bytes));
  if (verification.running) return "Verification: running; " + work + " so far\n";
  const std::string when = time_text(verification.finished_at);
  if (const std::string error = printable(verification.error); !error.empty())
    return fmt::format("Verification: failed at {} UTC: {}\n", when, error);
  const auto& differences = verification.differences;
  std::string text = fmt::format("Verification: ended at {} UTC; {}; {}\n", when, work,
                                 differences.empty() ? "no differences" : "these files differ:");
  for (const status::Difference& difference : differences) text += difference_text(difference, set);
  return text;
}

std::string provisional_text(const HealSet& set) {
  if (std::ranges::none_of(set.replicas, &HealReplica::provisional)) return "";
  return "Provisional: all replicas lost power. A provisional replica has all data that was synced or read, and a heal "
         "will check the rest.\n";
}

std::string damage_text(const HealSet& set) {
  std::string text;
  for (const HealReplica& replica : set.replicas) {
    const status::Quarantine& held = *replica.quarantine;
    if (held.disputed == 0) continue;
    const uint64_t unrepaired = held.unrepaired;
    text += fmt::format(
        "Damage on {}: {} in its quarantine, {} not repaired, most recently at {}; see voldctl volume quarantine\n",
        replica.brick, held.disputed, unrepaired,
        printable((unrepaired != 0 ? held.newest_unrepaired : held.newest)->path));
  }
  return text;
}

std::string in_sync_text(const HealSet& set) {
  if (set.primary->empty()) return "?";
  return fmt::format("{} of {}", set.in_sync, set.data_replicas);
}

}  // namespace

std::vector<HealSet> heal_report(const Json& map, const status::Bricks& bricks) {
  std::vector<HealSet> sets;
  for (const Json& brick : map.at("bricks")) {
    if (!is_gone(brick) && brick.contains("replicas")) sets.push_back(set_heal_entry(brick, bricks));
  }
  return sets;
}

std::string heal_info_text(const std::vector<HealSet>& sets) {
  std::string text;
  for (const HealSet& set : sets) {
    Table table({"Brick", "Online", "State", "Pending", "Heal"});
    for (const HealReplica& replica : set.replicas) {
      const std::string state =
          replica.state.word + (replica.provisional ? ", provisional" : "") + (replica.leaving ? ", leaving" : "");
      table.add({replica.brick, replica.online ? "Y" : "N", state, pending_cell(replica), heal_progress_text(replica)});
    }
    const std::string copies = set.primary->empty()
                                   ? "no primary responds"
                                   : fmt::format("{} copies in sync, {} needed", in_sync_text(set), *set.min_in_sync);
    text += fmt::format("{}Set {}: {}; {}\n{}{}", text.empty() ? "" : "\n", set.ordinal, set.state.word, copies,
                        table.text(), provisional_text(set) + verification_text(set) + damage_text(set));
  }
  return text;
}

std::string heal_summary_text(const std::vector<HealSet>& sets) {
  Table table({"Set", "State", "Primary", "In sync", "Pending"});
  for (const HealSet& set : sets) {
    table.add({std::to_string(set.ordinal), set.state.word, set.primary.held.value_or("-"), in_sync_text(set),
               pending_cell(set)});
  }
  return table.text();
}

}  // namespace voldfs::ctl
