#include "mgmt/host/examine_damage.h"

#include <fmt/format.h>

#include "brick/base/disk/disk_health.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

DamageReport DamageReport::of(const status::Brick& live, const std::string& volume) {
  const status::Quarantine& held = *live.replica->quarantine;
  const std::string list = "voldctl volume quarantine " + volume;
  if (live.replica->erased) return {"was erased or overwritten while it ran, and has left its set.", kErasedRemedy};
  if (live.replica->rolled_back) {
    return {"was rolled back, as to a snapshot. It cannot become the primary before it is healed.",
            "Bring the other replicas back. If all newer copies are lost: voldctl volume promote"};
  }
  if (held.unrepaired != 0) {
    return {fmt::format("has damage that is not repaired ({} in all), last at {}: {}", held.unrepaired,
                        printable(held.newest_unrepaired->path), printable(held.newest_unrepaired->reason)),
            "It is repaired by itself where another replica has a sound copy. If it stays, this says why: " + list};
  }
  if (const std::vector<std::string>& paths = *live.unreadable; !paths.empty()) {
    return {fmt::format("cannot read {}{}.", printable(paths[0]),
                        paths.size() == 1 ? "" : fmt::format(", and {} more that its log names", paths.size() - 1)),
            kDiskFaultRemedy};
  }
  if (held.last_copies != 0) {
    return {
        fmt::format("has met damage, and keeps what may be the only sound copy of a file ({} in its quarantine).",
                    held.last_copies),
        "Restore each kept copy to a scratch file, compare it with the volume's, and put back what is right: " + list};
  }
  if (held.dropped.has_value()) {
    return {
        fmt::format("had no space to keep copies that a heal has replaced after a crash, first of {}.",
                    printable(held.dropped->path)),
        fmt::format("They are usually outdated. If fsck has run, or somebody has worked in a brick, compare the volume "
                    "with a backup. To end this warning: {} discard {}",
                    list, printable(held.dropped->id)),
        true};
  }
  if (held.disputed == 0) return {};
  if (held.newest->foreign) {
    return {
        fmt::format("has moved {} into its quarantine, which holds {} in all. {}", printable(held.newest->path),
                    held.disputed, printable(held.newest->reason)),
        fmt::format(
            "To add it to the volume, run this on that server: {0} restore {1} MOUNTPOINT{2}. Then, or if it is not "
            "needed: {0} discard {1}",
            list, printable(held.newest->id), printable(held.newest->path)),
        true};
  }
  return {
      fmt::format("has met damage ({} in its quarantine), last at {}: {}", held.disputed, printable(held.newest->path),
                  printable(held.newest->reason)),
      "Check the disks and these files. A kept copy may be the only one of its content, so restore what is needed, and then discard the entries: " +
          list,
      true};
}

Json examine_damage(const ClusterState& state, const status::Bricks& bricks) {
  Json findings = Json::array();
  for (const auto& [name, volume] : state.volumes) {
    for (const dht::BrickEntry& whole : volume->map.bricks) {
      for (const BrickInstance& brick : instances_of(whole)) {
        const auto damage = DamageReport::of(bricks.of(brick.id), name);
        if (damage.what.empty()) continue;
        findings.push_back(finding(damage.is_repaired ? "warning" : "error", "bricks",
                                   fmt::format("{} {} of volume {} {}", brick.is_replica ? "Replica" : "Brick",
                                               name_of(brick), name, damage.what),
                                   damage.mend));
      }
    }
  }
  return findings;
}

}  // namespace voldfs::mgmt
