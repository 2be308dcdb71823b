#pragma once

#include <compare>
#include <cstdint>

#include "brick/wire/types.h"

// The message by which one brick scrubs for all that owe a scrub (docs/design/repair.md).
namespace voldfs::wire {

// A place in a walk that goes through the directories in the order of their ids, once in each pass.
struct WalkCursor {
  uint64_t pass = 0;
  Id after;  // the directories up to this one are done; none: the pass begins
  auto operator<=>(const WalkCursor&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};
static_assert(sizeof(WalkCursor) == 24);

// The walks whose cursors a brick stores.
enum class StoredWalk : uint8_t { kScrub, kOrphanSearch };

// ScrubBody::flags of a reply.
inline constexpr uint32_t kScrubDamaged = 1;
inline constexpr uint32_t kScrubMayLead = 2;
inline constexpr uint32_t kScrubLeads = 4;
inline constexpr uint32_t kScrubMountsWork = 8;
// Of a request.
inline constexpr uint32_t kScrubSettled = 16;   // the transactions from before the ticket have ended on all bricks
inline constexpr uint32_t kScrubCovered = 32;   // nothing before the cursor is left to do for this brick
inline constexpr uint32_t kScrubEnded = 64;     // with `error`
inline constexpr uint32_t kScrubWhole = 128;    // no brick was left out
inline constexpr uint32_t kScrubUnnamed = 256;  // the payload has all files that may still lack a name

// In a reply: what the brick wants. In a request: news for the brick, if it still has this ticket.
struct ScrubBody {
  uint64_t ticket = 0;  // 0: the brick wants no scrub; the request only asks
  WalkCursor cursor;
  uint32_t flags = 0;
  int32_t error = 0;
};
static_assert(sizeof(ScrubBody) == 40);

}  // namespace voldfs::wire
