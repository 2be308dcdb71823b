#include "brick/replica/verify/repair_plan.h"

#include <algorithm>

namespace voldfs::replica {

std::optional<RepairStep> plan_repair(std::span<const Judged> all, size_t replicas, bool may_heal) {
  using enum RepairStep::Action;
  const auto repairs_any = [&](size_t source, size_t target) {
    return std::ranges::any_of(all, [&](const Judged& each) { return each.repairs(source, target); });
  };
  const auto is_never_worse = [&](size_t replica) {
    return std::ranges::none_of(
        all, [&](const Judged& each) { return each.marks[0] == Mark::kNone && each.marks[replica] != Mark::kNone; });
  };
  for (size_t other = 1; other < replicas; ++other)
    if (repairs_any(other, 0) && is_never_worse(other)) return RepairStep{kHandOver, other};
  if (!may_heal) return std::nullopt;
  // Before any other hand-over, or two replicas would pass the role back and forth.
  for (size_t other = 1; other < replicas; ++other)
    if (repairs_any(0, other)) return RepairStep{kHeal, other};
  for (size_t other = 1; other < replicas; ++other) {
    for (size_t target = 0; target < replicas; ++target)
      if (repairs_any(other, target)) return RepairStep{kHandOver, other};
  }
  return std::nullopt;
}

}  // namespace voldfs::replica
