#include "tools/ctl/cluster/settings/snapshot_switch.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "brick/base/clock.h"
#include "mgmt/host/brick_link.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr int64_t kGuardWaitMs = 15'000, kAskGuardMs = 2'000;
constexpr std::chrono::milliseconds kGuardPoll{50};
constexpr const char* kSnapshotsLockOut =
    "This turns on the volume's snapshots, for good. Then no older voldmgmt can join the cluster, and no older "
    "voldbrick can serve the volume. Older mounts go on, without .snaps, but cannot make files whose brick is full or leaving. Do you want to continue?";

// A brick reads the key when it takes the map, but a mount may bring the map before voldmgmt has written the key.
bool is_guarded(const mgmt::Volume& volume, const mgmt::BrickInstance& brick) {
  const auto text = mgmt::call_brick({volume.map.volume, volume.servers_key, brick}, kAskGuardMs, wire::Op::kMapGet);
  const auto map = dht::VolumeMap::parse(text.value_or(""));
  return map && kHasSnapshotsOption.in(map->options);
}

Explained<mgmt::VolumePtr> await_guarded(const Place& place, const std::string& name) {
  const Progress progress(place.quiet(), [&] { return "volume " + name + ": waiting for the bricks to follow"; });
  std::string late = "this node";
  for (const int64_t until_ms = boottime_ms() + kGuardWaitMs; boottime_ms() < until_ms;
       std::this_thread::sleep_for(kGuardPoll)) {
    auto volume = read_volume_with_secrets(place, name);
    if (!volume) return volume;
    if ((*volume)->servers_key.empty()) continue;
    const auto bricks = mgmt::instances_of((*volume)->map);
    const auto found = std::ranges::find_if(bricks, [&](const auto& brick) { return !is_guarded(**volume, brick); });
    if (found == bricks.end()) return volume;
    late = "brick " + mgmt::name_of(*found);
  }
  return explain("Snapshots are on, but " + late + " has not got the servers' key from its voldmgmt yet. Try again.");
}

}  // namespace

Explained<mgmt::VolumePtr> enable_snapshots(const Place& place, const std::string& name) {
  auto volume = read_volume_with_secrets(place, name);
  if (!volume || !(*volume)->servers_key.empty()) return volume;
  // Scripts that were written for GlusterFS expect no question.
  if (::isatty(STDIN_FILENO) != 0 && runs_older_programs(place) && !confirm(place, kSnapshotsLockOut))
    return declined("snapshot");
  const auto result = change_volume(place, kRequestOp<mgmt::EnableSnapshots>, name, {});
  if (!result) return explain("Snapshots cannot be turned on. " + result.error());
  return await_guarded(place, name);
}

}  // namespace voldfs::ctl
