#include "brick/store/entry/cloned_copy.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "brick/base/disk/reflink.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"

namespace voldfs::store {
namespace {

// A shorter range is copied, which takes less time than the sync before a clone.
constexpr uint64_t kClonedCopyMin = uint64_t{1} << 20;

// A clone first writes the source's dirty pages, and all replies would wait for that. This sync does it beforehand, on
// all replicas in parallel. It uses its own descriptor, so that a client's fsync still gets any writeback error.
Result<void> sync_source(int from) {
  const RootScope root;
  const unique_fd own(::open(MagicLink(from).c_str(), O_RDONLY | O_NOATIME | O_CLOEXEC));
  return own && disk().fdatasync(own.get()) == 0 ? Result<void>() : fail_errno();
}

}  // namespace

Result<uint64_t> copy_by_cloning(int from, uint64_t from_offset, int to, uint64_t to_offset, uint64_t size) {
  struct stat source {};
  struct stat target {};
  if (::fstat(from, &source) != 0 || ::fstat(to, &target) != 0) return 0;
  const auto source_size = static_cast<uint64_t>(source.st_size);
  const uint64_t left = source_size - std::min(source_size, from_offset);
  size = size < left ? size - size % kCloneAlignment : left;
  if (size < kClonedCopyMin || (from_offset | to_offset) % kCloneAlignment != 0 ||
      to_offset < static_cast<uint64_t>(target.st_size) || !disk().can_clone(from))
    return 0;
  if (auto synced = sync_source(from); !synced) return fail(synced.error());
  uint64_t done = 0;
  while (done < size) {
    const ssize_t cloned = disk().clone_range({from, from_offset + done, to, to_offset + done, size - done});
    if (cloned <= 0) break;
    done += static_cast<uint64_t>(cloned);
  }
  return done;
}

}  // namespace voldfs::store
