#pragma once

#include <span>
#include <string>
#include <vector>

#include "dht/rebalance/task_run.h"

namespace voldfs::dht {

// A file of the mover's brick with all its names.
struct MovingFile {
  struct Name {
    NodePtr dir;  // it has the newest layout
    std::string name;
  };

  wire::ObjectRef object{};
  std::vector<Name> names;
  uint64_t bytes = 0;  // that it occupies
};

// Moves the files to `target` in one attempt (docs/design/rebalance.md). Returns the result for each, or the error that
// has ended the whole attempt.
//   ENOLINK  one of the names does not lead to it, or not any more
//   EBUSY    a name is in a transaction, the file has other names too, or it is written too fast
//   ETXTBSY  a process uses it on this host
//   ENOSPC   the target has no room for it, or this brick has none for the stubs that it leaves
//   EBADMSG  the copy differs
// It can also be TaskRun::kNoRoomForRecords.
Result<std::vector<Result<void>>> move_files(TaskRun& run, SubvolumeId target, std::span<const MovingFile> files);

}  // namespace voldfs::dht
