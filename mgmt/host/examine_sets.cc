#include "mgmt/host/examine_sets.h"

#include <fmt/format.h>

#include <ctime>

#include "mgmt/host/conversion.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/set_outage.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

namespace {

// Null: all is well.
Json replica_finding(const std::string& volume, const SetStatus& set, const ReplicaEntry& replica) {
  const std::string name = name_of(replica), follow = "To show the progress: voldctl volume heal " + volume + " info";
  const auto say = [&](const char* severity, const std::string& what, const std::string& mend) {
    return finding(severity, "bricks", fmt::format("Replica {} of volume {} {}", name, volume, what), mend);
  };
  if (replica.is_leaving && !replica.is_witness && set.primary.quarantine->unrepaired != 0)
    return say("warning",
               "cannot be removed while its set has unrepaired damage or copies that differ without a majority, "
               "because it may have the only intact copy.",
               "To list the affected files and what to do about them: voldctl volume quarantine " + volume);
  if (replica.is_leaving) return say("warning", "will be removed as soon as the rest of its set is in sync.", follow);
  if (replica.id == set.primary.id || set.report(replica.id).erased) return nullptr;
  if (set.is_superseded(replica.id))
    return say("error", "was excluded from its set by a forced promotion, and will not be healed.",
               fmt::format("Run voldctl volume reset-brick {0} {1} start, move the brick directory aside, and then "
                           "run: voldctl volume reset-brick {0} {1} {1} commit",
                           volume, name));
  const status::Peer peer = set.primary.peer(replica.id);
  if (!peer.reachable)
    return say("error", "is offline, or is not reachable from its primary.",
               fmt::format("Bring it back online. If it is permanently lost, replace it: voldctl volume replace-brick "
                           "{} {} HOST:/PATH start",
                           volume, name));
  if (replica.is_witness || set.primary.view->in_sync.contains(replica.id)) return nullptr;
  if (!peer.heal->error.empty())
    return say("error", "cannot be healed: " + printable(peer.heal->error),
               "Fix the cause. The heal is retried automatically.");
  return say("warning", "is still out of sync.", "It is healed automatically while its brick and disk work. " + follow);
}

Json link_finding(const std::string& volume, const dht::BrickEntry& brick, const BrokenLink& link) {
  const auto from = std::ranges::find(brick.replicas, link.from, &ReplicaEntry::id);
  const auto to = std::ranges::find(brick.replicas, link.to, &ReplicaEntry::id);
  if (from == brick.replicas.end() || to == brick.replicas.end()) return nullptr;
  const char* const risk = "The set may become unavailable if another replica fails.";
  if (link.passes_small_frames)
    return finding(
        "error", "ports",
        fmt::format("The network drops large packets between replicas {} and {} of volume {}. {}", name_of(*from),
                    name_of(*to), volume, risk),
        "Check the MTU of both servers' network interfaces, and of the switches between them (ping -M do -s SIZE).");
  return finding(
      "error", "ports",
      fmt::format("Replica {} of volume {} cannot reach replica {}. {}", name_of(*from), volume, name_of(*to), risk),
      fmt::format("Check the network between {} and {}, and open port {} on {}.", from->host, to->host, to->port,
                  to->host));
}

// The limits are those of the alert VoldfsVerificationOverdue. Older releases report no times.
void examine_comparisons(const std::string& volume, const std::string& subject, const SetStatus& set, Json& findings) {
  constexpr int64_t kDaySeconds = int64_t{24} * 3600, kVerifiedDaysMax = 40, kSweptDaysMax = 7;
  const auto warn = [&](const std::string& what, const char* mend) {
    findings.push_back(finding("warning", "bricks", subject + " " + what,
                               fmt::format("{}: voldctl volume heal {} verify", mend, volume)));
  };
  const status::Verification& last = *set.primary.verification;
  if (!last.error.empty())
    warn("could not be verified completely. " + printable(last.error),
         "Fix the cause, and then repeat the verification");
  if (!last.sweep_error.empty())
    warn("could not complete its metadata sweep, which checks for damage. " + printable(last.sweep_error),
         "Fix the cause, and then run a verification");
  if (!set.primary.verified_at.has_value()) return;
  const int64_t now = std::time(nullptr);
  // A date in the future comes from a clock that was ahead, and proves nothing. Bricks of 0.4.0 still report those.
  const auto if_past = [now](int64_t date) { return date - kDaySeconds > now ? 0 : date; };
  int64_t verified_at = 0, swept_at = 0;
  for (const status::Replica& report : set.reports) {
    verified_at = std::max(verified_at, if_past(*report.verified_at));
    swept_at = std::max(swept_at, if_past(*report.swept_at));
  }
  if (now - verified_at > kVerifiedDaysMax * kDaySeconds)
    warn(fmt::format("is overdue for a verification, which compares all data of the replicas. None is known to have "
                     "finished in the last {} days.",
                     kVerifiedDaysMax),
         "To start a verification");
  else if (now - swept_at > kSweptDaysMax * kDaySeconds)
    warn(fmt::format("is overdue for a metadata sweep, which compares the names and attributes on the replicas. None "
                     "is known to have finished in the last {} days.",
                     kSweptDaysMax),
         "Start a verification, which includes a metadata sweep");
}

void examine_set(const std::string& volume, const dht::BrickEntry& brick, const status::Bricks& bricks,
                 Json& findings) {
  const std::string subject = fmt::format("The replica set of {} in volume {}", name_of(brick), volume);
  const std::string info = "voldctl volume heal " + volume + " info";
  const SetStatus set = SetStatus::of(brick, bricks);
  if (!set.primary.serves) {
    const SetOutage outage = SetOutage::of(volume, brick, bricks);
    findings.push_back(finding("error", "bricks",
                               subject + " is down, so its files are unavailable. It is waiting for " + outage.awaited,
                               outage.mend));
  }
  if (!set.has_current_primary()) return;  // without one, no replica can be healed or replaced
  for (const ReplicaEntry& replica : brick.replicas) {
    if (Json found = replica_finding(volume, set, replica); !found.is_null()) findings.push_back(std::move(found));
  }
  for (const BrokenLink& link : set.broken_links()) {
    if (Json found = link_finding(volume, brick, link); !found.is_null()) findings.push_back(std::move(found));
  }
  examine_comparisons(volume, subject, set, findings);
  if (set.primary.verification->unrepaired() != 0)
    findings.push_back(finding(
        "error", "bricks",
        fmt::format("{} has copies that differ ({} not repaired).", subject, set.primary.verification->unrepaired()),
        "Choose the correct copy. To list the differences: " + info));
}

}  // namespace

Json examine_sets(const ClusterState& state, const status::Bricks& bricks) {
  Json findings = Json::array();
  for (const auto& [name, volume] : state.volumes) {
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (volume->map.started && !brick.replicas.empty()) examine_set(name, brick, bricks, findings);
    }
    if (std::ranges::none_of(volume->map.bricks, is_becoming_plain)) continue;
    if (const std::string mounts = list_mounts(volume->map, bricks); !mounts.empty())
      findings.push_back(
          finding("warning", "bricks",
                  "Volume " + name + " cannot switch to plain bricks (without replicas) while it is mounted.",
                  "Unmount it on " + mounts + "."));
  }
  return findings;
}

}  // namespace voldfs::mgmt
