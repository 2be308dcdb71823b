#include "tools/ctl/cluster/replicas/replica_changes.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <iostream>
#include <map>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/text/user_text.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr int64_t kSetsTimeoutMs = 30'000;
constexpr std::chrono::milliseconds kSetsPoll{200};

constexpr const char* kOlderNodesWarning =
    "After this change, servers running an older voldmgmt cannot join this cluster.";
// No mount is connected during a conversion, so their releases are unknown.
constexpr const char* kConversionWarning =
    "The bricks restart automatically to enable replication. The volume must not be mounted anywhere. Afterward, "
    "clients whose release does not support replication hang or fail with EIO.";

// What a command is still waiting for.
struct Outstanding {
  Json pending = Json::array();  // as for add_pending()
  bool is_healing = false;

  void add(const Json& brick, const char* trouble) {
    pending.push_back({{"brick", host_and_path(brick)}, {"trouble", trouble}});
  }
};

// Calls `look` with each brick of the volume until nothing is outstanding, or the time is up.
Report await_outstanding(const Place& place, const std::string& name, Report report,
                         const std::function<void(const Reading&, const Json& brick, Outstanding&)>& look) {
  const Progress progress(place.quiet(), [&] { return "volume " + name + ": waiting for the replicas"; });
  Outstanding left{Json::array({{{"brick", name}, {"trouble", "voldmgmt does not respond"}}})};
  for (const int64_t until = boottime_ms() + kSetsTimeoutMs; boottime_ms() < until;
       std::this_thread::sleep_for(kSetsPoll)) {
    const auto reading = read_cluster(place, true, name);
    if (!reading || reading->state.value("version", Json(0)) < report.json.at("result").at("version")) continue;
    left = {};
    const Json volume = reading->state.at("volumes").value(name, Json::object());
    if (!volume.value("started", false)) break;
    for (const Json& brick : volume.at("map").at("bricks")) {
      if (!is_gone(brick)) look(*reading, brick, left);
    }
    if (left.pending.empty() && !left.is_healing) break;
  }
  add_pending(report, left.pending, "These bricks are not ready yet:");
  if (left.is_healing)
    add_note(report, "Some replicas are still out of sync. To show the progress of the heal: voldctl volume heal " +
                         name + " info");
  return report;
}

void look_at_set(const Reading& reading, const Json& brick, Outstanding& left) {
  if (!brick.contains("replicas")) return;
  const auto set = mgmt::SetStatus::of(instance_ids(brick), reading.status->bricks);
  if (!set.primary.serves) return left.add(brick, "its replica set is down");
  const auto has_joined = [&](const Json& replica) {
    return !replica.value("leaving", false) && set.primary.view->voters.contains(instance_id(replica));
  };
  left.is_healing |= !*set.primary.settled || !std::ranges::all_of(instances_of(brick), has_joined);
}

void look_at_removal(const Reading& reading, const Json& brick, Outstanding& left) {
  for (const Json& replica : instances_of(brick)) {
    if (replica.value("leaving", false)) left.add(replica, "it is still being removed; see voldctl doctor");
  }
  const status::Brick& live = reading.live(brick);
  if (!live.online || live.replica.has_value() != brick.contains("replicas"))
    left.add(brick, "it is offline, or has not restarted yet");
}

Arguments shape_warnings(const Place& place, const dht::ReplicaShape& shape) {
  Arguments warnings;
  if (shape == dht::ReplicaShape{2, 0}) warnings.emplace_back(dht::kTwoReplicasWarning);
  const auto reading = read_cluster(place, false, "");
  if (reading && reading->state.value("commands_format", 0U) < mgmt::kFormatOfReplicas && runs_older_programs(place))
    warnings.emplace_back(kOlderNodesWarning);
  return warnings;
}

// Tells the warnings before `change` runs: as a question if `asks`, or else on the terminal. In a script they become
// notes, because it may parse the output.
Explained<Report> change_after_warning(const Place& place, const std::string& verb, const Arguments& warnings,
                                       bool asks, const std::function<Explained<Report>()>& change) {
  if (warnings.empty()) return change();
  const std::string text = fmt::format("{}", fmt::join(warnings, "\n"));
  if (asks && !place.script)
    return confirm(place, text + "\nDo you want to continue?") ? change() : declined("volume " + verb);
  const bool has_reader = !place.quiet() && ::isatty(STDERR_FILENO) != 0;
  if (has_reader) std::cerr << text << '\n';
  auto report = change();
  if (report && !has_reader) add_note(*report, text);
  return report;
}

Explained<Report> reshape(const Place& place, const std::string& verb, const char* op, const Json& volume,
                          const dht::ReplicaShape& shape, mgmt::Request fields, const Arguments& warnings) {
  const Json& identity = volume.at("map").at("volume");
  const std::string name = identity.at("name");
  fields.volume_id = identity.at("id").get<std::string>();
  fields.replica = shape.size(), fields.arbiter = shape.witnesses;
  return change_after_warning(place, verb, warnings, /*asks=*/true,
                              [&] { return changed(verb, name, change_volume(place, op, name, fields)); });
}

Explained<Report> stop_replica(const Place& place, const std::string& name, const std::string& text) {
  auto report = changed("reset-brick", name,
                        change_volume(place, kRequestOp<mgmt::SetReplicaOffline>, name, {.bricks = Arguments{text}}));
  if (!report) return report;
  report->text += fmt::format(
      "Repair or replace the brick's disk, mount it, and then run: voldctl volume reset-brick {0} {1} {1} commit\n",
      name, text);
  return await_outstanding(place, name, std::move(*report),
                           [&](const Reading& reading, const Json& brick, Outstanding& left) {
                             for (const Json& replica : instances_of(brick)) {
                               const status::Brick& live = reading.live(replica);
                               if (is_named(replica, text) && (live.online || *live.unsure))
                                 left.add(replica, "it may still be running");
                               else if (is_named(replica, text) && *live.write_protected)
                                 left.add(replica, "it is still write-protected; unmount its directory");
                             }
                           });
}

}  // namespace

Explained<std::optional<dht::ReplicaShape>> shape_on_line(const std::string& verb, const VerbLine& line) {
  const auto refuse = [&](const std::string& why) {
    return explain(fmt::format("volume {}: {}: failed: Nothing was changed. {}", verb, line["NAME"], why));
  };
  std::map<std::string, size_t> counts;
  for (const std::string& key : line.keywords) {
    if (key != "replica" && key != "arbiter") continue;
    if (counts.contains(key)) break;
    const std::string& value = line.all(key == "replica" ? "COPIES" : "N").front();
    const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), counts[key]);
    if (error != std::errc() || end != value.data() + value.size())
      return refuse(fmt::format("`{}` requires a number, not {}.", key, quote_for_message(value)));
  }
  const Arguments& bricks = line.all(kBrickTerm);
  for (const char* kind : {"thin-arbiter", "disperse", "disperse-data", "redundancy", "stripe"}) {
    if (std::ranges::count(bricks, kind) != 0)
      return refuse(fmt::format("voldfs supports only distributed and replicated volumes, not `{}`.", kind));
  }
  const auto is_misplaced = [&](const char* key) {
    return line.all(key).size() > 1 || std::ranges::count(bricks, key) != 0;
  };
  if (is_misplaced("replica") || is_misplaced("arbiter"))
    return refuse("Specify `replica N [arbiter 1]` only once, before the bricks.");
  if (counts.empty()) return std::nullopt;
  const auto shape = dht::ReplicaShape::from_counts(counts["replica"], counts["arbiter"]);
  if (!shape) return refuse(shape.error());
  return *shape;
}

// Only `replica 2` asks, and `force` answers, because scripts for gluster expect that.
Explained<Report> create_replicated(const Place& place, const std::string& name, const dht::ReplicaShape& shape,
                                    const Arguments& bricks, bool force) {
  const bool asks = shape.size() == 2 && !force;
  const mgmt::Request fields = {.bricks = bricks, .force = force, .replica = shape.size(), .arbiter = shape.witnesses};
  return change_after_warning(place, "create", shape_warnings(place, shape), asks, [&] {
    return changed("create", name, change_volume(place, kRequestOp<mgmt::VolumeCreateReplicated>, name, fields),
                   ": please start the volume to access data");
  });
}

Explained<Report> add_replicas(const Place& place, const Json& volume, const dht::ReplicaShape& shape,
                               const Arguments& bricks, bool force) {
  Arguments warnings = shape_warnings(place, shape);
  if (shape_in(volume.at("map")).is_plain()) warnings.insert(warnings.begin(), kConversionWarning);
  auto report = reshape(place, "add-brick", kRequestOp<mgmt::AddReplicas>, volume, shape,
                        {.bricks = bricks, .force = force}, warnings);
  if (!report) return report;
  return await_sets(place, volume.at("map").at("volume").at("name"), std::move(*report));
}

Explained<Report> remove_replicas(const Place& place, const Json& volume, const dht::ReplicaShape& shape,
                                  const Arguments& bricks) {
  const char* warning =
      shape.is_plain()
          ? "Each file will have only one copy. The remaining bricks restart as plain bricks, without replication."
          : dht::kTwoReplicasWarning;
  auto report = reshape(place, "remove-brick force", kRequestOp<mgmt::RemoveReplicas>, volume, shape,
                        {.bricks = bricks}, {warning});
  if (!report) return report;
  report->text +=
      "No data was deleted. The directories of the removed bricks still contain their files, which are no longer "
      "updated.\n";
  return await_outstanding(place, volume.at("map").at("volume").at("name"), std::move(*report), look_at_removal);
}

Explained<Report> replace_replica(const Place& place, const std::string& verb, const std::string& name,
                                  const Arguments& pair, bool force) {
  const mgmt::Request fields = {.bricks = Arguments{pair[0]}, .to = pair[1], .force = force};
  auto report = changed(verb, name, change_volume(place, kRequestOp<mgmt::ReplaceReplica>, name, fields));
  if (!report) return report;
  if (report->json.at("result").contains("leaving"))
    report->text += pair[0] + " will be removed automatically when " + pair[1] + " is in sync.\n";
  return await_outstanding(
      place, name, std::move(*report), [&](const Reading& reading, const Json& brick, Outstanding& left) {
        for (const Json& replica : instances_of(brick)) {
          if (!is_named(replica, pair[1])) continue;
          const auto set = mgmt::SetStatus::of(instance_ids(brick), reading.status->bricks);
          const auto is_usable = [&](const Id& id) { return set.report(id).answers() && !set.is_superseded(id); };
          if (!is_usable(instance_id(replica)))
            left.add(replica, "it is offline, or its directory must be emptied; see voldctl doctor");
          // With another replica still to be replaced, the set cannot settle.
          else if (std::ranges::all_of(instance_ids(brick), is_usable)) look_at_set(reading, brick, left);
        }
      });
}

Explained<Report> reset_brick(const Place& place, const VerbLine& line) {
  Arguments bricks = line.all("BRICK");
  name_peers(place, bricks);
  if (line.has("start")) return stop_replica(place, line["NAME"], bricks[0]);
  if (bricks[0] != bricks[1]) return line.misused();
  return replace_replica(place, "reset-brick", line["NAME"], bricks, line.has("force"));
}

Report await_sets(const Place& place, const std::string& name, Report report, size_t first) {
  const auto known = read_cluster(place, false, name);
  const bool is_replicated = known && known->state.at("volumes").contains(name) &&
                             !shape_in(known->state.at("volumes").at(name).at("map")).is_plain();
  if (!is_replicated || report.exit_code != kExitDone) return report;
  return await_outstanding(place, name, std::move(report),
                           [&](const Reading& reading, const Json& brick, Outstanding& left) {
                             if (brick.at("ordinal") >= first) look_at_set(reading, brick, left);
                           });
}

}  // namespace voldfs::ctl
