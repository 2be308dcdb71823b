#include "brick/store/tables/tombstones.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr time_t kTombstoneLife_s = 25 * 3600;  // of those that share a file, the last is up to an hour younger

}  // namespace

Error Tombstones::absence_of(const Id& directory) const {
  const auto live = refuse(directory, wire::kDirRemoved);
  return live ? Error{wire::kDirAbsent} : live.error();
}

Result<void> Tombstones::refuse(const Id& id, int status) const {
  const auto exists = exists_at(folder_.fd(), IdFolder::path(id).c_str());
  return exists == true ? fail(status) : exists.map([](bool) {});
}

Result<void> Tombstones::make(const Id& id) {
  RootScope scope;
  const std::string path = IdFolder::path(id);
  const auto link = [&] { return disk().linkat(file_.get(), "", folder_.fd(), path.c_str(), AT_EMPTY_PATH); };
  const auto create = [&] {
    return disk().openat(folder_.fd(), path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
  };
  std::lock_guard lock(file_mutex_);
  if (file_ && (folder_.make(id, link) == 0 || errno == EEXIST)) return {};
  // There is none, or it takes no further link: it has as many as a file may have, or none any more.
  unique_fd fd(folder_.make(id, create));
  if (!fd) return errno == EEXIST ? Result<void>() : fail_errno();
  file_ = std::move(fd);
  return {};
}

void Tombstones::note_removal(const Id& id, const Id& txn) {
  std::lock_guard lock(removals_mutex_);
  removals_[removal_slot(id)] = {id, txn};
}

Id Tombstones::removal_of(const Id& id) const {
  std::lock_guard lock(removals_mutex_);
  const Removal& last = removals_[removal_slot(id)];
  return last.directory == id ? last.txn : Id{};
}

Result<void> Tombstones::take_back(const Id& id, const Id& txn) {
  std::lock_guard lock(removals_mutex_);
  const Removal& last = removals_[removal_slot(id)];
  const bool is_others = last.txn.is_none() || (!txn.is_none() && last.txn != txn);
  if (last.directory == id && is_others) return fail(wire::kDirRemoved);
  if (disk().unlinkat(folder_.fd(), IdFolder::path(id).c_str(), 0) != 0 && errno != ENOENT) return fail_errno();
  return {};
}

uint8_t Tombstones::sweep(const std::function<void(const Id&)>& before_removal) {
  const uint8_t number = next_swept_++;
  const std::string bucket = IdFolder::bucket(number);
  if (next_swept_ == 0) {
    std::lock_guard lock(file_mutex_);
    file_.reset();  // the next ones are of another age
  }
  const time_t oldest = time(nullptr) - kTombstoneLife_s;
  const auto swept = each_entry(folder_.fd(), bucket.c_str(), [&](const dirent& entry) {
    const std::string path = bucket + '/' + entry.d_name;
    struct stat stat;
    if (fstatat(folder_.fd(), path.c_str(), &stat, AT_SYMLINK_NOFOLLOW) != 0) return true;
    // Links come and go with the change time. A symbolic link is an older program's: an entry of the index, moved here.
    if ((S_ISLNK(stat.st_mode) ? stat.st_ctime : stat.st_mtime) >= oldest) return true;
    if (const auto id = Id::parse(entry.d_name)) before_removal(*id);
    remove_leftover(folder_.fd(), path.c_str());
    return true;
  });
  if (!swept && swept.error().code != ENOENT)
    spdlog::warn("tombstones_unread bucket={} error={}", bucket, swept.error().code);
  return number;
}

}  // namespace voldfs::store
