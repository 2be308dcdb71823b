#include "tools/ctl/cluster/snapshots/catalog.h"

#include <algorithm>
#include <future>

#include "brick/base/text/user_text.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr size_t kVolumesAskedAtOnce = 8;

Explained<VolumeSnapshots> ask_for_snapshots(const Reading& secrets, const std::string& name) {
  const auto volume = volume_with_secrets(secrets, name);
  if (!volume) return explain(volume.error());
  if (!allows_snapshots(secrets.state.at("volumes").at(name).at("map")))
    return VolumeSnapshots{*volume, {.is_authoritative = true}};
  if (const auto started = check_started(**volume); !started) return explain(started.error());
  const auto found = open_as_server(**volume).and_then([](const auto& open) { return dht::list_snapshots(*open); });
  if (!found) return explain("The snapshots of volume " + name + " cannot be listed. " + found.error());
  return VolumeSnapshots{*volume, *found, found->list.snapshots};
}

void add_to_catalog(SnapshotCatalog& catalog, VolumeSnapshots each) {
  if (!each.found.is_authoritative)
    catalog.gaps.push_back("The snapshot list of volume " + each.name() + " may be out of date. " +
                           joined(each.found.brick_errors, " "));
  catalog.volumes.push_back(std::move(each));
}

SnapshotCatalog catalog_of_all(const Reading& secrets) {
  Arguments names;
  for (const auto& [name, volume] : secrets.state.at("volumes").items()) {
    if (allows_snapshots(volume.at("map"))) names.push_back(name);
  }
  SnapshotCatalog catalog;
  for (size_t next = 0; next < names.size();) {
    std::vector<std::future<Explained<VolumeSnapshots>>> asked;
    while (next < names.size() && asked.size() < kVolumesAskedAtOnce)
      asked.push_back(std::async(std::launch::async, ask_for_snapshots, std::cref(secrets), names[next++]));
    for (auto& answer : asked) {
      if (auto each = answer.get()) add_to_catalog(catalog, std::move(*each));
      else catalog.gaps.push_back(each.error());
    }
  }
  return catalog;
}

// Leaves the volumes that have a snapshot of this name, and chooses it.
Explained<void> choose_snapshot(SnapshotCatalog& catalog, const std::string& name) {
  const std::string where = catalog.volumes.size() == 1 ? " in volume " + catalog.volumes[0].name() : "";
  std::erase_if(catalog.volumes, [&](const VolumeSnapshots& each) { return each.found.list.find(name) == nullptr; });
  for (VolumeSnapshots& each : catalog.volumes) each.chosen.push_back(*each.found.list.find(name));
  if (!catalog.volumes.empty()) return {};
  if (!catalog.gaps.empty()) return explain("No snapshot " + name + " was found. " + joined(catalog.gaps, " "));
  return explain("Snapshot " + name + " does not exist" + where +
                 ". Run `voldctl snapshot list` to see the snapshots.");
}

}  // namespace

Json VolumeSnapshots::json_of(const Snapshot& snapshot) const {
  return {{"volume", name()},
          {"name", snapshot.name},
          {"id", snapshot.id.uuid()},
          {"number", snapshot.number},
          {"created", snapshot.created_s},
          {"scheduled", snapshot.is_scheduled},
          {"broken", found.list.is_broken(snapshot.number)}};
}

Explained<SnapshotCatalog> SnapshotCatalog::of_volume(const Place& place, const std::optional<std::string>& name) {
  const Progress progress(place.quiet(), [] { return "snapshot: waiting for the bricks"; });
  const auto secrets = read_secrets(place);
  if (!secrets) return explain(secrets.error());
  SnapshotCatalog catalog = name ? SnapshotCatalog() : catalog_of_all(*secrets);
  if (name) {
    auto one = ask_for_snapshots(*secrets, *name);
    if (!one) return explain(one.error());
    add_to_catalog(catalog, std::move(*one));
  }
  if (!name || !allows_snapshots(secrets->state.at("volumes").at(*name).at("map"))) catalog.doubt = secrets->note();
  return catalog;
}

Explained<SnapshotCatalog> SnapshotCatalog::of_names(const Place& place, const Arguments& words) {
  std::optional<std::string> volume;
  Arguments names = words;
  for (std::string& name : names) {
    if (const size_t at = name.find('@'); at != std::string::npos) {
      if (volume && volume != name.substr(0, at)) return explain("The snapshots must belong to the same volume.");
      volume = name.substr(0, at);
      name.erase(0, at + 1);
    }
    if (const auto valid = check_snapshot_name(name); !valid) return explain(valid.error());
  }
  auto catalog = of_volume(place, volume);
  if (!catalog) return catalog;
  for (VolumeSnapshots& each : catalog->volumes) each.chosen.clear();
  for (const std::string& name : names) {
    if (const auto chosen = choose_snapshot(*catalog, name); !chosen) return explain(chosen.error());
  }
  catalog->doubt.clear();
  if (catalog->volumes.size() == 1) return catalog;
  Arguments choices;
  for (const VolumeSnapshots& each : catalog->volumes) choices.push_back(each.name() + "@" + names[0]);
  return explain("Several volumes have a snapshot named " + names[0] + ". Specify one of these: " + listed(choices) +
                 ".");
}

Explained<SnapshotCatalog> SnapshotCatalog::of_line(const Place& place, const VerbLine& line) {
  return line.has("SNAPSHOT") ? of_names(place, line.all("SNAPSHOT")) : of_volume(place, volume_in(line));
}

Explained<void> SnapshotCatalog::check_complete() const {
  if (gaps.empty()) return {};
  const bool has_complete_volume =
      std::ranges::any_of(volumes, [](const auto& each) { return each.found.is_authoritative; });
  return explain("Nothing was changed. " + joined(gaps, " ") +
                 (has_complete_volume ? " To select a snapshot of another volume, specify VOLUME@NAME." : ""));
}

Report SnapshotCatalog::report() const {
  Report report{"", {{"snapshots", Json::array()}, {"volumes", Json::object()}, {"about", {{"complete", true}}}}};
  for (const VolumeSnapshots& each : volumes) {
    const size_t count = each.found.list.snapshots.size();
    report.json["volumes"][each.name()] = {{"count", count},
                                           {"available", kSnapshotsMax - std::min(count, kSnapshotsMax)}};
    for (const Snapshot& snapshot : each.chosen) report.json["snapshots"].push_back(each.json_of(snapshot));
  }
  if (!doubt.empty()) add_gap(report, doubt);
  for (const std::string& gap : gaps) add_gap(report, gap);
  return report;
}

std::optional<std::string> volume_in(const VerbLine& line) {
  return line.has("VOLUME") ? std::optional(line["VOLUME"]) : std::nullopt;
}

bool allows_snapshots(const Json& map) {
  return map.value("options", Json::object()).value(kSnapshotsOption, "") == "on";
}

Explained<void> check_started(const mgmt::Volume& volume) {
  if (volume.map.started) return {};
  return explain(
      fmt::format("Volume {0} is not started, so its snapshots are unavailable. Run `voldctl volume start {0}` first.",
                  volume.map.name));
}

void add_gap(Report& report, const std::string& sentence) {
  add_note(report, sentence);
  report.json["about"]["complete"] = false;
  report.exit_code = kExitPartial;
}

}  // namespace voldfs::ctl
