#include <atomic>
#include <thread>

#include "brick/base/clock.h"
#include "brick/base/config/snapshot_schedule.h"
#include "brick/base/config/volume_options.h"
#include "brick/base/text/user_text.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/late_bricks.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/settings/snapshot_switch.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/snapshots/snapshot_verbs.h"
#include "tools/ctl/progress.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

constexpr int64_t kFirstSnapshotWaitMs = 5'000;  // for an election, or for the news that a file is closed
constexpr std::chrono::milliseconds kFirstSnapshotPoll{100};
constexpr const char* kSnapshotCosts =
    "Deleted or overwritten data keeps using disk space until the snapshots that contain it are deleted.";

std::string enabling_notice(const Place& place) {
  std::string text = "This enables snapshots on the volume permanently; see `voldctl snapshot create --help`.";
  if (runs_older_programs(place)) text += " Servers that run a release before 0.4.0 can then no longer serve it.";
  return text;
}

// A brick refuses a snapshot below half of brick.min-free. This leaves it some room to fill up meanwhile.
bool is_too_full(const status::Brick& live, uint32_t min_free_percent) {
  constexpr uint64_t kBytesMin = uint64_t{2} << 20, kInodesMin = 128;
  const auto is_short = [&](uint64_t free, uint64_t total, uint64_t least) {
    return total != 0 && free < std::max(total * min_free_percent / 100, least) * 3 / 4;
  };
  return is_short(*live.free_bytes, *live.total_bytes, kBytesMin) ||
         is_short(*live.free_inodes, *live.total_inodes, kInodesMin);
}

// Null: nothing is known to be in the way.
const char* obstacle_to_snapshot(const status::Brick& live) {
  if (!live.online)
    return "is offline. To take a snapshot, every brick must be online, or a majority of each replica set.";
  if (*live.adopting) return "is still adopting the files that were already in its directory. Try again later.";
  if (*live.unclean) return "has not finished its name check (scrub). Try again later.";
  if (*live.pinned_files != 0)
    return "has files that a mount on the same server is writing directly (passthrough). Stop the programs that "
           "have them open.";
  return nullptr;
}

Explained<void> check_ready_for_snapshot(const Place& place, const std::string& name) {
  auto reading = read_before_change(place, name);
  const auto volumes = reading ? take_one_volume(*reading, name) : explain(reading.error());
  if (!volumes) return explain(volumes.error());
  const Json& map = volumes->at(name).at("map");
  const uint32_t min_free = kMinFreeOption.in(map.value("options", OptionValues()));
  for (const Json& brick : map.at("bricks")) {
    if (const char* obstacle = is_gone(brick) ? nullptr : obstacle_to_snapshot(reading->live(brick)))
      return explain("Nothing was changed: brick " + host_and_path(brick) + " " + obstacle);
    for (const Json& instance : instances_of(brick))  // The fullest replica limits its set.
      if (is_too_full(reading->status->bricks.of(instance_id(instance)), min_free) && !instance.value("witness", false))
        return explain("Nothing was changed: brick " + host_and_path(instance) +
                       " is too full for a snapshot. Free some disk space or inodes there.");
  }
  return {};
}

Explained<void> await_ready_for_snapshot(const Place& place, const std::string& name) {
  const Progress progress(place.quiet(), [&] { return "volume " + name + ": waiting for the bricks"; });
  for (const int64_t until = boottime_ms() + kFirstSnapshotWaitMs;; std::this_thread::sleep_for(kFirstSnapshotPoll)) {
    if (auto ready = check_ready_for_snapshot(place, name); ready || boottime_ms() >= until) return ready;
  }
}

struct PreparedVolume {
  mgmt::VolumePtr volume{};
  bool was_enabled = false;

  tl::unexpected<std::string> failure(const std::string& why) const {
    return explain(why + (was_enabled ? " Snapshots remain enabled on the volume." : ""));
  }
};

// Turning snapshots on cannot be undone, so it comes after every refusal that can be foreseen.
Explained<PreparedVolume> prepare_for_snapshots(const Place& place, const std::string& name) {
  const auto secrets = read_secrets(place);
  const auto volume = secrets ? volume_with_secrets(*secrets, name) : explain(secrets.error());
  if (!volume) return explain(volume.error());
  if (allows_snapshots(secrets->state.at("volumes").at(name).at("map"))) return PreparedVolume{*volume};
  if (secrets->from_files)
    return explain("Nothing was changed: the first snapshot of a volume requires voldmgmt. " + daemon_advice(place));
  const auto ready = check_started(**volume).and_then([&] { return await_ready_for_snapshot(place, name); });
  if (!ready) return explain(ready.error());
  if (!place.json) fmt::print(stderr, "voldctl: {}\n", enabling_notice(place));
  return enable_snapshots(place, name).map([](const mgmt::VolumePtr& on) { return PreparedVolume{on, true}; });
}

void note_snapshot_costs(const Place& place, Report& report) {
  if (place.json) add_note(report, enabling_notice(place));  // said beforehand, it would spoil gluster's XML
  add_note(report, kSnapshotCosts);
}

Explained<Snapshot> take_unless_mirror(const dht::VolumeMap& map, dht::Volume& volume, const dht::NewSnapshot& wanted) {
  const auto found = kMirrorOption.in(map.options) ? dht::list_snapshots(volume) : dht::MergedSnapshotList();
  if (found && found->is_authoritative && found->list.mirroring.is_read_only)
    return explain("Volume " + map.name +
                   " is a read-only mirror, which gets its snapshots from its source. Take the snapshot there.");
  return dht::take_snapshot(volume, wanted);
}

Explained<void> delete_chosen(const VolumeSnapshots& from, std::atomic<size_t>& deleted) {
  if (from.chosen.empty()) return {};
  const auto volume = open_as_server(*from.volume);
  if (!volume) return explain(volume.error());
  for (const Snapshot& snapshot : from.chosen) {
    if (auto done = dht::delete_snapshot(**volume, snapshot.name, snapshot.id); !done) return done;
    ++deleted;
  }
  return {};
}

Explained<Report> show_schedules(const Place& place, const std::optional<std::string>& name) {
  auto reading = read_cluster(place, false, name);
  if (!reading) return explain(reading.error());
  Report report = report_of(*reading, "", {{"volumes", Json::object()}});
  const auto volumes = name ? take_one_volume(*reading, *name) : take_volumes(*reading, "");
  if (!volumes) return explain(volumes.error());
  Table table({"Volume", "Keep", "Limit"});
  for (const auto& [each, volume] : volumes->items()) {
    const std::string keep = volume.at("map").value("options", Json::object()).value(kSnapshotKeepOption, "off");
    report.json["volumes"][each] = {{"keep", keep}, {"limit", kSnapshotsMax}};
    table.add({each, keep, std::to_string(kSnapshotsMax)});
  }
  report.text = table.text();
  return report;
}

}  // namespace

Explained<Report> create_snapshot(const Place& place, const VerbLine& line) {
  const dht::NewSnapshot wanted{.name = line["NAME"], .has_timestamp = !line.has("no-timestamp")};
  if (!wanted.has_timestamp && wanted.name == "all")
    return explain("A snapshot cannot be named \"all\", because `snapshot delete all` deletes every snapshot.");
  if (const auto valid = dht::check_new_snapshot({}, wanted); !valid) return explain(valid.error());
  const auto prepared = prepare_for_snapshots(place, line["VOLUME"]);
  if (!prepared) return explain(prepared.error());

  const Progress progress(place.quiet(), [] { return "snapshot create: waiting for the bricks"; });
  const auto taken =
      check_started(*prepared->volume)
          .and_then([&] { return open_as_server(*prepared->volume); })
          .and_then([&](const auto& volume) { return take_unless_mirror(prepared->volume->map, *volume, wanted); });
  if (!taken) return prepared->failure(taken.error());
  Report report{"snapshot create: " + taken->name + ": success\n",
                {{"snapshot", VolumeSnapshots{prepared->volume}.json_of(*taken)}}};
  if (prepared->was_enabled) note_snapshot_costs(place, report);
  if (line.has("description"))
    add_note(report, "The description was ignored, because voldfs does not store snapshot descriptions.");
  return report;
}

Explained<Report> delete_snapshots(const Place& place, const VerbLine& line) {
  const auto catalog = SnapshotCatalog::of_line(place, line);
  if (!catalog) return explain(catalog.error());
  if (const auto complete = catalog->check_complete(); !complete) return explain(complete.error());
  Report report = catalog->report();
  report.json.erase("volumes");  // their counts are about to change
  Arguments names;
  for (const Json& each : report.json.at("snapshots")) {
    names.push_back(each.value("volume", "") + "@" + each.value("name", ""));
    report.text += "snapshot delete: " + names.back() + ": success\n";
  }
  if (names.empty()) report.text = kNoSnapshotsText;
  else if (!confirm(place, "This permanently deletes " + listed(names) + ". Do you want to continue?"))
    return declined("snapshot delete");

  std::atomic<size_t> deleted = 0;
  const Progress progress(place.quiet(),
                          [&] { return fmt::format("snapshot delete: {} of {}", deleted.load(), names.size()); });
  for (const VolumeSnapshots& each : catalog->volumes) {
    const auto done = delete_chosen(each, deleted);
    if (done) continue;
    if (deleted == 0) return explain(done.error());
    return explain(fmt::format("{} Deleted {} of {} snapshots. Run the command again to delete the rest.", done.error(),
                               deleted.load(), names.size()));
  }
  return report;
}

Explained<Report> configure_snapshots(const Place& place, const VerbLine& line) {
  if (!line.has("keep")) return show_schedules(place, volume_in(line));
  const std::string name = line["VOLUME"];
  const auto schedule = SnapshotSchedule::parse(line.has("off") ? "off" : line["SCHEDULE"]);
  if (!schedule) return explain(schedule.error());
  const auto prepared = schedule->is_off() ? PreparedVolume() : prepare_for_snapshots(place, name);
  if (!prepared) return explain(prepared.error());
  const std::string keep = schedule->to_string();
  const auto result = schedule->is_off() ? change_cluster(place, mgmt::VolumeReset{name, {kSnapshotKeepOption}})
                                         : change_cluster(place, mgmt::VolumeSet{name, {{kSnapshotKeepOption, keep}}});
  if (!result) return prepared->failure(result.error());
  Report report{"snapshot config: " + name + ": " + success_text(*result) + "\n",
                {{"volume", name}, {"keep", keep}, {"result", *result}}};
  if (prepared->was_enabled) note_snapshot_costs(place, report);
  else if (schedule->is_off()) add_note(report, "The existing scheduled snapshots remain until you delete them.");
  else
    add_note(report,
             "Scheduled snapshots beyond this schedule are deleted when the next one is taken, but not within a day of "
             "a restore.");
  return report;
}

}  // namespace voldfs::ctl
