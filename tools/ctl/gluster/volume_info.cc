#include <fmt/format.h>

#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"

namespace voldfs::ctl::gluster {
namespace {

struct VolumeState {
  int code;
  const char* text;
};

VolumeState state_of_volume(const Json& volume) {
  if (volume.value("started", false)) return {1, "Started"};
  // Its bricks are made at the first start.
  if (volume.contains("ready") && volume.at("ready").empty()) return {0, "Created"};
  return {2, "Stopped"};
}

// Tools cut the list into sets of equal size, so a replica that is being replaced is left out.
std::vector<BrickView> configured_bricks(const Json& volume) {
  std::vector<BrickView> bricks = brick_views(volume);
  std::erase_if(bricks, [](const BrickView& brick) { return brick.is_leaving_set; });
  return bricks;
}

int volume_type_code(const dht::ReplicaShape& shape, size_t sets) {
  constexpr int kDistribute = 0, kReplicate = 2, kDistributedReplicate = 7;
  if (shape.is_plain()) return kDistribute;
  return sets == 1 ? kReplicate : kDistributedReplicate;
}

// By volume. Only the bricks know it, and they are asked only if a volume may have snapshots.
std::map<std::string, size_t> snapshot_counts(Context& context, const Json& volumes) {
  Arguments names;
  for (const auto& [name, volume] : volumes.items()) {
    if (allows_snapshots(volume.at("map"))) names.push_back(name);
  }
  if (names.empty()) return {};
  const auto reading = read_cluster(context.place, true, names.size() == 1 ? std::optional(names[0]) : std::nullopt);
  std::map<std::string, size_t> counts;
  for (const std::string& name : names) {
    for (const Json& brick : volumes.at(name).at("map").at("bricks")) {
      if (reading && reading->live(brick).online)
        counts[name] = std::max(counts[name], reading->live(brick).snapshots->list.size());
    }
    if (!counts.contains(name)) context.note("No brick of volume " + name + " answers, so its snapshots count as 0.");
  }
  return counts;
}

std::string info_text(const std::string& name, const Json& volume, size_t snapshots) {
  const std::vector<BrickView> bricks = configured_bricks(volume);
  std::string text = fmt::format(
      " \nVolume Name: {}\nType: {}\nVolume ID: {}\nStatus: {}\nSnapshot Count: {}\nNumber of Bricks: {}\n"
      "Transport-type: tcp\nBricks:\n",
      name, type_text(volume.at("map")), volume_id(volume), state_of_volume(volume).text, snapshots,
      brick_count_text(volume.at("map")));
  for (size_t i = 0; i < bricks.size(); ++i)
    text += fmt::format("Brick{}: {}{}\n", i + 1, bricks[i].name(), bricks[i].is_arbiter ? " (arbiter)" : "");
  text += "Options Reconfigured:\n";
  for (const auto& [key, value] : reconfigured_options(volume)) text += fmt::format("{}: {}\n", key, value);
  return text;
}

void append_info(XmlElement& element, const std::string& name, const Json& volume, size_t snapshots) {
  const std::vector<BrickView> bricks = configured_bricks(volume);
  const VolumeState state = state_of_volume(volume);
  const dht::ReplicaShape shape = shape_in(volume.at("map"));
  const size_t sets = bricks.size() / shape.size();
  element.add("name", name).add("id", volume_id(volume)).add("status", state.code).add("statusStr", state.text);
  element.add("snapshotCount", snapshots).add("brickCount", bricks.size()).add("distCount", sets);
  element.add("replicaCount", shape.size()).add("arbiterCount", shape.witnesses);
  element.add("disperseCount", 0).add("redundancyCount", 0);
  element.add("type", volume_type_code(shape, sets)).add("typeStr", type_text(volume.at("map"))).add("transport", 0);
  XmlElement& brick_list = element.open("bricks");
  for (const BrickView& brick : bricks) {
    XmlElement& entry = brick_list.open("brick");
    entry.attributes.emplace_back("uuid", brick.peer_id);
    entry.text = brick.name();
    entry.add("name", brick.name()).add("hostUuid", brick.peer_id).add("isArbiter", brick.is_arbiter);
  }
  const auto options = reconfigured_options(volume);
  XmlElement& option_list = element.add("optCount", options.size()).open("options");
  for (const auto& [key, value] : options) option_list.open("option").add("name", key).add("value", value);
}

}  // namespace

Explained<Answer> volume_list(Context& context, const Arguments&) {
  const auto result = context.run("volume", "list", {});
  if (!result) return explain(result.error());
  const auto names = result->at("volumes").get<Arguments>();
  Answer answer;
  XmlElement& list = answer.xml.open("volList").add("count", names.size());
  for (const std::string& name : names) {
    answer.text += name + "\n";
    list.add("volume", name);
  }
  if (names.empty()) answer.error_text = "No volumes present in cluster\n";
  return answer;
}

Explained<Answer> volume_info(Context& context, const Arguments& arguments) {
  const auto result = context.run("volume", "info", arguments);
  if (!result) return explain(result.error());
  const Json& volumes = result->at("volumes");
  auto snapshots = snapshot_counts(context, volumes);
  Answer answer;
  XmlElement& list = answer.xml.open("volInfo").open("volumes");
  for (const auto& [name, volume] : volumes.items()) {
    answer.text += info_text(name, volume, snapshots[name]);
    append_info(list.open("volume"), name, volume, snapshots[name]);
  }
  list.add("count", volumes.size());
  if (volumes.empty()) answer.error_text = "No volumes present\n";
  return answer;
}

}  // namespace voldfs::ctl::gluster
