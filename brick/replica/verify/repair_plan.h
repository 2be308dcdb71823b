#pragma once

#include <optional>

#include "brick/replica/verify/judgement.h"

namespace voldfs::replica {

struct Judged {
  Difference difference;
  std::vector<Mark> marks;  // as judge() gives them

  // Whether a heal from the one replica would repair the other's copy.
  bool repairs(size_t source, size_t target) const {
    return marks[source] == Mark::kNone && marks[target] != Mark::kNone && !difference.evidence[target].needs_fsck;
  }
};

struct RepairStep {
  enum class Action : uint8_t { kHeal, kHandOver };
  Action action;
  size_t replica;  // to be healed, or to take over

  bool operator==(const RepairStep&) const = default;
};

// Heal copies from the primary alone, so the role goes to where the sound copies are. One step is taken at a time, and
// the others go on serving. `may_heal`: the set can spare a replica now. Nothing: there is no step to take. No I/O.
std::optional<RepairStep> plan_repair(std::span<const Judged> all, size_t replicas, bool may_heal);

}  // namespace voldfs::replica
