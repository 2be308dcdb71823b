#pragma once

#include <unordered_map>
#include <unordered_set>

#include "brick/base/id.h"
#include "tools/check/roster.h"
#include "tools/check/scan.h"

// The attempts of movers that have not ended (docs/design/rebalance.md).
namespace voldfs::check {

// Reads `.voldfs/mover` into the scan, with a pending finding for each trace of an attempt.
void scan_attempts(BrickScan& scan);

// What the attempts hold on the named bricks. The bricks may disagree about it until the movers have run again. Borrows
// the scans.
class Attempts {
 public:
  explicit Attempts(const BricksByOrdinal& bricks);

  // A directory in a flip or handover, or a file in a move.
  bool holds(const Id& object) const { return objects_.contains(object); }
  // A directory whose subdirectories may be changing their authority or their home.
  bool holds_names_of(const Id& dir) const { return holds(dir) || parents_.contains(dir); }
  // The brick that a held file is to move to. Null: it is not named, or the file is not held.
  const BrickScan* target_of(const Id& file) const;
  // Whether the journal of a named brick has committed the move. From then on the copy may be newer than the original.
  bool is_committed(const Id& file) const { return committed_.contains(file); }

 private:
  std::unordered_set<Id> objects_, parents_, committed_;
  std::unordered_map<Id, const BrickScan*> targets_;
};

}  // namespace voldfs::check
