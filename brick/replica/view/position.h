#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "brick/base/status/replica_words.h"

namespace voldfs::replica {

// A point in a set's history. Two replicas that are exactly at one position have equal trees. Within a term, indexes
// are consecutive.
struct Position {
  uint64_t term = 0, index = 0;

  auto operator<=>(const Position&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};
static_assert(sizeof(Position) == 16);

using status::Condition;

struct TreeState {
  Condition condition = Condition::kUnusable;
  Position position;  // unless kExact: the last one at which it is known to have been
  // It was killed, and another program has changed what that leaves uncertain. As primary it would copy that change.
  bool is_modified_out_of_band = false;

  auto operator<=>(const TreeState&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// For logs and the status.
std::string to_string(const Position& position);

}  // namespace voldfs::replica
