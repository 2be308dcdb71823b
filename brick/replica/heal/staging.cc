#include "brick/replica/heal/staging.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <string>

#include "brick/base/id.h"
#include "brick/base/listing.h"
#include "brick/replica/heal/limits.h"
#include "brick/store/disk/small_file.h"

namespace voldfs::replica {
namespace {

std::string staged_name(const InodeKey& key) {
  return key.is_none() ? Id::random().hex() : std::to_string(key.term) + "." + std::to_string(key.serial);
}

Result<InodeKey> key_or_none(const Tree& tree, int dir, const char* name) {
  const auto key = tree.key_at(dir, name);
  return !key && (key.error().code == ENODATA || key.error().code == ENOENT) ? InodeKey{} : key;
}

}  // namespace

Result<void> Staging::open() {
  return open_folder().and_then([&] { return list(); }).map([&](std::vector<InodeKey> left) {
    recent_ = std::move(left);
  });
}

Result<void> Staging::open_folder() {
  if (::mkdirat(tree_.folder(), kStagingFolder, 0700) != 0 && errno != EEXIST) return fail_errno();
  folder_.reset(::openat(tree_.folder(), kStagingFolder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  return folder_ ? Result<void>() : fail_errno();
}

// A directory on ext4 never shrinks, and each round would read all of it.
Result<void> Staging::replace_if_large() {
  struct stat status {};
  if (::fstat(folder_.get(), &status) != 0) return fail_errno();
  if (status.st_size <= kEmptyStagingBytesMax) return {};
  folder_.reset();
  return ::unlinkat(tree_.folder(), kStagingFolder, AT_REMOVEDIR) == 0 ? open_folder() : fail_errno();
}

Result<void> Staging::put(int dir, const char* name, const InodeKey& key) {
  const unique_fd inode(::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  struct stat status {};
  if (!inode || ::fstat(inode.get(), &status) != 0) return fail_errno();
  const bool is_directory = S_ISDIR(status.st_mode);
  if (!is_directory && (status.st_nlink > 1 || key.is_none())) {
    if (!key.is_none()) recorder_.will_need_ctime(key);
    return names_.unlink(inode.get(), dir, name, 0);
  }
  const auto moved = move_in(inode.get(), dir, name, key);
  if (moved || !store::is_full(moved.error())) return moved;
  // There is no room for the new name. If the inode is still wanted, it will be copied.
  return remove(dir, name, key);
}

Result<void> Staging::move_in(int inode, int dir, const char* name, const InodeKey& key) {
  auto moved = names_.rename(inode, dir, name, folder_.get(), staged_name(key).c_str());
  if (moved && !key.is_none() && recent_.size() < kReportEntriesMax) recent_.push_back(key);
  return moved;
}

Result<bool> Staging::take(const InodeKey& key, int inode, int dir, const char* name) {
  const std::string staged = staged_name(key);
  const auto found = key_or_none(tree_, folder_.get(), staged.c_str());
  if (!found) return fail(found.error());
  if (*found != key) return false;
  return names_.rename(inode, folder_.get(), staged.c_str(), dir, name).map([] { return true; });
}

Result<void> Staging::discard(const InodeKey& key) { return remove(folder_.get(), staged_name(key).c_str(), key); }

Result<void> Staging::discard_all() {
  for (;;) {
    const auto keys = list();
    if (!keys) return fail(keys.error());
    if (keys->empty()) return {};
    for (const InodeKey& key : *keys) {
      if (auto discarded = discard(key); !discarded) return discarded;
    }
  }
}

Result<std::vector<InodeKey>> Staging::list() {
  std::vector<InodeKey> keys;
  // Removing a directory stages its entries, which the same pass may miss.
  for (bool has_removed = true; std::exchange(has_removed, false);) {
    keys.clear();
    Result<void> result;
    const auto listed = each_entry(folder_.get(), ".", [&](const dirent& entry) {
      const auto key = key_or_none(tree_, folder_.get(), entry.d_name);
      if (key && staged_name(*key) == entry.d_name) {
        keys.push_back(*key);
      } else {
        result = key ? remove(folder_.get(), entry.d_name, *key) : fail(key.error());
        has_removed = true;
      }
      return result && keys.size() < kReportEntriesMax;
    });
    if (!listed || !result) return fail(listed ? result.error() : listed.error());
  }
  recent_.clear();
  if (const auto small = keys.empty() ? replace_if_large() : Result<void>(); !small) return fail(small.error());
  return keys;
}

Result<void> Staging::remove(int dir, const char* name, const InodeKey& key) {
  const unique_fd inode(::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  struct stat status {};
  if (!inode || ::fstat(inode.get(), &status) != 0) return errno == ENOENT ? Result<void>() : fail_errno();
  const bool is_directory = S_ISDIR(status.st_mode);
  if (auto emptied = is_directory ? put_entries(inode.get(), key) : Result<void>(); !emptied) return emptied;
  if (auto removed = names_.unlink(inode.get(), dir, name, is_directory ? AT_REMOVEDIR : 0); !removed) return removed;
  return !key.is_none() && (is_directory || status.st_nlink == 1) ? tree_.forget(key) : Result<void>();
}

Result<void> Staging::put_entries(int dir, const InodeKey& key) {
  if (auto logged = key.is_none() ? Result<void>() : recorder_.will_change({Item::Kind::kEntry, key}); !logged) {
    return logged;
  }
  return each_tree_name(dir, key, {}, [&](const char* name) {
    return key_or_none(tree_, dir, name).and_then([&](const InodeKey& child) { return put(dir, name, child); });
  });
}

}  // namespace voldfs::replica
