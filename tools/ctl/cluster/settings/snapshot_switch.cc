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
    "Some bricks or mounts run an older release, and enabling snapshots cannot be undone. Servers that run a "
    "release before 0.4.0 can then no longer join the cluster or serve this volume. Mounts from before 0.4.0 keep "
    "working without .snaps, but cannot create a file that belongs on a brick that is full or being removed. Do "
    "you want to continue?";

// A brick reads the key when it takes the map, but a mount may bring the map before voldmgmt has written the key.
bool is_guarded(const mgmt::Volume& volume, const mgmt::BrickInstance& brick) {
  const auto text = mgmt::call_brick({volume.map.volume, volume.servers_key, brick}, kAskGuardMs, wire::Op::kMapGet);
  const auto map = dht::VolumeMap::parse(text.value_or(""));
  return map && kHasSnapshotsOption.in(map->options);
}

Explained<mgmt::VolumePtr> await_guarded(const Place& place, const std::string& name) {
  const Progress progress(place.quiet(),
                          [&] { return "volume " + name + ": waiting for the bricks to enable snapshots"; });
  std::string late = "this server";
  for (const int64_t until_ms = boottime_ms() + kGuardWaitMs; boottime_ms() < until_ms;
       std::this_thread::sleep_for(kGuardPoll)) {
    auto volume = read_volume_with_secrets(place, name);
    if (!volume) return volume;
    if (!(*volume)->has_snapshots()) continue;
    const auto bricks = mgmt::instances_of((*volume)->map);
    const auto found = std::ranges::find_if(bricks, [&](const auto& brick) { return !is_guarded(**volume, brick); });
    if (found == bricks.end()) return volume;
    late = "brick " + mgmt::name_of(*found);
  }
  return explain("Snapshots are enabled, but " + late +
                 " has not yet received the key that protects them (the servers' key) from its voldmgmt. Try again.");
}

}  // namespace

Explained<mgmt::VolumePtr> enable_snapshots(const Place& place, const std::string& name) {
  auto volume = read_volume_with_secrets(place, name);
  if (!volume || (*volume)->has_snapshots()) return volume;
  // Scripts that were written for GlusterFS expect no question.
  if (::isatty(STDIN_FILENO) != 0 && runs_older_programs(place) && !confirm(place, kSnapshotsLockOut))
    return declined("snapshot");
  const auto result = change_volume(place, kRequestOp<mgmt::EnableSnapshots>, name, {});
  if (!result) return explain("Snapshots cannot be enabled. " + result.error());
  return await_guarded(place, name);
}

}  // namespace voldfs::ctl
