#include "brick/store/past/keeping_disk.h"

#include <fcntl.h>
#include <sys/uio.h>

#include "brick/base/system_call.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/past/recovery.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

using past::Keeper;
using past::KeepingScope;
using past::RecordKey;
using past::result_of;

Result<void> without_value(const auto& result) { return result ? Result<void>() : fail(result.error()); }

bool is_part_of_state(std::string_view xattr) {
  return !is_internal_xattr(xattr) || xattr == kXattrDir || xattr == kXattrName;
}

// Even a chown to the present owner takes privileges away.
bool is_idle_chown(int at, const char* path, uid_t uid, gid_t gid) {
  struct stat now {};
  if (*path != '\0' || ::fstat(at, &now) != 0) return false;
  if ((uid != static_cast<uid_t>(-1) && uid != now.st_uid) || (gid != static_cast<gid_t>(-1) && gid != now.st_gid))
    return false;
  return S_ISDIR(now.st_mode) || (!(now.st_mode & (S_ISUID | S_ISGID)) && !may_have_capability(at));
}

// Runs a change that takes the last name from the file at `lost`. If that frees more space than its records take, a
// disk that is below the floor for records does not refuse it.
Result<void> even_below_floor(const Keeper& keeper, const past::Entry& lost, const auto& change) {
  const Result<void> done = change();
  struct stat file {};
  if (done != fail(ENOSPC) || lost.inode().is_none() ||
      ::fstatat(lost.dir, lost.name, &file, AT_SYMLINK_NOFOLLOW) != 0 ||
      !keeper.need(lost.key()).value_or(past::Need()).is_outgrown_by(file))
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

// Succeeds if the change may go on: it is kept, or the snapshots are known to be broken. Only damage breaks
// them. Any other failure, such as a full disk, is the change's own, which can be repeated.
Result<void> KeepingDisk::or_give_up(const Result<void>& kept) {
  if (kept || !kept.error().is_errno() || !past::is_lasting(kept.error(), past_->dot)) return kept;
  return inner_.vouch(past_->dot, past::kFolder, nullptr).and_then([&] {
    return past_->layers.mark_broken(past_->layers.now()->newest(), kept.error());
  });
}

int KeepingDisk::create(int dir, const char* path, const Call& call) {
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto entry = past::Entry::at(dir, path);
  if (!entry) return with_errno(entry.error());
  Keeper keeper(*past_, {entry->parent});
  const auto kept = or_give_up(keeper.keep_name(*entry));
  return kept ? call() : with_errno(kept.error());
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
  const auto entry = id ? past::Entry::at(to_dir, to) : fail(id.error());
  if (!entry) return with_errno(entry.error());
  if (is_kept_id(*id)) return with_errno(Error(ENOENT));  // as for any file that has lost its last link
  Keeper keeper(*past_, {entry->parent, *id});
  const auto state = keeper.keep_state(RecordKey::file(*id), from_dir, from);
  auto kept = or_give_up(state.and_then([&](auto) { return keeper.keep_name(*entry); }));
  if (kept && !id->is_none()) kept = past_->records.before_name_change();
  return kept ? inner_.linkat(from_dir, from, to_dir, to, flags) : with_errno(kept.error());
}

// Makes the call that takes the entry from its inode. `is_unlink`: it does nothing else.
Result<void> KeepingDisk::remove(Keeper& keeper, const past::Entry& entry, const Call& call, bool is_unlink) {
  const Id id = entry.inode();
  const auto run = [&] { return past_->records.before_name_change().and_then([&] { return result_of(call()); }); };
  if (id.is_none()) return run();
  struct stat inode {};
  if (::fstatat(entry.dir, entry.name, &inode, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  const bool lives_on = !entry.is_directory() && inode.st_nlink > 1;
  const bool is_nameless = entry.is_nameless(past_->dot);
  if (lives_on && is_nameless) return run();
  auto need = lives_on || entry.is_directory() ? keeper.keep_state(entry.key(), entry.dir, entry.name)
                                               : keeper.need(entry.key());
  if (is_nameless && need && need->is_old())
    need = keeper.need_of_nameless(id).or_else([&](Error) { return keeper.need(entry.key()); });
  if (!need || lives_on) return or_give_up(need ? keeper.keep_track(entry) : fail(need.error())).and_then(run);
  if (!need->is_old() || entry.is_directory()) return run().map([&] { keeper.forget_if_new(entry.key()); });

  const std::string transit = Keeper::transit_path(id, KeepingScope::is_move());
  auto held = KeepingScope::check_room().and_then([&] { return past_->records.before_name_change(); });
  if (const RootScope root; held) {
    held = result_of(is_unlink ? inner_.renameat(entry.dir, entry.name, past_->dot, transit.c_str())
                               : inner_.linkat(entry.dir, entry.name, past_->dot, transit.c_str(), 0));
  }
  if (!held) return held.error().code == EPERM ? held : or_give_up(held).and_then(run);
  const auto done = is_unlink ? Result<void>() : result_of(call());
  const auto buried = keeper.bury(id, KeepingScope::is_move(), *need, is_nameless);
  // The snapshots read the file in transit until finish_removals() succeeds.
  if (buried || !past::is_lasting(buried.error(), past_->dot)) return done;
  return or_give_up(buried).and_then([&] {
    remove_leftover(past_->dot, transit.c_str());  // or else the next start does
    return done;
  });
}

int KeepingDisk::unlinkat(int dir, const char* path, int flags) {
  const auto call = [&] { return inner_.unlinkat(dir, path, flags); };
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto entry = past::Entry::at(dir, path);
  if (!entry) return with_errno(entry.error());
  const bool is_own = entry->parent.is_none() && entry->inode().is_none();
  if (is_own || ((flags & AT_REMOVEDIR) && !entry->is_directory())) return call();
  Keeper keeper(*past_, {entry->parent, entry->inode()});
  const auto done = even_below_floor(keeper, *entry, [&] {
    return or_give_up(keeper.keep_name(*entry)).and_then([&] { return remove(keeper, *entry, call, true); });
  });
  keeper.forget_if_absent(*entry);
  return as_status(done);
}

int KeepingDisk::renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  const auto call = [&] { return inner_.renameat2(from_dir, from, to_dir, to, flags); };
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto source = past::Entry::at(from_dir, from);
  const auto target = source ? past::Entry::at(to_dir, to) : source;
  if (!target) return with_errno(target.error());
  Keeper keeper(*past_, {source->parent, source->inode(), target->parent, target->inode()});
  const bool replaces = flags == 0 && source->inode() != target->inode();
  const past::Entry replaced = replaces ? *target : past::Entry();
  // A file that is removed while it is open goes to one of the brick's own folders.
  const auto done = even_below_floor(keeper, target->parent.is_none() ? *source : replaced, [&] {
    auto kept = keeper.keep_name(*source);
    if (kept) kept = keeper.keep_name(*target);
    if (kept) kept = keeper.keep_track(*source);
    if (kept && (flags & RENAME_EXCHANGE)) kept = keeper.keep_track(*target);
    return or_give_up(kept).and_then([&] { return remove(keeper, replaced, call, false); });
  });
  keeper.forget_if_absent(done ? *source : *target);
  return as_status(done);
}

// `is_visible`: a snapshot would show the change. A file that has been removed and kept meanwhile stays as it is: the
// change might as well have come just before the removal.
int KeepingDisk::change_state(int at, const char* path, bool is_visible, const Call& call) {
  if (!is_keeping()) return call();
  const DiskScope below(&inner_);
  const auto id = past::find_id(at, path);
  if (!id) return with_errno(id.error());
  if (is_kept_id(*id)) return 0;
  if (id->is_none() || !is_visible) return call();
  const auto key = RecordKey::of_inode(*id, at, path);
  if (!key) return with_errno(key.error());
  const auto kept = or_give_up(without_value(Keeper(*past_, {*id}).keep_state(*key, at, path)));
  if (!kept) return kept.error().code == wire::kStaleHandle ? 0 : with_errno(kept.error());
  return call();
}

int KeepingDisk::fchownat(int at, const char* path, uid_t uid, gid_t gid) {
  const bool is_visible = !is_keeping() || !is_idle_chown(at, path, uid, gid);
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
  const auto kept = key ? or_give_up(Keeper(*past_, {id}).note_new(*key)) : fail(key.error());
  return kept ? call() : with_errno(kept.error());
}

int KeepingDisk::removexattrat(int at, const char* path, const char* name) {
  return change_state(at, path, is_part_of_state(name), [&] { return inner_.removexattrat(at, path, name); });
}

int KeepingDisk::set_flags(int fd, int flags) {
  return change_state(fd, "", /*is_visible=*/false, [&] { return inner_.set_flags(fd, flags); });
}

// As keep_first_span().
Result<uint64_t> KeepingDisk::keep_some(const past::Loss& loss) {
  if (is_kept_id(loss.id)) return fail(wire::kStaleHandle);
  if (loss.id.is_none()) return UINT64_MAX;
  const auto next = past::keep_first_span(*past_, loss);
  if (next || past::is_withheld(loss.fd)) return next;  // then the change itself would fail
  return or_give_up(fail(next.error())).map([] { return UINT64_MAX; });
}

uint64_t KeepingDisk::prepared_until(const Erasure& erasure) {
  const MutexLock lock(mutex_);
  const auto found = erasures_.find(erasure);
  return found != erasures_.end() ? found->second : std::get<uint64_t>(erasure);
}

Result<bool> KeepingDisk::prepare_erasure(int fd, uint64_t begin, uint64_t end) {
  const DiskScope below(&inner_);
  const auto id = past::find_id(fd);
  if (!id || is_kept_id(*id)) return fail(id ? Error(wire::kStaleHandle) : id.error());
  const Erasure erasure{past_->layers.now()->newest(), *id, begin};
  const past::Loss rest{fd, *id, prepared_until(erasure), end, true};
  const auto fits = rest.begin == begin ? past::check_room_for_erasure(*past_, rest) : Result<void>();
  const auto next = fits.and_then([&] { return keep_some(rest); });
  if (next == fail(ENOSPC) && end == UINT64_MAX)
    return past::plan_first_cut(*past_, rest).map([](uint64_t) { return true; });
  if (!next || *next >= end) return next.map([](uint64_t) { return true; });
  const MutexLock lock(mutex_);
  if (erasures_.size() == kErasuresMax) erasures_.clear();
  erasures_[erasure] = *next;
  return false;
}

Result<void> KeepingDisk::keep_data(int fd, uint64_t begin, uint64_t size, bool erases) {
  if (!is_keeping()) return {};
  const DiskScope below(&inner_);
  const auto id = past::find_id(fd);
  if (!id) return fail(id.error());
  past::Loss loss{fd, *id, begin, begin + std::min(size, UINT64_MAX - begin), erases};
  if (erases) loss.begin = prepared_until({past_->layers.now()->newest(), *id, begin});
  for (;;) {
    const auto next = keep_some(loss);
    if (!next || *next >= loss.end) return without_value(next);
    loss.begin = *next;
  }
}

// An append comes with the offset of the file's end, which lies within the old size after a truncation.
ssize_t KeepingDisk::pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) {
  auto kept = keep_data(fd, offset, data.size(), false);
  if (kept && (flags & (RWF_SYNC | RWF_DSYNC))) kept = before_fsync();
  return kept ? inner_.pwrite(fd, data, offset, flags) : with_errno(kept.error());
}

ssize_t KeepingDisk::copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) {
  if (is_keeping()) {  // cp(1) asks for more than there is
    struct stat source {};
    if (::fstat(from, &source) != 0) return -1;
    size = std::min<size_t>(size, std::max<off_t>(source.st_size - *from_offset, 0));
  }
  const auto kept = keep_data(to, *to_offset, size, false);
  return kept ? inner_.copy_file_range(from, from_offset, to, to_offset, size) : with_errno(kept.error());
}

// On a full disk, what the file has grown by since the snapshot goes first, and makes room for the copy of the rest.
int KeepingDisk::set_size(int fd, off_t size, const std::function<int(off_t)>& call) {
  auto kept = keep_data(fd, size, UINT64_MAX, true);
  if (kept == fail(ENOSPC)) {
    const DiskScope below(&inner_);
    kept = past::find_id(fd)
               .and_then([&](const Id& id) {
                 return past::plan_first_cut(*past_, {fd, id, static_cast<uint64_t>(size), UINT64_MAX, true});
               })
               .and_then([&](uint64_t first) { return result_of(call(static_cast<off_t>(first))); });
    const KeepingScope unchecked({});  // the disks report the freed room only later
    if (kept) kept = keep_data(fd, size, UINT64_MAX, true);
  }
  return kept ? call(size) : with_errno(kept.error());
}

int KeepingDisk::ftruncate(int fd, off_t size) {
  return set_size(fd, size, [&](off_t to) { return inner_.ftruncate(fd, to); });
}

int KeepingDisk::truncate(int fd, off_t size) {
  return set_size(fd, size, [&](off_t to) { return inner_.truncate(fd, to); });
}

int KeepingDisk::fallocate(int fd, int mode, off_t offset, off_t size) {
  const auto kept = keep_data(fd, offset, mode & ~FALLOC_FL_KEEP_SIZE ? size : 0, true);
  return kept ? inner_.fallocate(fd, mode, offset, size) : with_errno(kept.error());
}

Result<void> KeepingDisk::before_fsync() { return is_keeping() ? past_->records.before_fsync() : Result<void>(); }

int KeepingDisk::fsync(int fd) {
  const auto synced = before_fsync();
  return synced ? inner_.fsync(fd) : with_errno(synced.error());
}

int KeepingDisk::fdatasync(int fd) {
  const auto synced = before_fsync();
  return synced ? inner_.fdatasync(fd) : with_errno(synced.error());
}

}  // namespace voldfs::store
