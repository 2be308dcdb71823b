#include "mgmt/host/examine_damage.h"

#include <fmt/format.h>

#include "brick/base/disk/disk_health.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/status_fields.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

DamageReport DamageReport::of(const Json& live, const std::string& volume) {
  const ReplicaReport replica = ReplicaReport::of(live);
  const ReplicaReport::Quarantine& held = replica.quarantine;
  const std::string list = "voldctl volume quarantine " + volume;
  if (replica.is_rolled_back) {
    return {"was rolled back, as to a snapshot. It cannot become the primary before it is healed.",
            "Bring the other replicas back. If all newer copies are lost: voldctl volume promote"};
  }
  if (held.unrepaired != 0) {
    return {fmt::format("has damage that is not repaired ({} in all), last at {}: {}", held.unrepaired,
                        printable(held.unrepaired_path), printable(held.unrepaired_reason)),
            "It is repaired by itself where another replica has a sound copy. If it stays, this says why: " + list};
  }
  if (const Json& paths = member_of(live, "unreadable"); paths.is_array() && !paths.empty() && paths[0].is_string()) {
    return {fmt::format("cannot read {}{}.", printable(paths[0].get<std::string>()),
                        paths.size() == 1 ? "" : fmt::format(", and {} more that its log names", paths.size() - 1)),
            kDiskFaultRemedy};
  }
  if (held.disputed == 0) return {};
  return {fmt::format("has met damage ({} in its quarantine), last at {}: {}", held.disputed,
                      printable(held.newest_path), printable(held.newest_reason)),
          "Check the disks and these files, and then discard the entries: " + list, true};
}

Json examine_damage(const ClusterState& state, const Json& bricks) {
  Json findings = Json::array();
  for (const auto& [name, volume] : state.volumes) {
    for (const dht::BrickEntry& whole : volume->map.bricks) {
      for (const BrickInstance& brick : instances_of(whole)) {
        const auto damage = DamageReport::of(member_of(bricks, brick.id.uuid().c_str()), name);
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
