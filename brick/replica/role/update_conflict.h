#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "brick/base/id.h"
#include "brick/replica/view/position.h"

// A secondary refuses an update from the primary if the update does not fit its copy, for example because a name leads
// to a different inode there. One of the two copies is then damaged, and it may be the primary's. resolve_conflict()
// decides which side is wrong (docs/design/damage.md, "A refused update"). It is a pure function. The ConflictHandler
// collects its input and acts on its result.
namespace voldfs::replica {

// The reason that a replica stores in its quarantine for a copy that has lost a comparison.
inline constexpr const char* kOutvotedReason =
    "A verification found that this copy differs from the one that was judged intact.";

// Describes the refusal of one secondary.
struct Refusal {
  // The secondary's position in the stream. It has refused the record that follows.
  Position position;
  // Whether there is proof that the secondary is right. Either the inode that conflicts with the update has vanished
  // from the primary's disk, or a stored digest confirms the secondary's copy.
  bool is_proven = false;
};

// What one in-sync secondary has done with the update. Applying the update is a vote for the primary.
struct ConflictVote {
  Id voter;
  std::optional<Refusal> refusal{};
  uint64_t applied = 0;   // The index of the last record that it has applied.
  bool abstains = false;  // It has failed or needs a heal, so the decision does not wait for its vote.
};

struct ConflictOutcome {
  // The side whose copy counts as damaged. It is kUndecided while a secondary has yet to apply or refuse the update.
  enum class Loser : uint8_t { kUndecided, kRefusers, kPrimary };

  Loser loser = Loser::kUndecided;
  Position position{};  // The position of the earliest refusal. The outcome applies only to that update.
  Id successor{};       // A secondary that has refused it. It takes over if the primary has lost.
};

// Decides the earliest conflict among `votes`, or returns no value if no secondary has refused an update. The primary
// loses if a refusal is proven, or if more replicas have refused the update than have applied it. The primary counts as
// one that has applied it, and wins a tie.
std::optional<ConflictOutcome> resolve_conflict(std::span<const ConflictVote> votes);

}  // namespace voldfs::replica
