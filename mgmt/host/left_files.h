#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "brick/base/mutex.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// Searches the leaving bricks for files, before their removal is committed. A mover that has completed its task does
// not notice a file that comes later. The search lists each directory of a brick, with requests that every release
// knows. That may take longer than a command may, so a search is continued by the next call. Blocking; any thread.
class LeftFileSearch {
 public:
  // Succeeds if the leaving bricks have no file. The refusal names a file and says how to move it, or names a brick
  // that does not answer, or says that the search has not ended within `slice_ms`.
  Explained<void> run(const Volume& volume, int64_t slice_ms);
  // Whether the last run() has refused only because the search has not ended.
  bool is_unfinished(const Volume& volume);

 private:
  // All bricks below `ordinal` are empty, and so are this brick's directories up to `directory`.
  struct Position {
    uint16_t ordinal = 0;
    Id directory{};
    int64_t reached_ms = 0;
  };

  Position take_position(const Id& task);

  Mutex<LockLevel::kLeaf> mutex_;
  std::map<Id, Position> positions_ GUARDED_BY(mutex_);  // by task
};

}  // namespace voldfs::mgmt
