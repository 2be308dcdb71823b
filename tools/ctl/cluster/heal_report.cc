#include "tools/ctl/cluster/heal_report.h"

#include <fmt/format.h>

#include "mgmt/host/status_fields.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/state_source.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

using mgmt::member_of;

uint64_t reported_count(const Json& object, const char* key) { return mgmt::count_in(object, key).value_or(0); }

std::string reported_text(const Json& object, const char* key) { return mgmt::printable(mgmt::text_in(object, key)); }

const Json& replica_status(const Json& bricks, const Id& id) {
  return member_of(member_of(bricks, id.uuid().c_str()), "replica");
}

const char* replica_state(const mgmt::SetStatus& set, const Json& replica) {
  const Id id = instance_id(replica);
  if (set.is_superseded(id)) return "superseded";
  if (replica.value("witness", false)) return "arbiter";
  if (!set.primary.answers()) return "unknown";
  if (set.primary.id == id) return "primary";
  for (const char* state : {"in-sync", "catching-up", "healing"}) {
    if (set.primary.peer(id).state == state) return state;
  }
  return "away";
}

Json replica_heal_entry(const mgmt::SetStatus& set, const Json& replica, const Json& bricks) {
  const Id id = instance_id(replica);
  Json entry = {{"id", id.uuid()},
                {"brick", host_and_path(replica)},
                {"online", set.report(id).answers()},
                {"state", replica_state(set, replica)},
                {"leaving", replica.value("leaving", false)},
                {"condition", member_of(replica_status(bricks, id), "condition")},
                {"position", member_of(replica_status(bricks, id), "position")},
                {"items_pending", set.primary.answers() ? Json(set.primary.peer(id).items_pending) : Json()},
                {"heal", nullptr},
                {"quarantine", member_of(replica_status(bricks, id), "quarantine")}};
  for (const Json& peer : member_of(replica_status(bricks, set.primary.id), "peers")) {
    if (member_of(peer, "id") == id.uuid()) entry["heal"] = member_of(peer, "heal");
  }
  return entry;
}

// A primary that has found its own copy wrong hands over, and keeps the result as a secondary.
Json latest_verification(const Json& brick, const Json& bricks) {
  const auto age = [](const Json& each) {
    return std::pair(member_of(each, "running") == true, reported_count(each, "finished_at"));
  };
  Json latest;
  for (const Id& id : instance_ids(brick)) {
    const Json& own = member_of(replica_status(bricks, id), "verification");
    if (age(own) > age(latest)) latest = own;
  }
  return latest;
}

Json set_heal_entry(const Json& brick, const Json& bricks) {
  const auto set = mgmt::SetStatus::of(instance_ids(brick), bricks);
  Json replicas = Json::array(), primary;
  uint64_t data_replicas = 0, in_sync = 0, pending = 0;
  bool is_whole = set.primary.is_settled;
  for (const Json& replica : instances_of(brick)) {
    const Json& entry = replicas.emplace_back(replica_heal_entry(set, replica, bricks));
    if (entry.at("state") == "primary") primary = entry.at("brick");
    if (entry.at("state") == "primary" || entry.at("state") == "in-sync") ++in_sync;
    if (!replica.value("witness", false)) ++data_replicas;
    pending += reported_count(entry, "items_pending");
    is_whole = is_whole && entry.at("online") == true && set.primary.voters.contains(instance_id(replica));
  }
  const char* const state_if_serving = is_whole ? "healthy" : "degraded";
  return {{"ordinal", brick.at("ordinal")},
          {"state", set.primary.serves ? state_if_serving : "down"},
          {"primary", primary},
          {"data_replicas", data_replicas},
          {"in_sync", in_sync},
          {"min_in_sync", set.primary.answers() ? Json(set.primary.min_in_sync) : Json()},
          {"items_pending", set.primary.answers() ? Json(pending) : Json()},
          {"replicas", std::move(replicas)},
          {"verification", latest_verification(brick, bricks)}};
}

std::string pending_cell(const Json& entry) {
  return entry.at("items_pending").is_null() ? "?" : entry.at("items_pending").dump();
}

std::string heal_progress_text(const Json& replica) {
  // Without a primary, this helps to choose a replica to promote.
  if (const Json& position = replica.at("position"); replica.at("state") == "unknown" && position.is_object()) {
    return fmt::format("{}, at update {} of term {}", reported_text(replica, "condition"),
                       reported_count(position, "index"), reported_count(position, "term"));
  }
  const Json& heal = replica.at("heal");
  if (!heal.is_object()) return "-";
  if (const std::string error = reported_text(heal, "error"); !error.empty()) return "failed: " + error;
  const std::string when =
      replica.at("state") == "healing" ? fmt::format("round {}", reported_count(heal, "round")) : "last";
  return fmt::format("{}{}: {} items, {} sent in {} s", when, member_of(heal, "full") == true ? " (full)" : "",
                     reported_count(heal, "items_done"), bytes_text(reported_count(heal, "bytes_sent")),
                     reported_count(heal, "seconds"));
}

std::string difference_text(const Json& difference, const Json& set) {
  std::string where = "the copies have no majority";
  for (const Json& replica : set.at("replicas")) {
    if (replica.at("id") == member_of(difference, "replica")) where = "on " + replica.value("brick", "");
  }
  return fmt::format("  {}: {}; {}; {}\n", reported_text(difference, "path"), reported_text(difference, "what"), where,
                     member_of(difference, "repaired") == true ? "repaired by a heal" : "not repaired");
}

std::string verification_text(const Json& set) {
  const Json& verification = set.at("verification");
  if (verification.is_null()) return "";
  const std::string work = fmt::format("{} inodes, {}", reported_count(verification, "inodes"),
                                       bytes_text(reported_count(verification, "bytes")));
  if (member_of(verification, "running") == true) return "Verification: running; " + work + " so far\n";
  const std::string when = time_text(static_cast<int64_t>(reported_count(verification, "finished_at")));
  if (const std::string error = reported_text(verification, "error"); !error.empty())
    return fmt::format("Verification: failed at {} UTC: {}\n", when, error);
  const Json& differences = member_of(verification, "differences");
  std::string text = fmt::format("Verification: ended at {} UTC; {}; {}\n", when, work,
                                 differences.empty() ? "no differences" : "these differ:");
  for (const Json& difference : differences) text += difference_text(difference, set);
  return text;
}

std::string damage_text(const Json& set) {
  std::string text;
  for (const Json& replica : set.at("replicas")) {
    const Json& held = replica.at("quarantine");
    if (reported_count(held, "disputed") == 0) continue;
    const uint64_t unrepaired = reported_count(held, "unrepaired");
    text += fmt::format("Damage on {}: {} in its quarantine, {} not repaired, last {}; see voldctl volume quarantine\n",
                        replica.value("brick", ""), reported_count(held, "disputed"), unrepaired,
                        reported_text(member_of(held, unrepaired != 0 ? "newest_unrepaired" : "newest"), "path"));
  }
  return text;
}

std::string in_sync_text(const Json& set) {
  if (set.at("primary").is_null()) return "?";
  return fmt::format("{} of {}", reported_count(set, "in_sync"), reported_count(set, "data_replicas"));
}

}  // namespace

Json heal_report(const Json& map, const Json& bricks) {
  Json sets = Json::array();
  for (const Json& brick : map.at("bricks")) {
    if (!is_gone(brick) && brick.contains("replicas")) sets.push_back(set_heal_entry(brick, bricks));
  }
  return sets;
}

std::string heal_info_text(const Json& sets) {
  std::string text;
  for (const Json& set : sets) {
    Table table({"Brick", "Online", "State", "Pending", "Heal"});
    for (const Json& replica : set.at("replicas")) {
      table.add({replica.value("brick", ""), replica.at("online") == true ? "Y" : "N",
                 replica.value("state", "") + (replica.at("leaving") == true ? ", leaving" : ""), pending_cell(replica),
                 heal_progress_text(replica)});
    }
    const std::string copies =
        set.at("primary").is_null()
            ? "no primary answers"
            : fmt::format("{} copies in sync, {} needed", in_sync_text(set), reported_count(set, "min_in_sync"));
    text += fmt::format("{}Set {}: {}; {}\n{}{}", text.empty() ? "" : "\n", reported_count(set, "ordinal"),
                        set.value("state", ""), copies, table.text(), verification_text(set) + damage_text(set));
  }
  return text;
}

std::string heal_summary_text(const Json& sets) {
  Table table({"Set", "State", "Primary", "In sync", "Pending"});
  for (const Json& set : sets) {
    table.add({set.at("ordinal").dump(), set.value("state", ""),
               set.at("primary").is_null() ? "-" : set.value("primary", ""), in_sync_text(set), pending_cell(set)});
  }
  return table.text();
}

}  // namespace voldfs::ctl
