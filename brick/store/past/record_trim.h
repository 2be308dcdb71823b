#pragma once

#include <functional>
#include <string>

#include "brick/store/past/past.h"

namespace voldfs::store::past {

// A file that has been revived, and has been given one name.
struct RevivedFile {
  Id id{};
  uint32_t removed_in = 0;  // the layer that held the inode
  uint32_t absent_at = 0;   // no later snapshot up to this one has the file
  Id dir{};                 // with `name`, its only name at the snapshot `removed_in`; may be none
  std::string name{};
};

// Carries out wire::SnapshotStep::kTrim. Linking a revived file records its state and its handle, which takes up to
// three inodes and a block. This removes what the snapshots can do without, so that an rm -rf can be undone in the
// space that it has left. It leaves alone whatever has changed meanwhile. It does nothing if `has_other_users`, which
// it calls under the id's lock, because their writes may rely on the records. Any thread.
Result<void> trim_records(Past& past, const RevivedFile& file, const std::function<bool()>& has_other_users);

}  // namespace voldfs::store::past
