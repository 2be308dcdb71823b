#include "brick/replica/heal/deferral.h"

#include <linux/fs.h>

#include <algorithm>
#include <utility>

#include "brick/replica/heal/limits.h"
#include "brick/store/disk/attributes/xattr.h"

namespace voldfs::replica {
namespace {

// A file without an id is one of the brick's own files, and is not read through the RecordingDisk. A read of deferred
// bytes also writes them on the secondaries. An immutable or append-only file refuses that write, and a file with
// capabilities would lose them.
bool may_be_deferred(const InodeState& file) {
  return file.xattrs.contains(store::kXattrId) && !file.xattrs.contains("security.capability") &&
         (file.flags & (FS_IMMUTABLE_FL | FS_APPEND_FL)) == 0;
}

}  // namespace

void Deferral::require(const Region& region) {
  if (!is_on_) return;
  if (required_.size() < kDeferredRangesMax) required_.add(region.inode, region.end_key());
  else required_.add_joined(region.inode, region.end_key());
}

bool Deferral::take(const InodeWork& work, const LinkedInode& file) {
  if (!is_on_ || ranges_ >= kDeferredRangesMax || required_.contains(work.key) || !may_be_deferred(file.state))
    return false;
  for (const auto& [begin, limit] : work.bytes) {
    const uint64_t end = std::min(limit, file.state.stat.size);
    if (begin >= end) break;
    files_[work.key].add(begin, end);
    ++ranges_;
    bytes_ += end - begin;
  }
  return true;
}

bool Deferral::is_worth_it() const { return bytes_ + ranges_ * kBytesPerSeek > kUndeferredBytesMax; }

void Deferral::cancel(WorkList& work) {
  is_on_ = false;
  for (const auto& [file, ranges] : std::exchange(files_, {}))
    for (const auto& [begin, end] : ranges) work.add({Region::Kind::kData, file, {}, {}, begin, end});
}

}  // namespace voldfs::replica
