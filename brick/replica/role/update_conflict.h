#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "brick/base/id.h"
#include "brick/replica/view/position.h"

// Who is right when a secondary refuses an update, because its copy does not fit (docs/design/damage.md). No I/O.
namespace voldfs::replica {

inline constexpr const char* kOutvotedReason =
    "A verification found that this copy differs from the one that prevailed.";

struct Refusal {
  Position position;  // of the secondary, which has refused the next record
  bool is_proven =
      false;  // the primary has lost the inode that is in the update's way, or a digest confirms the refuser
};

// A secondary that is in sync.
struct ConflictVote {
  Id voter;
  std::optional<Refusal> refusal{};
  uint64_t applied = 0;   // index
  bool abstains = false;  // it has failed, or needs a heal for another reason
};

struct ConflictOutcome {
  enum class Loser : uint8_t { kUndecided, kRefusers, kPrimary };

  Loser loser = Loser::kUndecided;
  Position position{};  // of the refusers that it is about: those that are furthest behind
  Id successor{};       // one of them
};

// Nothing: nobody has refused.
std::optional<ConflictOutcome> resolve_conflict(std::span<const ConflictVote> votes);

}  // namespace voldfs::replica
