#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// The positions at which a replica's tree has been exactly. A heal leaves a gap. Only the newest kRunsMax runs of
// consecutive positions are kept.
struct History {
  struct Run {
    uint64_t term = 0, first = 0, last = 0;
  };
  std::vector<Run> runs;  // ascending

  void add(const Position& position);
  Position newest() const;  // 0.0: there is none
  // Whether both positions and all between them are in one run.
  bool spans(const Position& first, const Position& last) const;
  std::optional<Position> newest_in_common(const History& other) const;
};

// How far a full heal of this replica has come.
struct Bookmark {
  InodeKey cursor;     // the inodes before it were made equal
  Position since;      // to the primary's, at some time between this position
  Position until;      // and this one
  uint64_t block = 0;  // what has changed here afterwards is in the change log from this block on
};

}  // namespace voldfs::replica
