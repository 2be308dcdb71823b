#include "brick/replica/heal/file_patcher.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/base/disk/zfs.h"
#include "brick/base/system_call.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/util/checksummed_file.h"

namespace voldfs::replica {

// To change a part of a record (of up to 16 MiB), ZFS reads the whole record. So if the change fails, an unreadable
// record at either end of the range is dropped, and the change is tried again.
template <class Change>
Result<void> FilePatcher::change_past_rot(uint64_t begin, uint64_t end, Change change) {
  const Result<void> changed = change();
  if (changed || !is_disk_error(changed.error()) || !is_on_zfs(writable_.get())) return changed;
  return drop_record_if_rotten(begin).and_then([&] { return drop_record_if_rotten(end - 1); }).and_then(change);
}

// If the record at `offset` is unreadable, it becomes a hole, and its data is requested from the primary.
Result<void> FilePatcher::drop_record_if_rotten(uint64_t offset) {
  struct stat stat {};
  if (::fstat(writable_.get(), &stat) != 0) return fail_errno();
  const off_t begin = static_cast<off_t>(offset) / stat.st_blksize * stat.st_blksize, end = begin + stat.st_blksize;
  const auto probed = pread_fully(file_.fd.get(), buffer_.first(1), begin);
  if (probed || !is_disk_error(probed.error())) return probed.map([](size_t) {});
  const uint64_t from = begin, to = std::min(end, stat.st_size);
  if (auto kept = quarantine_writer_.before_clearing(key_, file_, from, to); !kept) return kept;
  if (auto asked = recorder_.will_need({Item::Kind::kData, key_, {}, from, to}); !asked) return asked;
  const int fd = writable_.get();
  // A hole punch stops at the end of the file, so it would read the last record. A truncation does not.
  if (end <= stat.st_size)
    return call_result(::fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, begin, end - begin));
  return ::ftruncate(fd, begin) == 0 ? call_result(::ftruncate(fd, stat.st_size)) : fail_errno();
}

Result<void> FilePatcher::resize(uint64_t size) {
  const uint64_t present = file_.state.stat.size;
  if (size == present) return {};
  if (auto kept = quarantine_writer_.before_clearing(key_, file_, size, present); !kept) return kept;
  if (auto prepared = prepare_change(std::min(size, present), std::max(size, present)); !prepared) return prepared;
  const auto truncate = [this](uint64_t to) {
    return call_result(::ftruncate(writable_.get(), static_cast<off_t>(to)));
  };
  const auto resized =
      change_past_rot(std::min(size, present), std::min(size, present) + 1, [&] { return truncate(size); });
  if (resized || resized.error().code != EIO) return resized;
  // The kernel has to read the last page first, and cannot. So that page is cut off too, and requested from the
  // primary.
  const uint64_t end = std::min(size, present), begin = end / kHealPageBytes * kHealPageBytes;
  return quarantine_writer_.before_clearing(key_, file_, begin, end)
      .and_then([&] {
        return recorder_.will_need({Item::Kind::kData, key_, {}, begin, Item::kToEnd});
      })
      .and_then([&] { return truncate(begin); })
      .and_then([&] { return truncate(size); });
}

Result<void> FilePatcher::write(uint64_t offset, std::span<const std::byte> data) {
  const uint64_t end = offset + data.size();
  if (data.size() <= kHealUnaskedBytes) {
    const auto present = read(offset, end);
    if (!present.empty() && std::memcmp(present.data(), data.data(), data.size()) == 0) return {};
  }
  if (auto kept = quarantine_writer_.before_write(key_, file_, offset, data, buffer_); !kept) return kept;
  if (auto prepared = prepare_change(offset, end); !prepared) return prepared;
  auto written = change_past_rot(offset, end, [&] { return pwrite_fully(writable_.get(), data, offset); });
  // To write the last part of a file, the kernel first reads its page, which may be the damaged one.
  if (!written && written.error().code == EIO && read_stat(writable_.get()).value_or(InodeStat{}).size == end)
    written = ::ftruncate(writable_.get(), static_cast<off_t>(offset)) == 0
                  ? pwrite_fully(writable_.get(), data, offset)
                  : fail_errno();
  return written.map([&] { tree_.note_written(key_, data.size()); });
}

Result<void> FilePatcher::clear(const Extent& wanted) {
  ExtentReader extents(file_.fd.get());
  for (uint64_t offset = wanted.begin; offset < wanted.end;) {
    const auto present = extents.at(offset, wanted.end);
    if (!present) return fail(present.error());
    offset = present->end;
    if (present->kind == wanted.kind) continue;
    if (auto kept = quarantine_writer_.before_clearing(key_, file_, present->begin, present->end); !kept) return kept;
    if (auto prepared = prepare_change(present->begin, present->end); !prepared) return prepared;
    const auto allocate = [&](int mode) {
      return call_result(::fallocate(writable_.get(), mode | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(present->begin),
                                     static_cast<off_t>(present->end - present->begin)));
    };
    // Blocks are zeroed in place, because a full disk might not allocate them again after a hole punch.
    const int preallocate = present->kind == Extent::Kind::kHole ? 0 : FALLOC_FL_ZERO_RANGE;
    const int mode = wanted.kind == Extent::Kind::kHole ? FALLOC_FL_PUNCH_HOLE : preallocate;
    if (auto cleared = change_past_rot(present->begin, present->end, [&] { return allocate(mode); }); !cleared)
      return cleared;
  }
  return {};
}

std::vector<uint64_t> FilePatcher::hash(uint64_t begin, uint64_t end) {
  std::vector<uint64_t> hashes((end - begin + kHealBlockBytes - 1) / kHealBlockBytes);
  const auto chunk = read(begin, end);
  for (size_t offset = 0; offset < chunk.size(); offset += kHealBlockBytes) {
    const auto block = chunk.subspan(offset, std::min<size_t>(kHealBlockBytes, chunk.size() - offset));
    hashes[offset / kHealBlockBytes] = hash_heal_block(block);
  }
  return hashes;
}

// Returns an empty span if the range is a hole or cannot be read. The range is then rewritten, which also replaces a
// bad sector.
std::span<const std::byte> FilePatcher::read(uint64_t begin, uint64_t end) {
  if (next_data(file_.fd.get(), begin).value_or(end) >= end) return {};
  const auto bytes = buffer_.first(end - begin);
  if (pread_fully(file_.fd.get(), bytes, begin).value_or(0) != bytes.size()) return {};
  bytes_read_ += bytes.size();
  return bytes;
}

Result<void> FilePatcher::prepare_change(uint64_t begin, uint64_t end) {
  if (auto logged = recorder_.will_change({Item::Kind::kData, key_, {}, begin, end}); !logged) return logged;
  if (writable_) return {};
  has_changed_ = true;
  const uint32_t unprotected = file_.state.flags & ~uint32_t{FS_IMMUTABLE_FL | FS_APPEND_FL};
  if (unprotected != file_.state.flags) {
    if (auto lifted = write_flags(file_.fd.get(), unprotected); !lifted) return lifted;
  }
  return tree_.open_inode(key_, O_WRONLY, S_IFREG).map([&](unique_fd fd) { writable_ = std::move(fd); });
}

}  // namespace voldfs::replica
