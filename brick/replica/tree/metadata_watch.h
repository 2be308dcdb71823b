#pragma once

#include <atomic>
#include <utility>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/replica/tree/key_table.h"

namespace voldfs::replica {

// Notices that another program has removed or replaced a running replica's own files. The open ones would go on
// working, and a missing part of the index would say that clients have removed its inodes. Any thread.
class MetadataWatch {
 public:
  // Both outlive it.
  MetadataWatch(int root, KeyTable& index);

  // Looks at the disk. Once true, both stay true.
  bool check_erased();
  bool is_erased() const { return is_erased_.load(); }

 private:
  bool has_index_shrunk();

  const int root_;
  KeyTable& index_;
  std::vector<std::pair<const char*, unique_fd>> files_;  // by path; open, so that no other file gets their numbers
  std::atomic<uint64_t> records_ = 0;                     // that the index has spanned at some time
  std::atomic<bool> is_erased_ = false;
};

}  // namespace voldfs::replica
