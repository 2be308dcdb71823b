#include <fmt/format.h>

#include <algorithm>

#include "brick/base/config/secret_text.h"
#include "brick/base/config/server_list.h"
#include "brick/base/config/snapshot_schedule.h"
#include "brick/base/config/volume_options.h"
#include "brick/base/release.h"
#include "brick/base/text/user_text.h"
#include "dht/mirror/control.h"
#include "dht/snapshot/control.h"
#include "mgmt/host/set_status.h"
#include "mgmt/state/migration.h"
#include "tools/ctl/amounts.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/mirrors/mirror_verbs.h"
#include "tools/ctl/cluster/settings/enforcement.h"
#include "tools/ctl/cluster/settings/snapshot_switch.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr uint32_t kReleaseOfMirrors = 0x000500;
constexpr const char* kMirrorSchedule = "24x1h,30x1d";

Explained<dht::SourceAddress> parse_mirror_source(const VerbLine& line) {
  const std::string text = line["SOURCE"];
  const size_t separator = text.rfind(":/");
  if (separator == std::string::npos || !mgmt::valid_name(text.substr(separator + 2)))
    return explain(quote_for_message(text) + " is not a source. Specify HOST[,HOST...]:/VOLUME.");
  const auto servers = parse_servers(text.substr(0, separator));
  if (!servers) return explain(servers.error());
  dht::SourceAddress source{.servers = *servers, .volume = text.substr(separator + 2)};
  if (!line.has("--map-port")) return source;
  const auto port = parse_count(line["--map-port"]);
  if (!port || *port > UINT16_MAX) return explain("--map-port must be a number from 1 to 65535.");
  source.map_port = static_cast<uint16_t>(*port);
  return source;
}

Explained<void> check_bricks_for_mirror(const Place& place, const mgmt::Volume& copy) {
  const std::string& name = copy.map.name;
  auto reading = read_cluster(place, true, name);
  const auto volumes = reading ? take_one_volume(*reading, name) : explain(reading.error());
  if (!volumes) return explain(volumes.error());
  if (const auto next = mgmt::next_migration_command(name, volumes->at(name).value("migration", Json())); !next.empty())
    return explain("Volume " + name + " is being moved from or to GlusterFS. To complete that, run: " + next + ".");
  for (const mgmt::BrickInstance& brick : mgmt::instances_of(copy.map)) {
    const status::Brick& live = reading->status->bricks.of(brick.id);
    if (live.online && parse_release(*live.version) < kReleaseOfMirrors)
      return explain("Brick " + mgmt::name_of(brick) +
                     " runs a release before 0.5.0. Update voldfs on its server, and restart the brick.");
    // A set may lack a replica, unless enable_snapshots() still has to wait for all of them.
    const bool is_served = mgmt::serving_entry(*copy.map.brick(brick.brick_id), reading->status->bricks).online;
    if (!live.online && !(is_served && kHasSnapshotsOption.in(copy.map.options)))
      return explain("Brick " + mgmt::name_of(brick) + " is offline. Start it, and run the command again.");
  }
  return {};
}

enum class CopyContent { kNothing, kOwnFiles, kSameMirror };

Explained<CopyContent> examine_copy(const mgmt::Volume& copy, const Id& source_id) {
  const auto volume = open_as_server(copy);
  if (!volume) return explain(volume.error());
  const auto stored = kHasSnapshotsOption.in(copy.map.options) ? dht::read_mirroring(**volume) : status::Mirroring();
  if (!stored) return explain(stored.error());
  if (!mgmt::is_read_only_mirror(*stored))
    return dht::is_empty(**volume).map(
        [](bool is_empty) { return is_empty ? CopyContent::kNothing : CopyContent::kOwnFiles; });
  if (stored->mirror->source == source_id) return CopyContent::kSameMirror;
  return explain(
      fmt::format("Volume {0} is a mirror of another source, {1}. To end that, run `voldctl mirror promote {0}` first.",
                  copy.map.name, mirror_source_text(*stored->mirror)));
}

bool lacks_schedule(const OptionValues& options) {
  const auto schedule = SnapshotSchedule::of(options);
  return schedule && schedule->is_off();
}

// Returns the options that the volume still lacks for being a mirror.
Explained<OptionValues> missing_mirror_options(const mgmt::Volume& copy, CopyContent content) {
  const OptionValues& options = copy.map.options;
  OptionValues missing;
  if (!kMirrorOption.in(options)) missing[kMirrorOption.key] = "on";
  if (!lacks_schedule(options) || content == CopyContent::kSameMirror) return missing;
  if (kHasSnapshotsOption.in(options)) {
    // The administrator may have ended a schedule so that its snapshots do not expire.
    const auto found = open_as_server(copy).and_then([](const auto& volume) { return dht::list_snapshots(*volume); });
    if (!found) return explain(found.error());
    if (std::ranges::any_of(found->list.snapshots, &Snapshot::is_scheduled)) return missing;
  }
  missing[kSnapshotKeepOption] = kMirrorSchedule;
  return missing;
}

Explained<void> set_mirror_options(const Place& place, const std::string& name, const OptionValues& options) {
  if (options.empty()) return {};
  auto report = changed("set", name, change_cluster(place, mgmt::VolumeSet{name, options}));
  if (!report) return explain(report.error());
  // A replica that lags behind does no harm, and create_mirror() refuses a brick that has not got the option.
  const auto has_map = [](const Json& volume, const status::Brick& live) {
    return *live.map_version >= volume.at("map").at("version");
  };
  await_enforcement(place, name, has_map, *report);
  return {};
}

Explained<status::Mirror> make_mirror(const Place& place, const mgmt::Volume& copy, const dht::SourceAddress& source,
                                      const Id& source_id, const OptionValues& missing) {
  const std::string& name = copy.map.name;
  if ((!missing.empty() || !kHasSnapshotsOption.in(copy.map.options)) && !daemon_answers(place))
    return explain("Nothing was changed: preparing a volume to be a mirror requires voldmgmt. " + daemon_advice(place));
  return enable_snapshots(place, name)
      .and_then([&](const mgmt::VolumePtr&) { return set_mirror_options(place, name, missing); })
      .and_then([&] { return read_volume_with_secrets(place, name); })
      .and_then([](const mgmt::VolumePtr& prepared) { return open_as_server(*prepared); })
      .and_then([&](const auto& volume) { return dht::create_mirror(*volume, source, source_id); });
}

// `before` is the volume as it was before the command.
void note_mirror_effects(const dht::VolumeMap& before, CopyContent content, const OptionValues& missing,
                         Report& report) {
  if (missing.contains(kMirrorOption.key))
    add_note(report,
             "Snapshots and features.mirror are enabled. Releases before 0.5.0 can no longer serve the volume.");
  if (missing.contains(kSnapshotKeepOption))
    add_note(report, fmt::format("The volume keeps its snapshots by the schedule {}. On a mirror, the schedule only "
                                 "deletes old snapshots. To change it, see `voldctl snapshot config --help`.",
                                 kMirrorSchedule));
  else if (lacks_schedule(before.options))
    add_note(report, fmt::format("The volume has no schedule, so its snapshots never expire, and a full list of them "
                                 "stops the mirror. To set one, run: voldctl snapshot config {} keep {}",
                                 before.name, kMirrorSchedule));
  if (content == CopyContent::kSameMirror)
    return add_note(report, "The volume already was a mirror of this source. Its servers and its key were replaced.");
  if (content == CopyContent::kOwnFiles)
    add_note(report, fmt::format("The first round keeps the volume's files in a snapshot {}..., and then replaces them "
                                 "with those of the source.",
                                 dht::kFormerSnapshotName));
  if (kReadOnlyOption.in(before.options))
    add_note(report, fmt::format("A mirror does not need {0}. Reset it: voldctl volume reset {1} {0}",
                                 kReadOnlyOption.key, before.name));
  add_note(report, "The volume is now read-only. To start copying, run: voldctl mirror start " + before.name);
}

}  // namespace

Explained<Report> set_up_mirror(const Place& place, const VerbLine& line) {
  if (!line.has("--key")) return line.misused();
  auto source = parse_mirror_source(line);
  if (!source) return wrong_line("mirror create: " + source.error());
  const std::string name = line["COPY"];
  const auto refuse = [](const std::string& why) { return explain("Nothing was changed. " + why); };
  const auto key = read_secret_text(line["--key"]);
  if (!key)
    return refuse(fmt::format("{} The file must contain what `voldctl volume key {} show NAME` prints at the source.",
                              key.error(), source->volume));
  source->key = *key;
  const auto copy = read_volume_with_secrets(place, name);
  const auto usable = copy ? check_started(**copy).and_then([&] { return check_bricks_for_mirror(place, **copy); })
                           : explain(copy.error());
  if (!usable) return refuse(usable.error());
  const auto source_id = [&] {
    const Progress progress(place.quiet(), [] { return "mirror create: waiting for the source"; });
    return dht::check_source(*source);
  }();
  if (!source_id) return refuse(source_id.error());
  if (*source_id == (*copy)->map.volume)
    return refuse("Volume " + name + " is the source itself. Run the command at the other site, on another volume.");
  const auto content = examine_copy(**copy, *source_id);
  if (!content) return refuse(content.error());
  if (*content == CopyContent::kOwnFiles && !line.has("force"))
    return refuse("Volume " + name +
                  " is not empty. Use an empty volume, or add `force` to keep its files in a snapshot and replace "
                  "them with those of the source.");

  const auto missing = missing_mirror_options(**copy, *content);
  if (!missing) return refuse(missing.error());
  const auto mirror = make_mirror(place, **copy, *source, *source_id, *missing);
  if (!mirror) return explain(mirror.error());
  Report report = mirror_report("create", name, *mirror);
  note_mirror_effects((*copy)->map, *content, *missing, report);
  return report;
}

}  // namespace voldfs::ctl
