#pragma once

#include <atomic>
#include <utility>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/replica/tree/key_table.h"

namespace voldfs::replica {

// Detects that another program has removed or replaced the metadata files of a running replica: its lock file, its
// journal or its inode index (the table through which it finds inodes by their replicated ids). Such a replica is
// called "erased", and counts as a failed disk until it restarts.
//
// The replica would not notice the loss otherwise, because its open descriptors continue to work. That is dangerous: a
// missing part of the index looks as if clients had removed those inodes, and a heal (which makes other replicas equal
// to this one) would then remove those inodes from the other replicas too.
//
// The Tree owns the watch, which has no thread of its own. The replica calls check_erased() when it checks its disk,
// and before risky steps such as a heal. Any thread may call any method.
class MetadataWatch {
 public:
  // `root` is the brick's directory. Both arguments must outlive this object.
  MetadataWatch(int root, KeyTable& index);

  // Examines the files, and returns whether any of them has been lost. Once it has returned true, it always does.
  bool check_erased();
  // Returns whether check_erased() has found a loss. It performs no I/O.
  bool is_erased() const { return is_erased_.load(); }

 private:
  bool has_index_shrunk();

  const int root_;
  KeyTable& index_;
  // The watched files with their paths. They are kept open, so that no replacement can reuse their inode numbers.
  std::vector<std::pair<const char*, unique_fd>> files_;
  // The number of records that the index spanned at an earlier check.
  std::atomic<uint64_t> records_ = 0;
  std::atomic<bool> is_erased_ = false;
};

}  // namespace voldfs::replica
