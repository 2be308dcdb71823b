#include "brick/replica/heal/staging.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <string>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/mtime_guard.h"
#include "brick/base/id.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/store/disk/calls/small_file.h"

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

Result<void> Staging::put(const InodeKey& dir_key, int dir, const char* name, const InodeKey& key) {
  const auto of_dir = dir_key.is_none() ? lost_names_.end() : lost_names_.find(staged_name(dir_key));
  return put(quarantine_writer_.classify_lost_name(dir_key, dir, name, key,
                                                   of_dir == lost_names_.end() ? nullptr : &of_dir->second),
             dir, name, key);
}

Result<void> Staging::put(const LostName& lost, int dir, const char* name, const InodeKey& key) {
  const unique_fd inode(::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  struct stat status {};
  if (!inode || ::fstat(inode.get(), &status) != 0) return fail_errno();
  const bool is_directory = S_ISDIR(status.st_mode);
  if (!is_directory && status.st_nlink > 1) {
    if (!key.is_none()) recorder_.will_need_ctime(key);
    return names_.unlink(inode.get(), dir, name, 0);
  }
  if (!is_directory && key.is_none()) return remove(lost, dir, name, key);
  if (auto noted = quarantine_writer_.before_staging(lost, key); !noted) return noted;
  const std::string staged = staged_name(key);
  const auto moved = move_in(inode.get(), dir, name, key, staged);
  if (moved && lost_names_.size() < kLostNamesMax) lost_names_[staged] = lost;
  if (moved || !store::is_full(moved.error())) return moved;
  // There is no space for the name in the staging folder. If the inode is still wanted, it will be copied again.
  return remove(lost, dir, name, key);
}

Result<void> Staging::move_in(int inode, int dir, const char* name, const InodeKey& key) {
  return move_in(inode, dir, name, key, staged_name(key));
}

Result<void> Staging::move_in(int inode, int dir, const char* name, const InodeKey& key, const std::string& staged) {
  auto moved = names_.rename(inode, dir, name, folder_.get(), staged.c_str());
  if (moved && !key.is_none() && recent_.size() < kReportEntriesMax) recent_.push_back(key);
  return moved;
}

Result<bool> Staging::take(const InodeKey& key, int inode, int dir, const char* name) {
  const std::string staged = staged_name(key);
  const auto found = key_or_none(tree_, folder_.get(), staged.c_str());
  if (!found) return fail(found.error());
  if (*found != key) return false;
  return names_.rename(inode, folder_.get(), staged.c_str(), dir, name).and_then([&] { return release(key); }).map([] {
    return true;
  });
}

Result<void> Staging::release(const InodeKey& key) {
  lost_names_.erase(staged_name(key));
  return quarantine_writer_.withdraw(key);
}

Result<void> Staging::discard(const InodeKey& key, bool is_lost) {
  return remove_staged(staged_name(key), key, is_lost);
}

Result<void> Staging::preserve(const InodeKey& key) {
  const std::string staged = staged_name(key);
  const auto found = key_or_none(tree_, folder_.get(), staged.c_str());
  if (!found || *found != key) return found.map([](const InodeKey&) {});
  const auto known = lost_names_.find(staged);
  LostName lost = known != lost_names_.end() ? known->second : quarantine_writer_.find_lost_name(key);
  if (const auto is_named = give_name_back(key, lost); !is_named || *is_named) return is_named.map([](bool) {});
  lost_names_.erase(staged);
  lost.cause = LostName::Cause::kDamage;
  lost.reason = as_last_copy("The primary has lost this file, and its name is gone or taken.");
  return remove(lost, folder_.get(), staged.c_str(), key);
}

Result<bool> Staging::give_name_back(const InodeKey& key, const LostName& lost) {
  const auto dir = open_linked(tree_, lost.dir);
  if (!dir) return dir.error().code == ESTALE ? Result<bool>(false) : fail(dir.error());
  const auto occupant = identify_entry(tree_, dir->fd.get(), lost.name.c_str(), MissingKey::kLeave);
  if (!occupant || occupant->type != 0) return occupant.map([](const InodeIdentity&) { return false; });
  const CtimeTable::Change noted(tree_.ctimes(), dir->fd.get(), lost.dir);
  const MtimeGuard times(dir->fd.get());
  return recorder_.will_change({Item::Kind::kEntry, lost.dir, lost.name})
      .and_then([&] { return tree_.open_inode(key, O_PATH); })
      .and_then([&](const unique_fd& inode) { return take(key, inode.get(), dir->fd.get(), lost.name.c_str()); });
}

// There are two ways for the primary to have an inode without a name. Either an update has removed the name, and a
// backup on the primary's disk has another link to the inode. Or somebody has moved the inode out of the primary's
// tree.
Result<void> Staging::empty() {
  for (;;) {
    const auto keys = list();
    if (!keys) return fail(keys.error());
    if (keys->empty()) return {};
    for (const InodeKey& key : *keys) {
      const auto known = lost_names_.find(staged_name(key));
      const bool is_removed = known != lost_names_.end() && known->second.cause == LostName::Cause::kUpdate;
      if (auto done = is_removed && !quarantine_writer_.has_untrusted_directory() ? discard(key, true) : preserve(key);
          !done)
        return done;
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
        result = key ? remove_staged(entry.d_name, *key, false) : fail(key.error());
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

Result<void> Staging::remove_staged(const std::string& staged, const InodeKey& key, bool is_lost) {
  const auto known = lost_names_.extract(staged);
  LostName lost = known ? known.mapped() : quarantine_writer_.find_lost_name(key);
  if (is_lost && lost.cause == LostName::Cause::kUpdate) lost.cause = LostName::Cause::kUnknown;
  return remove(lost, folder_.get(), staged.c_str(), key);
}

Result<void> Staging::remove(const LostName& lost, int dir, const char* name, const InodeKey& key) {
  const unique_fd inode(::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  struct stat status {};
  if (!inode || ::fstat(inode.get(), &status) != 0) return errno == ENOENT ? Result<void>() : fail_errno();
  const bool is_directory = S_ISDIR(status.st_mode);
  if (is_directory) {
    if (auto emptied = put_entries(lost, inode.get(), key); !emptied) return emptied;
    if (auto withdrawn = quarantine_writer_.withdraw(key); !withdrawn) return withdrawn;
  } else if (status.st_nlink == 1) {
    const auto kept = quarantine_writer_.keep_inode(lost, inode.get(), key, [&](int to_dir, const char* to) {
      return names_.rename(inode.get(), dir, name, to_dir, to);
    });
    if (!kept || *kept) return kept.map([](bool) {});
  }
  if (auto removed = names_.unlink(inode.get(), dir, name, is_directory ? AT_REMOVEDIR : 0); !removed) return removed;
  return !key.is_none() && (is_directory || status.st_nlink == 1) ? tree_.forget(key) : Result<void>();
}

Result<void> Staging::put_entries(const LostName& lost, int dir, const InodeKey& key) {
  if (auto logged = key.is_none() ? Result<void>() : recorder_.will_change({Item::Kind::kEntry, key}); !logged) {
    return logged;
  }
  return each_tree_name(dir, key, {}, [&](const char* name) {
    return key_or_none(tree_, dir, name).and_then([&](const InodeKey& child) {
      return put(quarantine_writer_.classify_lost_name(key, dir, name, child, &lost), dir, name, child);
    });
  });
}

}  // namespace voldfs::replica
