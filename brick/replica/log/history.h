#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

// The positions at which a replica's files are known to have been exactly in the state that the position defines. A
// position is a point in the stream of updates: the term of a primary and an index within that term.
//
// A heal, which brings an outdated replica up to date, looks for the newest position that the histories of both
// replicas contain. The two can differ only in what their change logs list after that position. A heal leaves a gap in
// the history, because the replica has never been at the positions that it skipped. Only the newest kRunsMax runs of
// consecutive positions are kept.
struct History {
  // The indexes from `first` to `last`, inclusive, within one term.
  struct Run {
    uint64_t term = 0, first = 0, last = 0;
  };
  std::vector<Run> runs;  // The runs are in ascending order.

  // Adds a position. If it is older than the newest one, all other positions are forgotten.
  void add(const Position& position);
  Position newest() const;  // Returns position 0.0 if the history is empty.
  // Returns true if one run contains both positions, and thus all positions between them.
  bool spans(const Position& first, const Position& last) const;
  // Returns the newest position that both histories contain, if there is one.
  std::optional<Position> newest_in_common(const History& other) const;
};

// Records how far a full heal of this replica has come, so that an interrupted heal can resume. A full heal compares
// all inodes in the order of their keys (their ids on all replicas). Each inode before `cursor` was made equal to the
// primary's copy at some time between the positions `since` and `until`.
struct Bookmark {
  InodeKey cursor;
  Position since;
  Position until;
  uint64_t block = 0;  // This replica's later changes are in its change log from this block on.
};

}  // namespace voldfs::replica
