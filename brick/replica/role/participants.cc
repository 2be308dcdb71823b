#include "brick/replica/role/participants.h"

#include <algorithm>

namespace voldfs::replica {

Participants current_participants(const Membership& membership) {
  Participants all;
  for (const MemberState& member : membership.members()) {
    // A provisional copy may differ without being damaged.
    if (member.can_take_over() && !member.peer.is_provisional)
      all.emplace_back(member.peer.voter, Health::kCurrent, member.peer.streams);
    else if (member.health != Health::kFailed) all.emplace_back(member.peer.voter, Health::kPending, 0);
  }
  return all;
}

uint64_t count_copies(const Participants& participants) {
  return 1 +
         std::ranges::count(participants, Health::kCurrent, [](const auto& each) { return std::get<Health>(each); });
}

}  // namespace voldfs::replica
