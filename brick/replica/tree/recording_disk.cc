#include "brick/replica/tree/recording_disk.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/uio.h>

#include <algorithm>
#include <cstdlib>
#include <string_view>

#include "brick/base/system_call.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/replica/tree/record_entries.h"
#include "brick/replica/tree/record_inodes.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

// Sends an update that changes nothing, and so has no items. A secondary whose copy has a different size refuses it. A
// write could not detect the difference, because a write past the end gives every copy the same size.
Result<void> record_size_check(Recorder& recorder, const KeyedInode& file) {
  RecordedChange change(recorder, {}, {});
  if (auto begun = change.begin(file.key); !begun) return begun;
  const auto stat = read_stat(file.fd);
  if (!stat) return change.failed(stat.error());
  if (stat->links != 0)
    change.append({.op = TreeUpdate::Op::kSetStat, .offset = TreeUpdate::kOnlyChecks, .inodes = {{file.key, *stat}}},
                  {});
  return {};
}

// Checks an entry that has no key. Such an entry is just being created, or dates from before the brick had replicas, or
// was created by another program. In the last case it is never served. The result is ENOENT once it has been moved into
// the quarantine, and EIO if it is still there.
Result<void> verify_keyless_entry(Recorder& recorder, int dir, const char* name) {
  Tree& tree = recorder.tree;
  const auto is_keyless = [&] {
    const MutexLock no_creation(recorder.namespace_lock);
    return tree.key_at(dir, name) == fail(ENODATA);
  };
  const auto key = tree.key_of(dir);
  if (!key || !is_entry_name(name) || Tree::is_local(*key, name) || !is_keyless()) return {};
  if (const auto verified = recorder.damage.verify_before_use(dir, *key, UnverifiedLevel::kData); !verified)
    return fail(verified.error());
  const auto is_foreign = [&] { return tree.was_created_out_of_band(dir, *key, name) && is_keyless(); };
  if (is_foreign()) recorder.damage.on_foreign_entry(dir, *key);
  return is_foreign() ? fail(EIO) : call_result(::faccessat(dir, name, F_OK, AT_SYMLINK_NOFOLLOW | AT_EACCESS));
}

Result<unique_fd> without_descriptor(int returned) {
  return call_result(returned).map([] { return unique_fd(); });
}

// Calls `use` with a descriptor of `path` in `at`, or with `at` if the path is empty.
template <class Use>
Result<void> with_inode_at(int at, const char* path, const Use& use) {
  if (*path == '\0') return use(at);
  const unique_fd fd(::openat(at, path, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  return fd ? use(fd.get()) : fail_errno();
}

template <class Call>
int change_attributes_at(Recorder& recorder, int at, const char* path, TreeUpdate update, const Call& call) {
  return as_status(with_inode_at(
      at, path, [&](int fd) { return record_attributes(recorder, fd, std::move(update), [&] { return call(fd); }); }));
}

int sync_everywhere(Recorder& recorder, int fd, SyncScope scope, const std::function<int()>& call) {
  const auto key = scope == SyncScope::kFileSystem ? store::kRootKey : recorder.ensure_key(fd);
  if (!key) return with_errno(key.error());
  return as_status(recorder.sink.sync(*key, scope, [&] { return call_result(call()); }));
}

}  // namespace

RecordingDisk::RecordingDisk(Tree& tree, UpdateSink& sink, DamageSink& damage, DeferredRanges* deferred,
                             std::unique_ptr<NameSuspects> name_suspects)
    : recorder_(new Recorder{tree, sink, damage, time_of_day(), deferred, std::move(name_suspects)}) {}
RecordingDisk::~RecordingDisk() = default;

// O_TMPFILE needs no update: the secondaries learn of the file when it is linked.
int RecordingDisk::openat(int dir, const char* path, int flags, mode_t mode) {
  if (flags & O_CREAT) {
    auto made = record_create(*recorder_, dir, path, [&](int parent, const char* name) {
      return open_result(kernel_.openat(parent, name, flags | O_EXCL, mode));
    });
    if (made) return made->release();
    if (made.error().code != EEXIST || (flags & O_EXCL)) return with_errno(made.error());
  }
  unique_fd fd(kernel_.openat(dir, path, flags & ~(O_CREAT | O_TRUNC), mode));
  if (!fd || ((flags & O_TRUNC) && ftruncate(fd.get(), 0) != 0)) return -1;
  return fd.release();
}

int RecordingDisk::mkdirat(int dir, const char* path, mode_t mode) {
  // The store often makes sure that a folder exists, and that should not cost a sync of the dirty-region logs.
  if (::faccessat(dir, path, F_OK, AT_SYMLINK_NOFOLLOW | AT_EACCESS) == 0) return with_errno(Error(EEXIST));
  const auto make = [&](int parent, const char* name) {
    return without_descriptor(kernel_.mkdirat(parent, name, mode));
  };
  return as_status(record_create(*recorder_, dir, path, make));
}

int RecordingDisk::mknodat(int dir, const char* path, mode_t mode, dev_t device) {
  const auto make = [&](int parent, const char* name) {
    return without_descriptor(kernel_.mknodat(parent, name, mode, device));
  };
  return as_status(record_create(*recorder_, dir, path, make));
}

int RecordingDisk::symlinkat(const char* target, int dir, const char* path) {
  const auto make = [&](int parent, const char* name) {
    return without_descriptor(kernel_.symlinkat(target, parent, name));
  };
  return as_status(record_create(*recorder_, dir, path, make, target));
}

int RecordingDisk::linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) {
  if (flags & ~AT_EMPTY_PATH) return with_errno(Error(EINVAL));
  return as_status(with_inode_at(from_dir, from, [&](int fd) { return record_link(*recorder_, fd, to_dir, to); }));
}

int RecordingDisk::unlinkat(int dir, const char* path, int flags) {
  return as_status(record_unlink(*recorder_, dir, path, flags));
}

int RecordingDisk::renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  return as_status(record_rename(*recorder_, from_dir, from, to_dir, to, flags));
}

int RecordingDisk::fchownat(int at, const char* path, uid_t uid, gid_t gid) {
  const uint64_t kept = (uid == static_cast<uid_t>(-1) ? TreeUpdate::kKeepsUid : 0) |
                        (gid == static_cast<gid_t>(-1) ? TreeUpdate::kKeepsGid : 0);
  return change_attributes_at(*recorder_, at, path, {.op = TreeUpdate::Op::kSetOwner, .offset = kept},
                              [&](int inode) { return kernel_.fchownat(inode, "", uid, gid); });
}

int RecordingDisk::fchmod(int fd, mode_t mode) {
  return change_attributes_at(*recorder_, fd, "", {.op = TreeUpdate::Op::kSetStat},
                              [&](int inode) { return kernel_.fchmod(inode, mode); });
}

int RecordingDisk::utimensat(int at, const char* path, const timespec* times) {
  const bool sets_atime = times == nullptr || times[0].tv_nsec != UTIME_OMIT;
  return change_attributes_at(
      *recorder_, at, path, {.op = TreeUpdate::Op::kSetStat, .argument = sets_atime, .offset = TreeUpdate::kSetsTimes},
      [&](int inode) { return kernel_.utimensat(inode, "", times); });
}

int RecordingDisk::setxattrat(int at, const char* path, const char* name, std::span<const std::byte> value, int flags) {
  // A later reconciliation would write to the file on the secondaries, and so clear the capabilities there.
  if (std::string_view(name) == "security.capability") {
    const auto reconciled = with_inode_at(at, path, [this](int fd) { return reconcile(fd, 0, Item::kToEnd); });
    if (!reconciled) return with_errno(reconciled.error());
  }
  return change_attributes_at(*recorder_, at, path, {.op = TreeUpdate::Op::kSetXattr, .name = name, .data = value},
                              [&](int inode) { return kernel_.setxattrat(inode, "", name, value, flags); });
}

int RecordingDisk::removexattrat(int at, const char* path, const char* name) {
  return change_attributes_at(*recorder_, at, path, {.op = TreeUpdate::Op::kRemoveXattr, .name = name},
                              [&](int inode) { return kernel_.removexattrat(inode, "", name); });
}

int RecordingDisk::set_flags(int fd, int flags) {
  // These flags would block the writes of a later reconciliation.
  if (flags & (FS_IMMUTABLE_FL | FS_APPEND_FL)) {
    if (const auto reconciled = reconcile(fd, 0, Item::kToEnd); !reconciled) return with_errno(reconciled.error());
  }
  return change_attributes_at(*recorder_, fd, "",
                              {.op = TreeUpdate::Op::kSetFlags, .argument = static_cast<uint32_t>(flags)},
                              [&](int inode) { return kernel_.set_flags(inode, flags); });
}

Result<void> RecordingDisk::prepare_read(const KeyedInode& file, uint64_t begin, uint64_t end) {
  if (!file.key.is_none() && !recorder_->damage.admits(file.key)) return fail(EIO);
  return recorder_->verify_before_use(file, UnverifiedLevel::kUnconfirmed).and_then([&] {
    return reconcile(file.fd, begin, end);
  });
}

ssize_t RecordingDisk::pread(int fd, std::span<std::byte> out, off_t offset) {
  const auto key = recorder_->tree.key_of(fd);
  const auto begin = static_cast<uint64_t>(offset);
  if (const auto prepared = prepare_read({fd, key.value_or(InodeKey())}, begin, begin + out.size()); !prepared)
    return with_errno(prepared.error());
  const ssize_t size = kernel_.pread(fd, out, offset);
  if (size >= 0) return size;
  const Error error = Error::from_errno();
  if (!key) return with_errno(recorder_->report(error, {}).value());
  return with_errno(recorder_->report_read(error, {Item::Kind::kData, *key, {}, begin, begin + out.size()}).value());
}

ssize_t RecordingDisk::pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) {
  const int open_flags = ::fcntl(fd, F_GETFL);
  if (open_flags < 0) return -1;
  const auto size = record_write(*recorder_, fd, data, offset, (flags & RWF_APPEND) || (open_flags & O_APPEND));
  if (!size) return with_errno(size.error());
  const int synced = flags & RWF_SYNC ? fsync(fd) : flags & RWF_DSYNC ? fdatasync(fd) : 0;
  return synced == 0 ? static_cast<ssize_t>(*size) : -1;
}

ssize_t RecordingDisk::copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) {
  // A copy of zero bytes makes the kernel check the arguments.
  if (kernel_.copy_file_range(from, from_offset, to, to_offset, 0) < 0) return -1;
  struct stat source {};
  struct stat target {};
  if (::fstat(from, &source) != 0 || ::fstat(to, &target) != 0) return -1;
  if (*from_offset >= source.st_size) return 0;
  size = std::min<size_t>(size, source.st_size - *from_offset);
  const bool overlaps =
      source.st_ino == target.st_ino && static_cast<size_t>(std::abs(*from_offset - *to_offset)) < size;
  if (overlaps) return with_errno(Error(EINVAL));
  size = std::min(size, kComparedCopyMax);
  const auto shared = source.st_nlink != 0 ? compare_source(from, *from_offset, size) : InodeKey();
  if (!shared) return with_errno(shared.error());
  std::vector<std::byte> buffer(std::min(size, kUpdateDataMax));
  size_t done = 0;
  while (done < size) {
    const size_t piece = recorder_->sink.await_turn_to_copy(std::min(size - done, buffer.size()));
    const ssize_t copied = copy_piece({from, *shared}, *from_offset, to, *to_offset, std::span(buffer).first(piece));
    if (copied < 0 && done == 0) return -1;
    if (copied <= 0) break;  // The caller's next call will get the error.
    *from_offset += copied, *to_offset += copied, done += static_cast<size_t>(copied);
  }
  return static_cast<ssize_t>(done);
}

Result<InodeKey> RecordingDisk::compare_source(int fd, uint64_t offset, size_t size) {
  if (size < kComparedCopyMin) return InodeKey();
  const auto key = recorder_->tree.key_of(fd);
  if (!key) return key.error().code == ENODATA ? InodeKey() : key;  // No other replica has a file without a key.
  const FileRange range{*key, offset, size};
  const auto read = [&](std::span<std::byte> into, uint64_t at) -> Result<size_t> {
    const ssize_t got = pread(fd, into, static_cast<off_t>(at));
    if (got < 0) return fail_errno();
    return static_cast<size_t>(got);
  };
  const auto state =
      reconcile(fd, offset, offset + size).and_then([&] { return recorder_->sink.read_everywhere(range, read); });
  if (!state) return fail(state.error());
  if (*state == SourceState::kOtherSuspect) recorder_->damage.suspect_other_copies(*key);
  if (*state != SourceState::kOwnSuspect) return *state == SourceState::kShared ? *key : InodeKey();
  // The comparison has verified the bytes on the disk, so drop the cached ones and make the copy read the disk too.
  return recorder_->damage.verify_own_copy(range.item()).map([&] {
    ::posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return InodeKey();
  });
}

// If `from` has no key, or record_copy() declines, this falls back to a read and a write.
ssize_t RecordingDisk::copy_piece(const KeyedInode& from, off_t from_offset, int to, off_t to_offset,
                                  std::span<std::byte> buffer) {
  const auto copied = from.key.is_none() ? 0 : record_copy(*recorder_, from, from_offset, to, to_offset, buffer);
  if (!copied) return with_errno(copied.error());
  if (*copied != 0) return static_cast<ssize_t>(*copied);
  const ssize_t size = pread(from.fd, buffer, from_offset);
  return size > 0 ? pwrite(to, buffer.first(static_cast<size_t>(size)), to_offset, 0) : size;
}

// The reconciliation of deferred bytes syncs the file on the secondaries. On btrfs, that could make an overwrite
// durable before the clone of its old data.
bool RecordingDisk::can_clone(int fd) {
  if (!recorder_->sink.takes_clones()) return false;
  const auto key = recorder_->tree.key_of(fd);
  return key && (recorder_->deferred == nullptr || !recorder_->deferred->has(*key));
}

ssize_t RecordingDisk::clone_range(const store::CloneRange& range) {
  store::CloneRange part = range;
  part.size = std::min<uint64_t>(part.size, kClonedBytesMax);
  const auto size = recorder_->tree.key_of(part.from).and_then([&](const InodeKey& source) {
    return prepare_read({part.from, source}, part.from_offset, part.from_offset + part.size).and_then([&] {
      return record_clone(*recorder_, source, part);
    });
  });
  return size ? static_cast<ssize_t>(*size) : with_errno(size.error());
}

int RecordingDisk::ftruncate(int fd, off_t size) {
  return as_status(record_truncate(*recorder_, fd, size, [&] { return kernel_.ftruncate(fd, size); }));
}

int RecordingDisk::truncate(int fd, off_t size) {
  return as_status(record_truncate(*recorder_, fd, size, [&] { return kernel_.truncate(fd, size); }));
}

int RecordingDisk::fallocate(int fd, int mode, off_t offset, off_t size) {
  return as_status(record_allocate(*recorder_, fd, mode, offset, size));
}

// Takes no lock, because the callers order their stores into the same bytes.
void RecordingDisk::store_mapped(const InodeKey& file, uint64_t offset, std::span<const std::byte> bytes,
                                 const std::function<void()>& change) {
  RecordedChange recorded(*recorder_, {}, {});
  if (!recorded.begin({})) std::abort();  // A change without items cannot fail.
  change();
  recorded.append({.op = TreeUpdate::Op::kStore, .offset = offset, .inodes = {{file}}, .data = bytes}, {});
}

void RecordingDisk::update_ctime_at_secondaries(const InodeKey& inode) {
  RecordedChange recorded(*recorder_, {}, {});
  if (!recorded.begin(inode)) std::abort();  // A change without items cannot fail.
  recorded.append({.op = TreeUpdate::Op::kStore, .inodes = {{inode}}}, std::array{InodeCtime{inode, time_of_day()}});
}

Result<void> RecordingDisk::update_ctime(const InodeKey& file) {
  const auto fd = recorder_->tree.open_inode(file, O_PATH, S_IFREG);
  if (!fd) return fail(fd.error());
  struct stat stat {};
  if (::fstat(fd->get(), &stat) != 0) return fail_errno();
  const std::array<timespec, 2> times{stat.st_atim, timespec{0, UTIME_OMIT}};
  return utimensat(fd->get(), "", times.data()) == 0 ? Result<void>() : fail_errno();
}

int RecordingDisk::fsync(int fd) {
  return sync_everywhere(*recorder_, fd, SyncScope::kInode, [&] { return kernel_.fsync(fd); });
}

int RecordingDisk::fdatasync(int fd) {
  return sync_everywhere(*recorder_, fd, SyncScope::kData, [&] { return kernel_.fdatasync(fd); });
}

int RecordingDisk::syncfs(int fd) {
  return sync_everywhere(*recorder_, fd, SyncScope::kFileSystem, [&] { return kernel_.syncfs(fd); });
}

// A caller that waits relies on the data being written, so the secondaries have to write theirs too.
int RecordingDisk::sync_file_range(int fd, off_t offset, off_t size, unsigned flags) {
  const auto call = [&] { return kernel_.sync_file_range(fd, offset, size, flags); };
  return flags & SYNC_FILE_RANGE_WAIT_AFTER ? sync_everywhere(*recorder_, fd, SyncScope::kData, call) : call();
}

timespec RecordingDisk::reported_ctime(int at, const char* path, const timespec& own) {
  const Timestamp ctime = recorder_->reported_ctime(at, path, {own.tv_sec, own.tv_nsec});
  return {ctime.seconds, ctime.nanoseconds};
}

// Other errors are ignored here. The caller will get them itself, and knows better what it was reading.
Result<void> RecordingDisk::vouch(int at, const char* path, const timespec* ctime) {
  Tree& tree = recorder_->tree;
  const auto key = tree.key_at(at, path);
  if (key == fail(EXDEV)) return recorder_->report_mount(at, path);
  if (!key)
    return key.error().code == ENODATA && *path != '\0' ? verify_keyless_entry(*recorder_, at, path) : Result<void>();
  if (ctime != nullptr && tree.ctimes().is_unmodified(*key, {ctime->tv_sec, ctime->tv_nsec})) return {};
  if (*path == '\0') return recorder_->verify_before_use({at, *key});
  const auto inode = tree.open_inode(*key, O_PATH);
  return inode ? recorder_->verify_before_use({inode->get(), *key}) : Result<void>();
}

// The RecordedChange gets no inodes, so that it does not start a comparison. This call is itself part of one.
Result<void> RecordingDisk::restore_mtime(const InodeKey& dir, const Timestamp& seen, const Timestamp& wanted) {
  const auto fd = recorder_->tree.open_inode(dir, O_RDONLY, S_IFDIR);
  RecordedChange change(*recorder_, {{Item::Kind::kAttributes, dir}}, {});
  if (auto begun = fd ? change.begin(dir) : fail(fd.error()); !begun) return begun;
  const CtimeTable::Change noted(recorder_->tree.ctimes(), fd->get(), dir);
  const std::array<timespec, 2> times{timespec{0, UTIME_OMIT}, timespec{wanted.seconds, wanted.nanoseconds}};
  const auto restore = [&] { return call_result(::futimens(fd->get(), times.data())); };
  return read_stat(fd->get())
      .and_then([&](const InodeStat& now) {
        return now.mtime == seen ? while_unprotected(fd->get(), restore) : Result<void>();
      })
      .and_then([&] {
        return change.record({.op = TreeUpdate::Op::kSetStat, .offset = TreeUpdate::kSetsTimes}, {{fd->get(), dir}});
      });
}

Result<void> RecordingDisk::check_copies(int fd, uint64_t begin, uint64_t end) {
  const auto key = recorder_->tree.key_of(fd);
  if (!key) return key.error().code == ENODATA ? Result<void>() : fail(key.error());  // No other replica has it.
  return reconcile(fd, begin, end).and_then([&] {
    return recorder_->damage.check_copies({Item::Kind::kData, *key, {}, begin, end});
  });
}

Result<void> RecordingDisk::reconcile(int fd, uint64_t begin, uint64_t end) {
  if (recorder_->deferred == nullptr || !recorder_->deferred->is_held()) return {};
  const auto key = recorder_->tree.key_of(fd);
  if (!key) return key.error().code == ENODATA ? Result<void>() : fail(key.error());
  return record_reconciliation(*recorder_, {fd, *key}, begin, end);
}

bool RecordingDisk::may_have_lost_name(int at, const char* path) {
  // A file with a second link is about to be replaced, and NameSuspects has not yet seen which directory it leaves.
  struct stat status {};
  if (::fstatat(at, path, &status, AT_SYMLINK_NOFOLLOW) != 0 || status.st_nlink != 1) return true;
  const auto key = recorder_->tree.key_at(at, path);
  return !key || recorder_->name_suspects->contains(*key);
}

Result<InodeKey> RecordingDisk::key_at(int at, const char* path) { return recorder_->ensure_key(at, path); }

Result<unique_fd> RecordingDisk::open_by_key(const InodeKey& key, mode_t type, int flags) {
  if (!recorder_->damage.admits(key)) return fail(EIO);
  auto fd = recorder_->tree.open_inode(key, flags, type);
  if (!fd && fd.error().code != ESTALE) return recorder_->report_read(fd.error(), {Item::Kind::kAttributes, key});
  if (!fd && S_ISDIR(type) && recorder_->tree.is_indexed(key) == false) return fail(ENOENT);
  if (!fd)
    return fail(recorder_->tree.is_lost(key).value_or(true) && recorder_->damage.on_lost_inode(key) ? EIO : ESTALE);
  if (const auto verified = recorder_->verify_before_use({fd->get(), key}); !verified) return fail(verified.error());
  if (!S_ISREG(type) || (flags & O_ACCMODE) == O_RDONLY) return fd;
  if (const auto in_tree = recorder_->check_in_tree({fd->get(), key}); !in_tree) return fail(in_tree.error());
  return record_size_check(*recorder_, {fd->get(), key}).and_then([&] { return std::move(fd); });
}

}  // namespace voldfs::replica
