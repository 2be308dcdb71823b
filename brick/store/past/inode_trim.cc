#include "brick/store/past/inode_trim.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/disk/lease_probe.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::store::past {
namespace {

// A user's rm waits for the trim, so its work is limited. Beyond these limits, the blocks stay allocated.
constexpr size_t kTrimmedChunksMax = 65'536, kPunchedHolesMax = 1'024;

// REQUIRES: the numbers ascend.
Result<void> punch_chunks(int fd, std::span<const uint64_t> chunks) {
  for (size_t holes = 0; !chunks.empty() && holes < kPunchedHolesMax; ++holes) {
    size_t count = 1;
    while (count < chunks.size() && chunks[count] == chunks.front() + count) ++count;
    if (disk().fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                         static_cast<off_t>(chunks.front() * kChunkBytes),
                         static_cast<off_t>(count * kChunkBytes)) != 0)
      return fail_errno();
    chunks = chunks.subspan(count);
  }
  return {};
}

// A process may have mapped a descriptor that a brick without replicas passed to a mount before its first snapshot.
Result<bool> may_be_mapped(int fd) { return disk().is_replicated() ? false : has_other_opens(fd); }

Result<void> trim_to_records(int dot, const std::string& path, const RecordPaths& records, bool is_closing) {
  struct stat file {};
  if (::fstatat(dot, path.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) return unless_absent(fail_errno());
  if (!S_ISREG(file.st_mode) || file.st_blocks == 0) return {};
  const auto value = read_value(dot, records.state());
  if (!value) return fail(value.error());
  if (!*value || (*value)->empty()) return {};
  const auto state = InodeState::decode(**value);
  const auto truncated_at = state ? read_truncation_offset(dot, records) : fail(state.error());
  const auto chunks = truncated_at ? list_chunks(dot, records, 0, kTrimmedChunksMax) : fail(truncated_at.error());
  if (!chunks) return fail(chunks.error());
  // The size is rounded up to a whole block. A truncation within a block writes zeros, which could survive a power
  // failure that undoes the file's removal.
  const off_t block = file.st_blksize;
  const off_t needed = (static_cast<off_t>(std::min(state->attr.size, *truncated_at)) + block - 1) / block * block;
  const bool is_longer = std::max<off_t>(file.st_size, file.st_blocks * S_BLKSIZE) > needed;
  if (!is_longer && chunks->empty()) return {};
  const unique_fd fd(::openat(dot, path.c_str(), O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!fd) return fail_errno();
  if (const auto is_mapped = is_closing ? false : may_be_mapped(fd.get()); is_mapped != false)
    return is_mapped.map([](bool) {});
  if (is_longer && disk().ftruncate(fd.get(), std::min(file.st_size, needed)) != 0) return fail_errno();
  return punch_chunks(fd.get(), *chunks);
}

}  // namespace

void trim_retained_inode(int dot, const std::string& path, const RecordPaths& records, bool is_closing) {
  if (const auto trimmed = trim_to_records(dot, path, records, is_closing); !trimmed)
    spdlog::warn("snapshot_file_not_trimmed path={} error={}", path, trimmed.error().code);
}

}  // namespace voldfs::store::past
