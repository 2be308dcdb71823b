#include "brick/store/entry/object_io.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <optional>

#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/entry/cloned_copy.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/store.h"

namespace voldfs::store {

namespace {

bool fits(uint64_t offset, uint64_t size) { return offset <= LLONG_MAX && size <= LLONG_MAX - offset; }

// Up to the end of the file. An error fails all of it, because a short read means the end. O_DIRECT may refuse to read
// on from an end that is not aligned.
Result<size_t> read_all(int fd, std::span<std::byte> out, uint64_t offset) {
  size_t done = 0;
  while (done < out.size()) {
    const ssize_t size = disk().pread(fd, out.subspan(done), static_cast<off_t>(offset + done));
    if (size < 0 && errno == EINTR) continue;
    if (size < 0 && (done == 0 || errno != EINVAL)) return fail_errno();
    if (size <= 0) break;
    done += static_cast<size_t>(size);
  }
  return done;
}

// Writes all of it unless something stops it; then what was written until then counts, and only the first
// byte's error is told.
Result<size_t> write_all(int fd, std::span<const std::byte> data, uint64_t offset, int rwf) {
  size_t done = 0;
  while (done < data.size()) {
    const ssize_t size = disk().pwrite(fd, data.subspan(done), static_cast<off_t>(offset + done), rwf);
    if (size < 0 && errno == EINTR) continue;
    if (size < 0 && done == 0) return fail_errno();
    if (size <= 0) break;
    done += static_cast<size_t>(size);
  }
  return done;
}

int rwf_flags(const WriteHow& how) {
  return (how.sync ? RWF_SYNC : how.data_sync ? RWF_DSYNC : 0) | (how.append ? RWF_APPEND : 0);
}

// Calls `transfer` with a descriptor of the file that has O_DIRECT. Nothing: it cannot be done so.
template <class Transfer>
std::optional<Result<size_t>> directly(const Object& file, const Transfer& transfer) {
  const bool has_one = file.open() && file.open()->direct;  // not if it has got the flag by fcntl(2)
  const unique_fd own = has_one ? unique_fd() : reopen_direct(file.fd());
  if (!has_one && !own) return std::nullopt;
  Result<size_t> size = transfer(has_one ? file.open()->direct.get() : own.get());
  if (!size && size.error().code == EINVAL) return std::nullopt;
  return size;
}

// The kernel tells of lost data once for each descriptor. One that several opens may share is therefore flushed by
// sync_object(), which tells all of them.
Result<size_t> write_by(int fd, const Object& file, std::span<const std::byte> data, uint64_t offset, int rwf) {
  constexpr int kSyncs = RWF_SYNC | RWF_DSYNC;
  if (!(rwf & kSyncs) || !file.open() || !file.open()->descriptor->may_be_shared())
    return write_all(fd, data, offset, rwf);
  const auto size = write_all(fd, data, offset, rwf & ~kSyncs);
  if (!size) return size;
  return sync_object(file, !(rwf & RWF_SYNC)).map([&] { return *size; });
}

Result<size_t> write_as(const Credentials& caller, const Object& file, std::span<const std::byte> data, uint64_t offset,
                        const WriteHow& how) {
  CallerScope scope(caller);
  const int rwf = rwf_flags(how);
  if (!how.direct || disk().is_replicated()) return write_by(file.fd(), file, data, offset, rwf);
  if (const auto size = directly(file, [&](int fd) { return write_by(fd, file, data, offset, rwf); })) return *size;
  const auto size = write_by(file.fd(), file, data, offset, rwf | RWF_DSYNC);
  // It may be an earlier write that the disk has lost, and the kernel tells of that once: fsync would not hear of it.
  if (!size && size.error().code == EIO && file.open()) file.open()->failed = true;
  return size;
}

// Where an append went that was to go to `planned`: the kernel put it at the end, also when somebody who needs
// no lock (a write beyond the end, a process on the brick's host) has moved that end meanwhile.
uint64_t append_offset(uint64_t planned, size_t size, const wire::Attr& after) {
  return after.size >= planned + size ? after.size - size : planned;
}

}  // namespace

Result<size_t> read_file(const Object& file, std::span<std::byte> out, uint64_t offset, bool direct) {
  if (!fits(offset, out.size())) return fail(EINVAL);
  const auto read = [&](int fd) { return read_all(fd, out, offset); };
  const auto size = direct ? directly(file, read) : std::nullopt;
  return size ? *size : read(file.fd());
}

Result<Written> write_file(Store& store, const Object& file, std::span<const std::byte> data, uint64_t offset,
                           const WriteHow& how, const Credentials& caller, const AppendNote& note) {
  // The lock keeps appends apart, so that each knows beforehand where it goes; the kernel orders other writes.
  NameLocks::Guard lock;
  if (how.append) {
    lock = store.name_locks().object(file.id());
    auto attr = get_attr(file.fd());
    if (!attr) return fail(attr.error());
    offset = attr->size;
  }
  if (!fits(offset, data.size())) return fail(EFBIG);
  CountedWrite counted;
  if (auto room =
          counted.admit(store.quotas(), file.fd(), how.append ? std::nullopt : std::optional(offset), data.size());
      !room)
    return fail(room.error());
  if (how.append) note.begin(offset);
  const Result<size_t> size = write_as(caller, file, data, offset, how);
  counted.end();
  if (!size) return fail(size.error());
  auto attr = attr_of(store, file);
  if (!attr) return fail(attr.error());
  if (how.append) offset = append_offset(offset, *size, *attr);
  const Written written{offset, static_cast<uint32_t>(*size), *attr};
  if (how.append) note.done(written);
  return written;
}

Result<void> sync_object(const Object& object, bool data_only) {
  if (const auto& open = object.open()) {
    if (open->failed) return fail(EIO);
    const auto synced = open->descriptor->sync(data_only, open->failures_seen);
    if (!synced) open->failed = true;
    return synced;
  }
  if (!object.is_file() && !object.directory())
    return {};  // nothing but the inode, which its directory's fsync carries
  const int done = data_only ? disk().fdatasync(object.fd()) : disk().fsync(object.fd());
  return done == 0 ? Result<void>() : fail_errno();
}

Result<void> allocate(const Object& file, uint32_t mode, uint64_t offset, uint64_t length, const Credentials& caller) {
  constexpr uint32_t kKnown = FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE;
  if (mode & ~kKnown) return fail(EOPNOTSUPP);
  if (!fits(offset, length)) return fail(EFBIG);
  CallerScope scope(caller);
  if (disk().fallocate(file.fd(), static_cast<int>(mode), static_cast<off_t>(offset), static_cast<off_t>(length)) < 0) {
    return fail_errno();
  }
  return {};
}

Result<uint64_t> seek_data(const Object& file, uint32_t whence, uint64_t offset) {
  if (whence != SEEK_DATA && whence != SEEK_HOLE) return fail(EINVAL);
  if (offset > LLONG_MAX) return fail(ENXIO);
  // Moves the descriptor's position, which nothing here uses.
  const off_t found = ::lseek(file.fd(), static_cast<off_t>(offset), static_cast<int>(whence));
  const Result<uint64_t> result = found < 0 ? fail_errno() : Result<uint64_t>(static_cast<uint64_t>(found));
  if (whence == SEEK_HOLE || (!result && result.error().code != ENXIO)) return result;
  return disk().reconcile(file.fd(), offset, result.value_or(UINT64_MAX)).and_then([&] { return result; });
}

Result<Written> copy_range(Store& store, const Object& from, uint64_t offset_from, const Object& to, uint64_t offset_to,
                           uint64_t size, const Credentials& caller) {
  size = std::min(size, kCopyMax);
  if (!fits(offset_from, size) || !fits(offset_to, size)) return fail(EINVAL);
  if (store.quotas().is_on()) {  // cp(1) asks for more than there is
    const auto source = get_attr(from.fd());
    if (!source) return fail(source.error());
    size = std::min(size, std::max(source->size, offset_from) - offset_from);
  }
  CountedWrite counted;
  if (auto room = counted.admit(store.quotas(), to.fd(), offset_to, size); !room) return fail(room.error());
  off_t in = static_cast<off_t>(offset_from), out = static_cast<off_t>(offset_to);
  uint64_t done = 0;
  {
    CallerScope scope(caller);
    if (store.is_replicated() && store.directory().clones_copies()) {
      const auto cloned = copy_by_cloning(from.fd(), offset_from, to.fd(), offset_to, size);
      if (!cloned) return fail(cloned.error());
      done = *cloned, in += static_cast<off_t>(done), out += static_cast<off_t>(done);
    }
    while (done < size) {
      const ssize_t copied = disk().copy_file_range(from.fd(), &in, to.fd(), &out, size - done);
      if (copied < 0 && errno == EINTR) continue;
      if (copied < 0 && done == 0) return fail_errno();
      if (copied <= 0) break;
      done += static_cast<uint64_t>(copied);
    }
  }
  counted.end();
  auto attr = attr_of(store, to);
  if (!attr) return fail(attr.error());
  return Written{offset_to, static_cast<uint32_t>(done), *attr};
}

}  // namespace voldfs::store
