#include "brick/store/past/keeping_disk.h"

#include <fcntl.h>
#include <sys/uio.h>

#include "brick/base/system_call.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/past/recovery.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

using past::CopyOnWrite;
using past::KeepingScope;
using past::RecordKey;
using past::result_of;

Result<void> without_value(const auto& result) { return result ? Result<void>() : fail(result.error()); }

bool is_part_of_state(std::string_view xattr) {
  return !is_internal_xattr(xattr) || xattr == kXattrDir || xattr == kXattrName;
}

// Returns whether the chown would change nothing. Even a chown to the current owner clears set-id bits and
// capabilities.
bool is_noop_chown(int at, const char* path, uid_t uid, gid_t gid) {
  struct stat now {};
  if (*path != '\0' || ::fstat(at, &now) != 0) return false;
  if ((uid != static_cast<uid_t>(-1) && uid != now.st_uid) || (gid != static_cast<gid_t>(-1) && gid != now.st_gid))
    return false;
  return S_ISDIR(now.st_mode) || (!(now.st_mode & (S_ISUID | S_ISGID)) && !may_have_capability(at));
}

// Runs a change that removes the last name of the file at `lost`. If the change is refused because free space is below
// the limit for records, but it would free more space than its records take, it is run again without the limit.
Result<void> even_below_floor(const CopyOnWrite& cow, const past::DirEntry& lost, const auto& change) {
  const Result<void> done = change();
  struct stat file {};
  if (done != fail(ENOSPC) || lost.inode().is_none() ||
      ::fstatat(lost.dir, lost.name, &file, AT_SYMLINK_NOFOLLOW) != 0 ||
      !cow.save_status(lost.key()).value_or(past::SaveStatus()).removal_frees_space(file))
    return done;
  const KeepingScope below_floor({.is_move = KeepingScope::is_move()});
  return change();
}

}  // namespace

Explained<void> KeepingDisk::attach(std::shared_ptr<BrickDirectory> directory) {
  const DiskScope below(&inner_);
  const RootScope root;
  past_ = std::make_unique<past::Past>(std::move(directory), inner_);
  return past_->layers.load().and_then([this] { return past::recover(*past_); }).map_error([this](Error error) {
    return past_->directory->complaint("cannot read its snapshots in .voldfs/past", error);
  });
}

// Takes the result of saving, and succeeds if the change may go ahead. That is the case if the old version was saved,
// or if the store is damaged and the snapshots have been marked as broken. Any other failure, such as a full disk, is
// returned to the caller, who can try the change again.
Result<void> KeepingDisk::or_mark_broken(const Result<void>& saved) {
  if (saved || !saved.error().is_errno() || !past::is_permanent_error(saved.error(), past_->dot)) return saved;
  return inner_.vouch(past_->dot, past::kFolder, nullptr).and_then([&] {
    return past_->layers.mark_broken(past_->layers.current()->newest(), saved.error());
  });
}

int KeepingDisk::create(int dir, const char* path, const Call& call) {
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto entry = past::DirEntry::at(dir, path);
  if (!entry) return with_errno(entry.error());
  CopyOnWrite cow(*past_, {entry->parent});
  const auto saved = or_mark_broken(cow.save_entry(*entry));
  return saved ? call() : with_errno(saved.error());
}

// Only the brick's own files are opened with O_TRUNC.
int KeepingDisk::openat(int dir, const char* path, int flags, mode_t mode) {
  const auto call = [&] { return inner_.openat(dir, path, flags, mode); };
  return flags & O_CREAT ? create(dir, path, std::ref(call)) : call();
}

int KeepingDisk::mkdirat(int dir, const char* path, mode_t mode) {
  return create(dir, path, [&] { return inner_.mkdirat(dir, path, mode); });
}

int KeepingDisk::mknodat(int dir, const char* path, mode_t mode, dev_t device) {
  return create(dir, path, [&] { return inner_.mknodat(dir, path, mode, device); });
}

int KeepingDisk::symlinkat(const char* target, int dir, const char* path) {
  return create(dir, path, [&] { return inner_.symlinkat(target, dir, path); });
}

int KeepingDisk::linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) {
  if (!is_keeping()) return inner_.linkat(from_dir, from, to_dir, to, flags);
  const DiskScope below(&inner_);
  const auto id = past::find_id(from_dir, from);
  const auto entry = id ? past::DirEntry::at(to_dir, to) : fail(id.error());
  if (!entry) return with_errno(entry.error());
  // link(2) fails like this for any file that has lost its last link.
  if (is_kept_id(*id)) return with_errno(Error(ENOENT));
  CopyOnWrite cow(*past_, {entry->parent, *id});
  const auto state = cow.save_state(RecordKey::file(*id), from_dir, from);
  auto saved = or_mark_broken(state.and_then([&](auto) { return cow.save_entry(*entry); }));
  if (saved && !id->is_none()) saved = past_->records.before_name_change();
  return saved ? inner_.linkat(from_dir, from, to_dir, to, flags) : with_errno(saved.error());
}

// Runs `call`, which removes or replaces `entry`, and retains the entry's inode if a snapshot needs it. `is_unlink`
// says that the call does nothing else, so a rename to the staging path can take its place.
Result<void> KeepingDisk::remove(CopyOnWrite& cow, const past::DirEntry& entry, const Call& call, bool is_unlink) {
  const Id id = entry.inode();
  const auto run = [&] { return past_->records.before_name_change().and_then([&] { return result_of(call()); }); };
  if (id.is_none()) return run();
  struct stat inode {};
  if (::fstatat(entry.dir, entry.name, &inode, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  const bool has_other_links = !entry.is_directory() && inode.st_nlink > 1;
  const bool is_nameless = entry.is_nameless(past_->dot);
  if (has_other_links && is_nameless) return run();
  auto status = has_other_links || entry.is_directory() ? cow.save_state(entry.key(), entry.dir, entry.name)
                                                        : cow.save_status(entry.key());
  if (is_nameless && status && status->is_in_snapshot())
    status = cow.save_status_of_nameless(id).or_else([&](Error) { return cow.save_status(entry.key()); });
  if (!status || has_other_links)
    return or_mark_broken(status ? cow.save_location(entry) : fail(status.error())).and_then(run);
  if (!status->is_in_snapshot() || entry.is_directory())
    return run().map([&] { cow.drop_created_marker(entry.key()); });

  const std::string staging = CopyOnWrite::staging_path(id, KeepingScope::is_move());
  auto held = KeepingScope::check_space().and_then([&] { return past_->records.before_name_change(); });
  if (const RootScope root; held) {
    held = result_of(is_unlink ? inner_.renameat(entry.dir, entry.name, past_->dot, staging.c_str())
                               : inner_.linkat(entry.dir, entry.name, past_->dot, staging.c_str(), 0));
  }
  if (!held) return held.error().code == EPERM ? held : or_mark_broken(held).and_then(run);
  const auto done = is_unlink ? Result<void>() : result_of(call());
  const auto retained = cow.retain_inode(id, KeepingScope::is_move(), *status, is_nameless);
  // If the failure is temporary, the snapshots read the file at the staging path until finish_removals() succeeds.
  if (retained || !past::is_permanent_error(retained.error(), past_->dot)) return done;
  return or_mark_broken(retained).and_then([&] {
    remove_leftover(past_->dot, staging.c_str());  // If this fails, the next start removes the file.
    return done;
  });
}

int KeepingDisk::unlinkat(int dir, const char* path, int flags) {
  const auto call = [&] { return inner_.unlinkat(dir, path, flags); };
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto entry = past::DirEntry::at(dir, path);
  if (!entry) return with_errno(entry.error());
  const bool is_own = entry->parent.is_none() && entry->inode().is_none();
  if (is_own || ((flags & AT_REMOVEDIR) && !entry->is_directory())) return call();
  CopyOnWrite cow(*past_, {entry->parent, entry->inode()});
  const auto done = even_below_floor(cow, *entry, [&] {
    return or_mark_broken(cow.save_entry(*entry)).and_then([&] { return remove(cow, *entry, call, true); });
  });
  cow.drop_absent_marker(*entry);
  return as_status(done);
}

int KeepingDisk::renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  const auto call = [&] { return inner_.renameat2(from_dir, from, to_dir, to, flags); };
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto source = past::DirEntry::at(from_dir, from);
  const auto target = source ? past::DirEntry::at(to_dir, to) : source;
  if (!target) return with_errno(target.error());
  CopyOnWrite cow(*past_, {source->parent, source->inode(), target->parent, target->inode()});
  const bool replaces = flags == 0 && source->inode() != target->inode();
  const past::DirEntry replaced = replaces ? *target : past::DirEntry();
  // A file that is removed while it is open is renamed into one of the brick's internal directories.
  const auto done = even_below_floor(cow, target->parent.is_none() ? *source : replaced, [&] {
    auto saved = cow.save_entry(*source);
    if (saved) saved = cow.save_entry(*target);
    if (saved) saved = cow.save_location(*source);
    if (saved && (flags & RENAME_EXCHANGE)) saved = cow.save_location(*target);
    return or_mark_broken(saved).and_then([&] { return remove(cow, replaced, call, false); });
  });
  cow.drop_absent_marker(done ? *source : *target);
  return as_status(done);
}

// Runs `call`, which changes the attributes of an inode. `is_visible` says whether a snapshot would show the change. If
// the file has been removed and retained in the meantime, the call is skipped and reported as successful, because it
// could equally have happened just before the removal.
int KeepingDisk::change_state(int at, const char* path, bool is_visible, const Call& call) {
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto id = past::find_id(at, path);
  if (!id) return with_errno(id.error());
  if (is_kept_id(*id)) return 0;
  if (id->is_none() || !is_visible) return call();
  const auto key = RecordKey::of_inode(*id, at, path);
  if (!key) return with_errno(key.error());
  const auto saved = or_mark_broken(without_value(CopyOnWrite(*past_, {*id}).save_state(*key, at, path)));
  if (!saved) return saved.error().code == wire::kStaleHandle ? 0 : with_errno(saved.error());
  return call();
}

int KeepingDisk::fchownat(int at, const char* path, uid_t uid, gid_t gid) {
  const bool is_visible = !is_keeping() || !is_noop_chown(at, path, uid, gid);
  return change_state(at, path, is_visible, [&] { return inner_.fchownat(at, path, uid, gid); });
}

int KeepingDisk::fchmod(int fd, mode_t mode) {
  struct stat now {};
  const bool is_visible = !is_keeping() || ::fstat(fd, &now) != 0 || (now.st_mode & ALLPERMS) != mode;
  return change_state(fd, "", is_visible, [&] { return inner_.fchmod(fd, mode); });
}

int KeepingDisk::utimensat(int at, const char* path, const timespec* times) {
  const bool is_visible = times == nullptr || times[1].tv_nsec != UTIME_OMIT;
  return change_state(at, path, is_visible, [&] { return inner_.utimensat(at, path, times); });
}

int KeepingDisk::setxattrat(int at, const char* path, const char* name, std::span<const std::byte> value, int flags) {
  const auto call = [&] { return inner_.setxattrat(at, path, name, value, flags); };
  if (!is_keeping()) return call();
  if (std::string_view(name) != kXattrId) return change_state(at, path, is_part_of_state(name), call);
  const Id id = value.size() == sizeof(Id) ? Id::from_bytes(value.data()) : kRemovedId;
  if (is_kept_id(id)) return with_errno(Error(EINVAL));
  if (past::find_id(at, path) == id) return call();
  const DiskScope below(&inner_);
  const auto key = RecordKey::of_inode(id, at, path);
  const auto saved = key ? or_mark_broken(CopyOnWrite(*past_, {id}).mark_created(*key)) : fail(key.error());
  return saved ? call() : with_errno(saved.error());
}

int KeepingDisk::removexattrat(int at, const char* path, const char* name) {
  return change_state(at, path, is_part_of_state(name), [&] { return inner_.removexattrat(at, path, name); });
}

int KeepingDisk::set_flags(int fd, int flags) {
  return change_state(fd, "", /*is_visible=*/false, [&] { return inner_.set_flags(fd, flags); });
}

// Like save_first_span(), but marks the snapshots as broken and reports completion if the store is damaged.
Result<uint64_t> KeepingDisk::save_next_span(const past::ChangedRange& range) {
  if (is_kept_id(range.id)) return fail(wire::kStaleHandle);
  if (range.id.is_none()) return UINT64_MAX;
  const auto next = past::save_first_span(*past_, range);
  // If the file is fenced, the change itself would fail too, so the snapshots are not given up.
  if (next || past::is_fenced(range.fd)) return next;
  return or_mark_broken(fail(next.error())).map([] { return UINT64_MAX; });
}

uint64_t KeepingDisk::prepared_until(const Deallocation& deallocation) {
  const MutexLock lock(mutex_);
  const auto found = deallocations_.find(deallocation);
  return found != deallocations_.end() ? found->second : std::get<uint64_t>(deallocation);
}

Result<bool> KeepingDisk::prepare_deallocation(int fd, uint64_t begin, uint64_t end) {
  const DiskScope below(&inner_);
  const auto id = past::find_id(fd);
  if (!id || is_kept_id(*id)) return fail(id ? Error(wire::kStaleHandle) : id.error());
  const Deallocation deallocation{past_->layers.current()->newest(), *id, begin};
  const past::ChangedRange rest{fd, *id, prepared_until(deallocation), end, true};
  const auto fits = rest.begin == begin ? past::check_space_for_deallocation(*past_, rest) : Result<void>();
  const auto next = fits.and_then([&] { return save_next_span(rest); });
  if (next == fail(ENOSPC) && end == UINT64_MAX)
    return past::plan_partial_truncation(*past_, rest).map([](uint64_t) { return true; });
  if (!next || *next >= end) return next.map([](uint64_t) { return true; });
  const MutexLock lock(mutex_);
  if (deallocations_.size() == kDeallocationsMax) deallocations_.clear();
  deallocations_[deallocation] = *next;
  return false;
}

Result<void> KeepingDisk::save_data(int fd, uint64_t begin, uint64_t size, bool deallocates) {
  if (!is_keeping()) return {};
  const DiskScope below(&inner_);
  const auto id = past::find_id(fd);
  if (!id) return fail(id.error());
  past::ChangedRange range{fd, *id, begin, begin + std::min(size, UINT64_MAX - begin), deallocates};
  if (deallocates) range.begin = prepared_until({past_->layers.current()->newest(), *id, begin});
  for (;;) {
    const auto next = save_next_span(range);
    if (!next || *next >= range.end) return without_value(next);
    range.begin = *next;
  }
}

// An append is no exception. Its offset is the end of the file, which after a truncation lies within the old size.
ssize_t KeepingDisk::pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) {
  if (const auto saved = save_data(fd, offset, data.size(), false); !saved) return with_errno(saved.error());
  const auto call = [&] { return inner_.pwrite(fd, data, offset, flags); };
  return flags & (RWF_SYNC | RWF_DSYNC) ? sync_after_records(call) : call();
}

ssize_t KeepingDisk::copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) {
  if (is_keeping()) {  // cp(1) asks for more bytes than the source has.
    struct stat source {};
    if (::fstat(from, &source) != 0) return -1;
    size = std::min<size_t>(size, std::max<off_t>(source.st_size - *from_offset, 0));
  }
  const auto saved = save_data(to, *to_offset, size, false);
  return saved ? inner_.copy_file_range(from, from_offset, to, to_offset, size) : with_errno(saved.error());
}

ssize_t KeepingDisk::clone_range(const CloneRange& range) {
  const auto saved = save_data(range.to, range.to_offset, range.size, false);
  return saved ? inner_.clone_range(range) : with_errno(saved.error());
}

// On a full disk, the part that the file has gained since the snapshot is cut off first. That frees space for the copy
// of the rest.
int KeepingDisk::set_size(int fd, off_t size, const std::function<int(off_t)>& call) {
  auto saved = save_data(fd, size, UINT64_MAX, true);
  if (saved == fail(ENOSPC)) {
    const DiskScope below(&inner_);
    saved = past::find_id(fd)
                .and_then([&](const Id& id) {
                  return past::plan_partial_truncation(*past_, {fd, id, static_cast<uint64_t>(size), UINT64_MAX, true});
                })
                .and_then([&](uint64_t first) { return result_of(call(static_cast<off_t>(first))); });
    const KeepingScope unchecked({});  // The disks report the freed space only after a delay.
    if (saved) saved = save_data(fd, size, UINT64_MAX, true);
  }
  return saved ? call(size) : with_errno(saved.error());
}

int KeepingDisk::ftruncate(int fd, off_t size) {
  return set_size(fd, size, [&](off_t to) { return inner_.ftruncate(fd, to); });
}

int KeepingDisk::truncate(int fd, off_t size) {
  return set_size(fd, size, [&](off_t to) { return inner_.truncate(fd, to); });
}

int KeepingDisk::fallocate(int fd, int mode, off_t offset, off_t size) {
  const auto saved = save_data(fd, offset, mode & ~FALLOC_FL_KEEP_SIZE ? size : 0, true);
  return saved ? inner_.fallocate(fd, mode, offset, size) : with_errno(saved.error());
}

// The sync is counted even without a snapshot, because the first one may be taken while it runs.
ssize_t KeepingDisk::sync_after_records(const std::function<ssize_t()>& call) {
  if (!past_) return call();
  const past::RecordWriter::RunningSync running(past_->records);
  const auto synced = is_keeping() ? past_->records.before_fsync() : Result<void>();
  return synced ? call() : with_errno(synced.error());
}

int KeepingDisk::fsync(int fd) {
  return static_cast<int>(sync_after_records([&] { return inner_.fsync(fd); }));
}

int KeepingDisk::fdatasync(int fd) {
  return static_cast<int>(sync_after_records([&] { return inner_.fdatasync(fd); }));
}

// The secondaries of a replica set perform a call that waits as an fdatasync.
int KeepingDisk::sync_file_range(int fd, off_t offset, off_t size, unsigned flags) {
  const auto call = [&] { return inner_.sync_file_range(fd, offset, size, flags); };
  return is_replicated() && (flags & SYNC_FILE_RANGE_WAIT_AFTER) ? static_cast<int>(sync_after_records(call)) : call();
}

}  // namespace voldfs::store
