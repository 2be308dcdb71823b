#pragma once

#include <compare>
#include <cstdint>
#include <string>

namespace voldfs::replica {

// A point in a set's history. Two replicas that are exactly at one position have equal trees. Within a term, indexes
// are consecutive.
struct Position {
  uint64_t term = 0, index = 0;

  auto operator<=>(const Position&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};
static_assert(sizeof(Position) == 16);

// What a replica knows of its own tree, from the worst candidate for primary to the best.
enum class Condition : uint8_t {
  kUnusable = 0,   // blank, partly healed, or a witness: never a primary
  kLostCache = 1,  // a power loss or a failed sync may have taken what was not synced
  kInexact = 2,    // it has all that it has acknowledged, and perhaps parts of more: after a kill or a failed update
  kExact = 3,      // exactly at its position
};

struct TreeState {
  Condition condition = Condition::kUnusable;
  Position position;  // unless kExact: the last one at which it is known to have been

  auto operator<=>(const TreeState&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// For logs and the status.
std::string to_string(const Position& position);
const char* to_string(Condition condition);

}  // namespace voldfs::replica
