#include "brick/store/ops/file_transfer.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <climits>

#include "brick/base/disk/lease_probe.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/space/holes.h"
#include "brick/store/entry/mover_files.h"
#include "brick/store/entry/object.h"
#include "brick/store/entry/object_io.h"
#include "brick/store/ops/object_attr.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/open_files.h"
#include "brick/wire/message.h"

namespace voldfs::store {
namespace {

constexpr uint64_t kStatBlock = 512;

Result<Object> open_transferred(Store& store, const wire::ObjectRef& file, int access) {
  if (file.handle.size == 0 || Handles::type_of(file.handle) == wire::ObjectType::kDirectory) return fail(EINVAL);
  return find_object(store, 0, file, 0, access | O_NOATIME);
}

Result<Object> open_for_range(Store& store, const wire::DataStep& step, int access) {
  if (step.range.offset > LLONG_MAX || step.range.size > LLONG_MAX - step.range.offset) return fail(EINVAL);
  auto file = open_transferred(store, step.file, access);
  return !file || file->is_file() ? std::move(file) : fail(EINVAL);
}

// `end` if there is none before it.
Result<uint64_t> seek_before(const Object& file, int whence, uint64_t offset, uint64_t end) {
  const auto found = seek_data(file, static_cast<uint32_t>(whence), offset);
  if (!found) return found.error().code == ENXIO ? Result<uint64_t>(end) : found;
  return std::min(*found, end);
}

// A directory with a project quota takes only inodes of its project.
Result<void> check_same_project(int staging, int dir) {
  fsxattr from{}, to{};
  if (::ioctl(staging, FS_IOC_FSGETXATTR, &from) != 0 || ::ioctl(dir, FS_IOC_FSGETXATTR, &to) != 0)
    return {};  // no projects
  return (to.fsx_xflags & FS_XFLAG_PROJINHERIT) && to.fsx_projid != from.fsx_projid ? fail(EXDEV) : Result<void>();
}

// A new file gets these from its directory. The copy is to have only those of the original.
Result<void> clear_inherited_flags(int fd) {
  constexpr int kInherited = FS_NOATIME_FL | FS_NODUMP_FL | FS_SYNC_FL;
  int flags = 0;
  if (::ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0)
    return errno == ENOTTY || errno == EOPNOTSUPP ? Result<void>() : fail_errno();
  const int wanted = flags & ~kInherited;
  return wanted == flags || disk().set_flags(fd, wanted) == 0 ? Result<void>() : fail_errno();
}

// Returns a descriptor from which the links are made. A regular file inherits its directory's project.
Result<unique_fd> make_staged_inode(int staging, int dir, const wire::StageStep& step, const std::string& target) {
  const std::string name = staged_name(step.file, 0);
  unique_fd fd;
  if (S_ISREG(step.attr.mode)) {
    fd.reset(disk().openat(dir, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (!fd || disk().linkat(fd.get(), "", staging, name.c_str(), AT_EMPTY_PATH) != 0) return fail_errno();
    if (auto cleared = clear_inherited_flags(fd.get()); !cleared) return fail(cleared.error());
    return fd;
  }
  if (auto same = check_same_project(staging, dir); !same) return fail(same.error());
  const dev_t device = makedev(static_cast<unsigned>(step.attr.rdev >> 32), static_cast<unsigned>(step.attr.rdev));
  const int made = S_ISLNK(step.attr.mode) ? disk().symlinkat(target.c_str(), staging, name.c_str())
                                           : disk().mknodat(staging, name.c_str(), step.attr.mode & S_IFMT, device);
  if (made == 0) fd.reset(::openat(staging, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (!fd) return fail_errno();
  return fd;
}

uint64_t hash_of_block(std::span<const std::byte> block) {
  size_t size = block.size();
  while (size > 0 && block[size - 1] == std::byte{0}) --size;
  return size == 0 ? 0 : XXH3_64bits(block.data(), size);
}

// `blocks` leaves out those beyond the file's end. They are not copied, and would make a thin file look dense.
Result<wire::Attr> attr_without_preallocation(const Object& object) {
  auto attr = get_attr(object.fd());
  if (attr && S_ISREG(attr->mode) && attr->blocks != 0)
    attr->blocks = allocated_within_size(object.fd(), attr->size, attr->blocks * kStatBlock) / kStatBlock;
  return attr;
}

}  // namespace

Result<bool> is_used_on_host(Store& store, const wire::ObjectRef& file) {
  const RootScope scope;
  const auto object = open_transferred(store, file, O_RDONLY);
  if (!object) return fail(object.error());
  if (!object->is_file()) return false;
  const auto no_opens = store.name_locks().object(file.id);
  const auto own = store.open_files().descriptors_of_file(file.id);
  if (store.is_replicated() && !own.empty()) return false;  // it hands out no descriptors

  const auto end = std::ranges::find_if(own, [](const auto& descriptor) { return !descriptor->suspend(); });
  Result<bool> is_used = has_other_opens(object->fd());
  for (const auto& descriptor : std::span(own.begin(), end))
    if (const auto resumed = descriptor->resume(); !resumed) is_used = fail(resumed.error());
  return is_used;
}

Result<std::vector<std::byte>> describe_for_move(Store& store, const wire::ObjectRef& file) {
  const auto object = open_transferred(store, file, O_RDONLY);
  if (!object) return fail(object.error());
  if (const auto sound = disk().check_copies(object->fd(), 0, 0); !sound) return fail(sound.error());
  const auto attr = attr_without_preallocation(*object);
  if (!attr) return fail(attr.error());
  const auto xattrs = export_xattrs(object->fd(), true);
  if (!xattrs) return fail(xattrs.error());
  const auto target = S_ISLNK(attr->mode) ? read_link(*object) : std::string();
  if (!target) return fail(target.error());
  const auto flags = get_flags(*object);
  if (!flags && flags.error().code != ENOTTY && flags.error().code != EOPNOTSUPP) return fail(flags.error());
  const wire::FileInfo info{*attr, flags.value_or(0), static_cast<uint32_t>(target->size())};
  std::vector<std::byte> output;
  wire::append_bytes(output, wire::bytes_of(info));
  wire::append_bytes(output, std::as_bytes(std::span(*target)));
  wire::append_bytes(output, *xattrs);
  return output;
}

Result<std::vector<std::byte>> read_extent(Store& store, const wire::DataStep& step) {
  const auto file = open_for_range(store, step, O_RDONLY);
  if (!file) return fail(file.error());
  const uint64_t end = step.range.offset + step.range.size;
  const auto first = seek_before(*file, SEEK_DATA, step.range.offset, end);
  if (!first) return fail(first.error());
  // A search for a hole reads the map of the whole rest of the file, so a file with all its blocks is not searched.
  const auto attr = attr_without_preallocation(*file);
  if (!attr) return fail(attr.error());
  const uint64_t limit = std::min({end, *first + wire::kCopyChunk, std::max(attr->size, *first)});
  const auto last = attr->blocks * kStatBlock >= attr->size ? limit : seek_before(*file, SEEK_HOLE, *first, limit);
  if (!last) return fail(last.error());
  std::vector<std::byte> output(sizeof(wire::Range) + (*last - *first));
  const auto size = read_file(*file, std::span(output).subspan(sizeof(wire::Range)), *first, false);
  if (!size) return fail(size.error());
  output.resize(sizeof(wire::Range) + *size);
  if (const auto sound = disk().check_copies(file->fd(), step.range.offset, *first + *size); !sound)
    return fail(sound.error());
  const bool is_at_end = *first + *size >= attr->size;
  const wire::Range extent{*first, is_at_end ? 0 : end - *first - *size};
  std::memcpy(output.data(), &extent, sizeof extent);
  return output;
}

Result<wire::Handle> stage_copy(Store& store, uint16_t coordinator, const wire::StageStep& step,
                                std::string_view target) {
  if (step.file.is_none() || step.attr.nlink == 0 || S_ISDIR(step.attr.mode)) return fail(EINVAL);
  if (auto room = store.check_room(step.attr.blocks * kStatBlock); !room) return fail(room.error());
  const auto dir = store.directories().find({step.dir, 0, wire::kAnyEpoch, 0});
  if (!dir) return fail(dir.error());
  const auto staging = open_staging(store, coordinator);
  if (!staging) return fail(staging.error());
  const RootScope scope;
  const auto fd = make_staged_inode(staging->get(), (*dir)->fd(), step, std::string(target));
  if (!fd) return fail(fd.error());
  {
    CountedInode counted(&store.quotas(), fd->get());
    if (auto set = set_id(fd->get(), step.file); !set) return fail(set.error());
    if (auto set = counted.set_label(kUncounted); !set) return fail(set.error());
  }
  // XFS would preallocate beyond the end of a growing copy, and so fill its holes.
  const bool is_sparse = S_ISREG(step.attr.mode) && step.attr.blocks * kStatBlock < step.attr.size;
  if (is_sparse && disk().ftruncate(fd->get(), static_cast<off_t>(step.attr.size)) != 0) return fail_errno();
  for (uint32_t link = 1; link < step.attr.nlink; ++link)
    if (disk().linkat(fd->get(), "", staging->get(), staged_name(step.file, link).c_str(), AT_EMPTY_PATH) != 0)
      return fail_errno();
  return store.handles().make(fd->get(), step.file, type_of_mode(step.attr.mode));
}

Result<void> write_extent(Store& store, const wire::DataStep& step, std::span<const std::byte> data) {
  if (auto room = store.check_room(data.size()); !room) return room;
  const auto file = open_for_range(store, step, O_RDWR);
  if (!file) return fail(file.error());
  const RootScope scope;
  if (auto written = disk().write_all(file->fd(), data, step.range.offset); !written) return written;
  // The disk works while the next piece is read. hash_blocks() waits for it, and meets any error.
  std::ignore = disk().sync_file_range(file->fd(), static_cast<off_t>(step.range.offset),
                                       static_cast<off_t>(data.size()), SYNC_FILE_RANGE_WRITE);
  return {};
}

Result<void> clear_extent(Store& store, const wire::DataStep& step) {
  const auto file = open_for_range(store, step, O_RDWR);
  const auto attr = file ? get_attr(file->fd()) : fail(file.error());
  if (!attr) return fail(attr.error());
  if (step.range.offset >= attr->size || step.range.size == 0) return {};
  if (step.range.offset + step.range.size < attr->size)
    return allocate(*file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, step.range.offset, step.range.size, {});
  const RootScope scope;
  return disk().ftruncate(file->fd(), static_cast<off_t>(step.range.offset)) == 0 ? Result<void>() : fail_errno();
}

// In this order, because a new size and a new owner clear capabilities and set-id bits.
Result<void> seal_copy(Store& store, const wire::SealStep& step, std::span<const std::byte> xattrs) {
  const auto file = open_transferred(store, step.file, O_RDWR);
  if (!file) return fail(file.error());
  const auto list = wire::parse_xattrs(xattrs);
  if (!list) return fail(list.error());
  const auto set = [&](uint32_t fields) {
    wire::SetattrBody body{};
    body.attr = step.attr;
    body.valid = fields;
    return set_attr(store, *file, body, {}).map([](const Counted&) {});
  };
  if (auto done = set(wire::kSetUid | wire::kSetGid | (file->is_file() ? wire::kSetSize : 0)); !done) return done;
  const RootScope scope;
  if (auto done = replace_xattrs(file->fd(), *list, true); !done) return done;
  return set(wire::kSetAtime | wire::kSetMtime | (S_ISLNK(step.attr.mode) ? 0 : wire::kSetMode));
}

Result<std::vector<uint64_t>> hash_blocks(Store& store, const wire::DataStep& step, bool from_disk) {
  const auto [offset, size] = step.range;
  if (offset % wire::kHashBlock != 0 || size % wire::kHashBlock != 0 || size > wire::kHashRangeMax) return fail(EINVAL);
  const auto file = open_for_range(store, step, O_RDONLY);
  if (!file) return fail(file.error());
  if (from_disk) {
    // The sync of the batch's holds makes the blocks durable, for all its files at once.
    constexpr unsigned kWriteOut = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    if (disk().sync_file_range(file->fd(), static_cast<off_t>(offset), static_cast<off_t>(size), kWriteOut) != 0)
      return fail_errno();
    if (const int error =
            ::posix_fadvise(file->fd(), static_cast<off_t>(offset), static_cast<off_t>(size), POSIX_FADV_DONTNEED))
      return fail(error);
  }
  std::vector<uint64_t> hashes(size / wire::kHashBlock);
  const auto block = std::make_unique_for_overwrite<std::byte[]>(wire::kHashBlock);
  for (uint64_t at = offset; at < offset + size; at += wire::kHashBlock) {
    const auto read = read_file(*file, {block.get(), wire::kHashBlock}, at, false);
    if (!read) return fail(read.error());
    const uint64_t hash = hash_of_block({block.get(), *read});
    hashes[(at - offset) / wire::kHashBlock] = hash;
    if (hash != 0) continue;
    const auto data = seek_before(*file, SEEK_DATA, at + wire::kHashBlock, offset + size);
    if (!data) return fail(data.error());
    at = *data / wire::kHashBlock * wire::kHashBlock - wire::kHashBlock;
  }
  return hashes;
}

}  // namespace voldfs::store
