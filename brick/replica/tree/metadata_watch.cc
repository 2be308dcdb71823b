#include "brick/replica/tree/metadata_watch.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

namespace voldfs::replica {

MetadataWatch::MetadataWatch(int root, KeyTable& index) : root_(root), index_(index) {
  for (const char* path : {".voldfs/lock", ".voldfs/replica/journal", ".voldfs/replica/inodes/salt"})
    if (unique_fd fd{::openat(root, path, O_PATH | O_NOFOLLOW | O_CLOEXEC)}) files_.emplace_back(path, std::move(fd));
  has_index_shrunk();
}

// Errors other than a missing file are ignored here, because disk_health() detects them.
bool MetadataWatch::check_erased() {
  const auto is_gone = [this](const std::pair<const char*, unique_fd>& file) {
    struct stat named {};
    struct stat held {};
    if (::fstatat(root_, file.first, &named, AT_SYMLINK_NOFOLLOW) != 0) return errno == ENOENT || errno == ENOTDIR;
    return ::fstat(file.second.get(), &held) == 0 && held.st_ino != named.st_ino;
  };
  if (std::ranges::any_of(files_, is_gone) || index_.has_removed_table() || has_index_shrunk()) is_erased_ = true;
  return is_erased();
}

bool MetadataWatch::has_index_shrunk() {
  const uint64_t before = records_.load();
  const auto tables = index_.list_tables();
  if (!tables) return tables.error().code == ENOENT;
  uint64_t records = 0;
  for (const KeyTable::TableSize& table : *tables) records += table.limit.serial;
  records_ = records;
  return records < before;
}

}  // namespace voldfs::replica
