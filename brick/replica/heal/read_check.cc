#include "brick/replica/heal/read_check.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "brick/base/clock.h"
#include "brick/base/disk/extents.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/util/checksummed_file.h"

namespace voldfs::replica {

ReadCheck::ReadCheck(Tree& tree, const Journal& journal, const SourceDamage& damage, HealChannel& channel,
                     HealProgress& progress)
    : tree_(tree),
      journal_(journal),
      damage_(damage),
      channel_(channel),
      progress_(progress),
      buffer_(kHealChunkBytes) {}

Result<void> ReadCheck::read_all(WorkList& list, bool with_data) {
  progress_.items_left = list.count_inodes(tree_);
  for (;; ++progress_.items_done) {
    auto next = check_link().and_then([&] { return list.take(tree_, kEndOfKeys); });
    if (!next) return fail(next.error());
    std::optional<InodeWork>& work = *next;
    if (!work) return {};
    if (!with_data) work->bytes = {};
    if (const auto read = read_inode(*work); !read && !damage_.is_skippable(read.error()))
      return channel_.failure().empty() ? channel_.abort("read " + path_of(tree_, work->key), read.error()) : read;
  }
}

Result<void> ReadCheck::read_inode(const InodeWork& work) {
  const auto inode = open_linked(tree_, work.key);
  if (!inode) return inode.error().code == ESTALE ? Result<void>() : fail(inode.error());
  // The heal will bypass the cache in this case, so the check does too.
  if (journal_.has_failed_sync()) ::posix_fadvise(inode->fd.get(), 0, 0, POSIX_FADV_DONTNEED);
  return S_ISDIR(inode->state.stat.mode) ? read_entries(inode->fd.get(), work) : read_data(*inode, work);
}

Result<void> ReadCheck::read_entries(int dir, const InodeWork& work) {
  const auto read_entry = [&](const char* name) {
    return identify_entry(tree_, dir, name, MissingKey::kLeave).and_then([&](const auto&) { return check_link(); });
  };
  for (const std::string& name : work.names)
    if (auto read = read_entry(name.c_str()); !read) return read;
  return work.has_all_entries ? each_tree_name(dir, work.key, {}, read_entry) : Result<void>();
}

Result<void> ReadCheck::read_data(const LinkedInode& file, const InodeWork& work) {
  ExtentReader extents(file.fd.get());
  for (const auto& [begin, limit] : work.bytes) {
    const uint64_t end = std::min(limit, file.state.stat.size);
    for (uint64_t offset = begin; offset < end;) {
      const auto extent = check_link().and_then([&] { return extents.at(offset, end); });
      if (!extent) return fail(extent.error());
      offset = extent->end;
      if (extent->kind != Extent::Kind::kData) continue;
      offset = std::min(offset, extent->begin + kHealChunkBytes);
      const auto count = pread_fully(file.fd.get(), std::span(buffer_).first(offset - extent->begin), extent->begin);
      if (!count) return fail(count.error());
      progress_.bytes_read += *count;
    }
  }
  return {};
}

// A heal is canceled by shutting down its link, which only a call of the link reveals.
Result<void> ReadCheck::check_link() {
  if (boottime_ms() - link_checked_ms_ < kLinkCheckMs) return {};
  link_checked_ms_ = boottime_ms();
  return channel_.send(HealMessage::kAlive, {});
}

}  // namespace voldfs::replica
