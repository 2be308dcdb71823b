#include "brick/replica/stream/copy_read.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "brick/base/disk/disk_health.h"
#include "brick/replica/heal/quarantine_writer.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/store/disk/attributes/xattr.h"

namespace voldfs::replica {
namespace {

// Reads the file if it matches the granted version. Comparing the size and mtime detects changes that fsck has made to
// the copy. Comparing the id keeps a client from reading the brick's internal files.
Result<size_t> read_if_alike(int fd, const wire::CopyReadBody& request, std::span<std::byte> into) {
  struct stat stat {};
  if (::fstat(fd, &stat) != 0) return fail_errno();
  const wire::CopyVersion& version = request.version;
  const uint64_t offset = request.offset, present = stat.st_size;
  const bool is_alike = request.flags & wire::kCopyReadBesideWrites
                            ? present >= version.size
                            : present == version.size && stat.st_mtim.tv_sec == version.mtime &&
                                  static_cast<uint32_t>(stat.st_mtim.tv_nsec) == version.mtime_ns;
  if (!is_alike || store::get_id(fd) != version.file) return fail(ESTALE);
  const size_t size = std::min<uint64_t>(into.size(), version.size - std::min(offset, version.size));
  for (size_t done = 0; done < size;) {
    const ssize_t more = ::pread(fd, into.data() + done, size - done, static_cast<off_t>(offset + done));
    if (more <= 0) return more == 0 ? fail(ESTALE) : fail_errno();
    done += static_cast<size_t>(more);
  }
  return size;
}

}  // namespace

Result<size_t> read_copy(LocalCopy& copy, const Follower& follower, const wire::CopyReadBody& request,
                         std::span<std::byte> into) {
  const wire::CopyVersion& version = request.version;
  const InodeKey key{version.key_term, version.key_serial};
  // A heal or a term as the primary can only occur between two streams, so an unchanged stream number rules out both.
  const uint64_t stream = follower.stream_number();
  const auto has_version = [&] {
    const TreeState tree = copy.journal().state();
    const bool has_position = tree.position.term == version.term && tree.position.index >= version.index;
    return has_position && tree.condition == Condition::kExact && copy.quarantine().mark_of(key) == Mark::kNone &&
           stream != 0 && follower.stream_number() == stream;
  };
  if (!has_version()) return fail(ESTALE);
  const auto fd = copy.tree().open_inode(key, O_RDONLY | O_NONBLOCK | O_NOATIME, S_IFREG);
  const auto size = fd ? read_if_alike(fd->get(), request, into) : fail(fd.error());
  if (!has_version()) return fail(ESTALE);
  if (fd && copy.tree().ctimes().unverified_level(fd->get(), key) != UnverifiedLevel::kNone) {
    copy.as_compared_copy().sweeps.request();
    return fail(ESTALE);
  }
  if (!size && is_damage(size.error(), copy.tree().dot()))
    mark_unreadable(copy.tree(), copy.quarantine(), {Item::Kind::kAttributes, key});
  return size;
}

}  // namespace voldfs::replica
