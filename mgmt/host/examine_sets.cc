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
  const std::string name = name_of(replica), follow = "To follow it: voldctl volume heal " + volume + " info";
  const auto say = [&](const char* severity, const std::string& what, const std::string& mend) {
    return finding(severity, "bricks", fmt::format("Replica {} of volume {} {}", name, volume, what), mend);
  };
  if (replica.is_leaving && !replica.is_witness && set.primary.quarantine->unrepaired != 0)
    return say("warning", "cannot leave while its set has a tie or damage, because it may have the only sound copy.",
               "This says what to do: voldctl volume quarantine " + volume);
  if (replica.is_leaving) return say("warning", "is leaving, once the rest of its set is in sync.", follow);
  if (replica.id == set.primary.id || set.report(replica.id).erased) return nullptr;
  if (set.is_superseded(replica.id))
    return say("error", "was left behind by a forced promotion, and is not healed.",
               fmt::format("voldctl volume reset-brick {0} {1} start; move its directory aside; then: voldctl volume "
                           "reset-brick {0} {1} {1} commit",
                           volume, name));
  const status::Peer peer = set.primary.peer(replica.id);
  if (!peer.reachable)
    return say(
        "error", "cannot be reached by its primary.",
        fmt::format("Bring it back. If it is lost: voldctl volume replace-brick {} {} HOST:/PATH start", volume, name));
  if (replica.is_witness || set.primary.view->in_sync.contains(replica.id)) return nullptr;
  if (!peer.heal->error.empty())
    return say("error", "cannot be healed: " + printable(peer.heal->error),
               "Remove the cause. The heal is tried again by itself.");
  return say("warning", "is not in sync yet.", follow);
}

Json link_finding(const std::string& volume, const dht::BrickEntry& brick, const BrokenLink& link) {
  const auto from = std::ranges::find(brick.replicas, link.from, &ReplicaEntry::id);
  const auto to = std::ranges::find(brick.replicas, link.to, &ReplicaEntry::id);
  if (from == brick.replicas.end() || to == brick.replicas.end()) return nullptr;
  const char* const risk = "The set may stop serving if another replica fails.";
  if (link.passes_small_frames)
    return finding("error", "ports",
                   fmt::format("The network drops large packets between replicas {} and {} of volume {}. {}",
                               name_of(*from), name_of(*to), volume, risk),
                   "Check the MTU of their network ports, and of the switches between them (ping -M do -s SIZE).");
  return finding(
      "error", "ports",
      fmt::format("Replica {} of volume {} cannot reach replica {}. {}", name_of(*from), volume, name_of(*to), risk),
      fmt::format("Check the network between {} and {}, and open port {} of {}.", from->host, to->host, to->port,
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
    warn("was not verified to the end. " + printable(last.error), "Remove the cause, and verify it again");
  if (!last.sweep_error.empty())
    warn("cannot be swept for damage. " + printable(last.sweep_error), "Remove the cause, and verify it");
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
    warn(fmt::format("is overdue for a verification: none is known to have ended in the last {} days.",
                     kVerifiedDaysMax),
         "To run one");
  else if (now - swept_at > kSweptDaysMax * kDaySeconds)
    warn(fmt::format("is overdue for a sweep: none is known to have ended in the last {} days.", kSweptDaysMax),
         "A verification includes one");
}

void examine_set(const std::string& volume, const dht::BrickEntry& brick, const status::Bricks& bricks,
                 Json& findings) {
  const std::string subject = fmt::format("The replica set of {} in volume {}", name_of(brick), volume);
  const std::string info = "voldctl volume heal " + volume + " info";
  const SetStatus set = SetStatus::of(brick, bricks);
  if (!set.primary.serves) {
    const SetOutage outage = SetOutage::of(volume, brick, bricks);
    findings.push_back(
        finding("error", "bricks", subject + " does not serve its files. It waits for " + outage.awaited, outage.mend));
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
        "Choose the right copy. This lists them: " + info));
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
      findings.push_back(finding("warning", "bricks", "Volume " + name + " waits for its switch to plain bricks.",
                                 "Unmount it on " + mounts + "."));
  }
  return findings;
}

}  // namespace voldfs::mgmt
