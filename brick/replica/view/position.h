#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "brick/base/status/replica_words.h"

namespace voldfs::replica {

// A point in the history of a replica set. The primary numbers its changes with consecutive indexes, and `term`
// identifies the election that chose this primary. Two replicas that are exactly at the same position have identical
// trees of files. Positions are ordered by term, and then by index.
struct Position {
  uint64_t term = 0, index = 0;

  auto operator<=>(const Position&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};
static_assert(sizeof(Position) == 16);

// Says how reliably a replica's copy of the files matches its position. From worst to best, the values are kUnusable
// (new, partly healed, or an arbiter), kLostCache (unsynced changes may have been lost by a power loss or a failed
// sync), kInexact (the copy has every change that it has acknowledged, and perhaps more) and kExact.
using status::Condition;

// What a replica knows about its own copy of the files. Elections compare these states, and prefer the greater one.
struct TreeState {
  Condition condition = Condition::kUnusable;  // How reliably the copy matches `position`.
  // The copy's position if the condition is kExact. Otherwise it is the last position that the copy is known to have
  // had.
  Position position;
  // True if the replica was killed, and another program has modified a file directly in the brick whose state was
  // uncertain after the kill. As the primary, this replica would spread that modification, so it enters elections with
  // a zero position.
  bool is_modified_out_of_band = false;

  auto operator<=>(const TreeState&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// Formats the position as "TERM.INDEX", for logs and the status.
std::string to_string(const Position& position);

}  // namespace voldfs::replica
