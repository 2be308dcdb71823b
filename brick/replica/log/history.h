#pragma once

#include <cstdint>
#include <optional>
#include <vector>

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

}  // namespace voldfs::replica
