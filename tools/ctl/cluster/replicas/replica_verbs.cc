#include "tools/ctl/cluster/replicas/replica_verbs.h"

#include <fmt/format.h>

#include "mgmt/host/set_outage.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/replicas/heal_report.h"
#include "tools/ctl/cluster/replicas/replicated_volume.h"

namespace voldfs::ctl {
namespace {

constexpr const char* kPromotionRisk =
    "A promotion makes this replica the only valid copy. Every change that it is missing is lost, even if fsync had "
    "succeeded. If other replicas of the set are still running, or come back while this one is unreachable, both sides "
    "accept changes that cannot be merged (split brain).";
constexpr const char* kLowMinimumRisk =
    "Until another replica is in sync, changes may be stored on only one disk, and are lost if that disk fails.";

// Runs `work` on the volume, and puts the verb's title before its refusal, and before the text of a change.
Explained<Report> run_on_replicas(const Place& place, const char* verb, const std::string& name,
                                  ReplicatedVolume::Use use,
                                  const std::function<Explained<Report>(ReplicatedVolume&)>& work) {
  auto volume = ReplicatedVolume::read(place, name, use);
  auto report = volume ? work(*volume) : explain(volume.error());
  if (!report) return explain(fmt::format("volume {}: {}: failed: {}", verb, name, report.error()));
  const char* const outcome = report->exit_code == kExitDone ? "success" : "incomplete";
  if (use == ReplicatedVolume::Use::kChange)
    report->text.insert(0, fmt::format("volume {}: {}: {}\n", verb, name, outcome));
  report->json["volume"] = name;
  return report;
}

void mark_incomplete(Report& report, const std::string& sentence) {
  add_note(report, sentence);
  report.exit_code = kExitPartial;
}

// Refused if every set refuses, and incomplete if some do.
Explained<Report> command_sets(ReplicatedVolume& volume, const std::vector<dht::BrickEntry>& sets,
                               const Json& command) {
  Report report{"", {{"sets", Json::array()}}};
  size_t refusals = 0;
  for (const dht::BrickEntry& set : sets) {
    const auto done = volume.command_primary(set, command);
    report.json["sets"].push_back({{"ordinal", set.ordinal}, {"error", done ? Json() : Json(done.error())}});
    if (done) continue;
    ++refusals;
    mark_incomplete(report, fmt::format("Set {}: {}", set.ordinal, done.error()));
  }
  if (refusals == sets.size()) return explain(report.note);
  return report;
}

const dht::BrickEntry& set_holding(const ReplicatedVolume& volume, const mgmt::BrickInstance& replica) {
  return *std::ranges::find(volume.sets(), replica.brick_id, &dht::BrickEntry::id);
}

Report show_heal_info(const ReplicatedVolume& volume, const std::string& name, const std::string& kind) {
  const std::vector<HealSet> sets = heal_report(volume.json().at("map"), volume.reading().status->bricks);
  Report report = report_of(volume.reading(), kind == "summary" ? heal_summary_text(sets) : heal_info_text(sets),
                            {{"sets", status::written(sets)}, {"split_brain", 0}});
  if (kind == "split-brain")
    report.text = "No file is in split brain, because only the primary of a set accepts changes.\n";
  report.exit_code = kExitDone;  // a primary knows all of its set, whoever else is missing
  for (const HealSet& set : sets) {
    if (set.primary->empty())
      mark_incomplete(report, "No primary of set " + std::to_string(set.ordinal) +
                                  " responds, so the number of pending heals is unknown.");
  }
  for (const dht::BrickEntry& set : volume.sets()) {
    if (volume.status_of(set.id).primary.serves) continue;
    const auto outage = mgmt::SetOutage::of(name, set, volume.reading().status->bricks);
    add_note(report, fmt::format("Set {} is down. It is waiting for {}", set.ordinal, outage.awaited));
  }
  return report;
}

Explained<Report> begin_heal(ReplicatedVolume& volume, const VerbLine& line) {
  if (!line.has("verify")) {
    auto retried = command_sets(volume, volume.sets(), {{"command", "heal"}});
    if (!line.has("full") || !retried) return retried;
  }
  if (!line.has("source")) return command_sets(volume, volume.sets(), {{"command", "verify"}});
  const auto source = volume.replica_named(line[kBrickTerm]);
  if (!source) return explain(source.error());
  if (source->is_witness) return explain(line[kBrickTerm] + " is an arbiter, which stores no files.");
  return command_sets(volume, {set_holding(volume, *source)}, {{"command", "verify"}, {"source", source->id.uuid()}});
}

// Waits until the set has a serving primary that is `wanted`.
Report await_primary(ReplicatedVolume& volume, const dht::BrickEntry& set,
                     const std::function<bool(const Id&)>& wanted) {
  Report report{"", {{"ordinal", set.ordinal}, {"primary", nullptr}}};
  status::Replica primary;
  const bool is_done = volume.await([&] {
    primary = volume.status_of(set.id).primary;
    return primary.serves && wanted(primary.id);
  });
  if (!is_done) mark_incomplete(report, "The command was accepted, but the new primary is not serving clients yet.");
  if (const auto found = std::ranges::find(set.replicas, primary.id, &ReplicaEntry::id); found != set.replicas.end()) {
    report.json["primary"] = found->node + ":" + found->path;
    report.text = fmt::format("The primary of set {} is {}:{}.\n", set.ordinal, found->node, found->path);
  }
  return report;
}

Explained<Report> move_primary(ReplicatedVolume& volume, const VerbLine& line) {
  const bool has_target = line.has("TO");
  const auto from = volume.replica_named(line["FROM"]), to = has_target ? volume.replica_named(line["TO"]) : from;
  if (!from || !to) return explain(from ? to.error() : from.error());
  if (has_target && (from->brick_id != to->brick_id || from->id == to->id || to->is_witness))
    return explain(line["TO"] + " is not another data replica of the same set.");
  const dht::BrickEntry& set = set_holding(volume, *from);
  const auto is_wanted = [&](const Id& id) { return has_target ? id == to->id : id != from->id; };
  if (const auto now = volume.status_of(set.id).primary; !now.answers() || !is_wanted(now.id)) {
    Json command = {{"command", "hand-over"}};
    if (has_target) command["to"] = to->id.uuid();
    if (const auto taken = volume.command_primary(set, command); !taken) return explain(taken.error());
  }
  return await_primary(volume, set, is_wanted);
}

Explained<Report> serve_with_one_copy(ReplicatedVolume& volume) {
  std::vector<dht::BrickEntry> sets = volume.sets();
  const auto serves = [&](const dht::BrickEntry& set) { return volume.status_of(set.id).primary.serves; };
  std::erase_if(sets, serves);
  if (sets.empty())
    return explain(
        "No replica set is down, so there is nothing to do. To change the minimum permanently, set the option "
        "cluster.min-in-sync.");
  auto report = command_sets(volume, sets, {{"command", "min-in-sync"}, {"value", 1}});
  if (!report) return report;
  if (report->exit_code == kExitDone && !volume.await([&] { return std::ranges::all_of(sets, serves); }))
    mark_incomplete(*report,
                    "Some replica sets are still down. A set also requires a majority of its replicas to be online.");
  return report;
}

Explained<Report> force_promotion(ReplicatedVolume& volume, const std::string& brick, bool force) {
  const auto replica = volume.replica_named(brick);
  if (!replica) return explain(replica.error());
  const mgmt::SetStatus status = volume.status_of(replica->brick_id);
  if (replica->is_witness) return explain(brick + " is an arbiter, which stores no files.");
  if (status.primary.serves)
    return explain(
        "The replica set is up, so no promotion is needed. To change its primary, use voldctl volume hand-over.");
  if (status.primary.answers() && status.primary.id != replica->id)
    return explain("Another replica is the primary, and has the newest data. Promote that replica, or stop it first.");
  for (const ReplicaEntry& other : set_holding(volume, *replica).replicas) {
    if (other.id == status.more_current_than(replica->id))
      return explain(mgmt::name_of(other) + " is online and has newer data. Promote that replica, or stop it first.");
  }
  if (!force) {
    return explain(
        fmt::format("Nothing was changed. {} Make sure that the other servers stay powered off, and then repeat the "
                    "command with `force`.",
                    kPromotionRisk));
  }
  if (const auto taken = volume.command(*replica, {{"command", "promote"}}); !taken) return explain(taken.error());
  Report report = await_primary(volume, set_holding(volume, *replica), [&](const Id& id) { return id == replica->id; });
  report.text +=
      "The other replicas keep their files, but are excluded from the set. Rebuild them with replace-brick or "
      "reset-brick.\n";
  add_note(report, kPromotionRisk);
  return report;
}

}  // namespace

Explained<Report> heal_volume(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  if (line.has("info")) {
    return run_on_replicas(place, "heal", name, ReplicatedVolume::Use::kReport, [&](const ReplicatedVolume& volume) {
      return show_heal_info(volume, name, line.keywords.back());
    });
  }
  if (line.has("source") && !confirm(place, "Where the copies differ and none has a majority, the copy on " +
                                                line[kBrickTerm] + " overwrites the others. Do you want to continue?"))
    return declined("volume heal");
  auto report = run_on_replicas(place, "heal", name, ReplicatedVolume::Use::kChange,
                                [&](ReplicatedVolume& volume) { return begin_heal(volume, line); });
  if (report)
    report->text +=
        "The operation runs in the background. To show its progress: voldctl volume heal " + name + " info\n";
  return report;
}

Explained<Report> hand_over(const Place& place, const VerbLine& line) {
  return run_on_replicas(place, "hand-over", line["NAME"], ReplicatedVolume::Use::kChange,
                         [&](ReplicatedVolume& volume) { return move_primary(volume, line); });
}

Explained<Report> lower_min_in_sync(const Place& place, const VerbLine& line) {
  if (!confirm(place, std::string(kLowMinimumRisk) + " Do you want to continue?"))
    return declined("volume min-in-sync");
  auto report =
      run_on_replicas(place, "min-in-sync", line["NAME"], ReplicatedVolume::Use::kChange, serve_with_one_copy);
  if (report && place.script) add_note(*report, kLowMinimumRisk);
  return report;
}

Explained<Report> promote_replica(const Place& place, const VerbLine& line) {
  return run_on_replicas(place, "promote", line["NAME"], ReplicatedVolume::Use::kChange, [&](ReplicatedVolume& volume) {
    return force_promotion(volume, line["BRICK"], line.has("force") || line.has("--force"));
  });
}

}  // namespace voldfs::ctl
