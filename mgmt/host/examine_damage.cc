#include "mgmt/host/examine_damage.h"

#include <fmt/format.h>

#include "brick/base/disk/disk_health.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

DamageReport DamageReport::of(const status::Brick& live, const std::string& volume) {
  const status::Quarantine& held = *live.replica->quarantine;
  const std::string list = "voldctl volume quarantine " + volume;
  if (live.replica->erased)
    return {"was erased or overwritten while it was running, and has left its replica set.", kErasedRemedy};
  if (live.replica->rolled_back) {
    return {
        "was rolled back to an earlier state, for example to a disk snapshot. It cannot become the primary until it "
        "has been healed.",
        "Bring the other replicas back online. If all newer copies are lost, use voldctl volume promote"};
  }
  if (held.unrepaired != 0) {
    return {fmt::format("has unrepaired damage ({} in total), most recently at {}: {}", held.unrepaired,
                        printable(held.newest_unrepaired->path), printable(held.newest_unrepaired->reason)),
            "Damage is repaired automatically if another replica has an intact copy. If this persists, look up the "
            "reason: " +
                list};
  }
  if (const std::vector<std::string>& paths = *live.unreadable; !paths.empty()) {
    return {fmt::format("cannot read {}{}.", printable(paths[0]),
                        paths.size() == 1 ? "" : fmt::format(" and {} more (see the brick's log)", paths.size() - 1)),
            kDiskFaultRemedy};
  }
  if (held.last_copies != 0) {
    return {fmt::format(
                "has found damage. Its quarantine contains what may be the only intact copy of a file ({} in total).",
                held.last_copies),
            "Restore each quarantined copy to a temporary file, compare it with the file in the volume, and keep the "
            "correct version. To list the copies: " +
                list};
  }
  if (held.dropped.has_value()) {
    return {
        fmt::format(
            "had no disk space to save the copies that a heal replaced after a crash. The first affected file is {}.",
            printable(held.dropped->path)),
        fmt::format("Such copies are usually outdated. If fsck has run, or files were modified directly in a brick, "
                    "compare the volume with a backup. To clear this warning: {} discard {}",
                    list, printable(held.dropped->id)),
        true};
  }
  if (held.disputed == 0) return {};
  if (held.newest->foreign) {
    return {fmt::format("has moved {} into its quarantine ({} in total). {}", printable(held.newest->path),
                        held.disputed, printable(held.newest->reason)),
            fmt::format("To add it to the volume, run this on that server: {0} restore {1} MOUNTPOINT{2}. Afterward, "
                        "or if it is not needed, run: {0} discard {1}",
                        list, printable(held.newest->id), printable(held.newest->path)),
            true};
  }
  return {fmt::format("has found damage ({} in its quarantine), most recently at {}: {}", held.disputed,
                      printable(held.newest->path), printable(held.newest->reason)),
          "Check the disks and the affected files. A quarantined copy may contain data that exists nowhere else, so "
          "restore what you need before you discard the entries. To list them: " +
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
