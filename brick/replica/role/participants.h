#pragma once

#include <cstdint>
#include <tuple>
#include <vector>

#include "brick/replica/role/membership.h"

namespace voldfs::replica {

// The secondaries that respond to the primary at one moment, as the background comparisons see them.
//
// Each element contains a voter id, a health, and a stream count. A secondary whose copy can be compared has
// Health::kCurrent and its PeerState::streams. Every other one has Health::kPending and the count 0. The count grows
// with each reconnection, so two lists differ even if a secondary has left and returned between them. The result of a
// comparison is valid only while the list stays the same.
using Participants = std::vector<std::tuple<Id, Health, uint64_t>>;

// Returns the participants at this moment. It takes the lock of `membership`, and may be called on any thread.
Participants current_participants(const Membership& membership);

// Returns the number of copies that can be compared, including the primary's.
uint64_t count_copies(const Participants& participants);

}  // namespace voldfs::replica
