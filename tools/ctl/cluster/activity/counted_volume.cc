#include "tools/ctl/cluster/activity/counted_volume.h"

#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/volume_change.h"

namespace voldfs::ctl {

Explained<CountedVolume> CountedVolume::read(const Place& place, const std::string& name,
                                             const std::string& only_brick) {
  auto reading = read_counters(place, name);
  if (!reading) return explain(reading.error());
  CountedVolume counted{"", {}, report_of(*reading, "", {{"volume", name}})};  // while the volume is in the reading
  auto volumes = take_one_volume(*reading, name);
  if (!volumes) return explain(volumes.error());
  if (!volumes->at(name).value("started", false))
    return explain("Volume " + name + " is not started, and only running bricks have counters.");
  if (!only_brick.empty()) {
    if (auto kept = keep_brick(*volumes, name, only_brick); !kept) return explain(kept.error());
  }
  const Json& map = volumes->at(name).at("map");
  counted.id = map.at("volume").at("id").get<std::string>();
  for (const Json& entry : map.at("bricks")) {
    if (is_gone(entry)) continue;
    const status::Brick& live = reading->live(entry);
    counted.bricks.push_back({entry.at("id").get<std::string>(), host_and_path(serving_instance(entry, live)), live});
    if (counted.bricks.back().answers()) continue;
    add_note(counted.report, "The counters of brick " + host_and_path(entry) + " are not available.");
    counted.report.exit_code = kExitPartial;
    counted.report.json["about"]["complete"] = false;
  }
  return counted;
}

}  // namespace voldfs::ctl
