#include "tools/ctl/cluster/snapshots/stored_snapshots.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <optional>

#include "brick/base/unique_fd.h"
#include "brick/store/past/list_file.h"
#include "dht/map/map_file.h"
#include "mgmt/state/brick_instance.h"
#include "tools/ctl/cluster/snapshots/catalog.h"

namespace voldfs::ctl {
namespace {

// Returns nullopt if no brick of the volume can be read on this server. A brick of another volume may be located at the
// same path as a remote brick of this one.
std::optional<SnapshotList> list_on_local_disks(const dht::VolumeMap& map) {
  std::optional<SnapshotList> merged;
  for (const mgmt::BrickInstance& brick : mgmt::instances_of(map)) {
    const std::string dot = brick.path + "/.voldfs";
    const auto own_map = dht::read_map_file(dot + "/map.json");
    if (!own_map || own_map->volume != map.volume) continue;
    const unique_fd folder(::open(dot.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    const auto list = store::past::read_list(folder.get());
    if (!list) continue;
    if (merged) merged->merge(*list);
    else merged = *list;
  }
  return merged;
}

}  // namespace

std::string snapshots_of_deleted_volume(const Place& place, const Json& map) {
  if (!allows_snapshots(map)) return "";
  const auto parsed = dht::VolumeMap::parse(map.dump());
  const auto list = parsed && !place.remote ? list_on_local_disks(*parsed) : std::nullopt;
  if (list && list->snapshots.empty()) return "";
  std::string which = "Any snapshots of the volume";
  if (list) {
    Arguments names;
    for (const Snapshot& each : list->snapshots) names.push_back(each.name);
    which = fmt::format("The volume's snapshots ({})", listed(names));
  }
  return which + " cannot be read without the volume. They still use disk space on the bricks, in .voldfs/past.";
}

}  // namespace voldfs::ctl
