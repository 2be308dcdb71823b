#pragma once

#include <functional>
#include <string>

#include "brick/store/past/past.h"

namespace voldfs::store::past {

// Describes a file that a restore has undeleted (taken back from the snapshot store, see undelete.h) and then linked
// under one name.
struct UndeletedFile {
  Id id{};
  // The number of the snapshot in whose layer (its directory of saved records) the removed inode was retained.
  uint32_t removed_in = 0;
  // The snapshots after `removed_in`, up to and including this one, do not contain the file.
  uint32_t absent_at = 0;
  // The directory and the name that were the file's only link at the snapshot `removed_in`. If `dir` is set, the saved
  // file handle is moved into the record of that name, which frees an inode. If `dir` is the null id, the handle
  // remains a separate record.
  Id dir{};
  std::string name{};
};

// Removes the snapshot records that became redundant when a file was undeleted. A restore requests this with
// wire::SnapshotStep::kTrim.
//
// Linking an undeleted file is a change like any other, so copy on write saves the file's attributes and its file
// handle in records (small files). That takes up to three inodes and one block for each file. A restore that is short
// of space calls this function after each file, so that an `rm -rf` can be undone even on a nearly full brick.
//
// The function leaves a record alone if the file has changed since the record was written. `has_other_users` must say
// whether other clients are using the file. The function calls it while the file's id is locked, and does nothing if
// the result is true, because the writes of other clients may rely on the records. The function is safe to repeat, and
// any thread may call it.
Result<void> trim_records(Past& past, const UndeletedFile& file, const std::function<bool()>& has_other_users);

}  // namespace voldfs::store::past
