#include "brick/store/tables/counted_inode.h"

#include <fcntl.h>

#include "brick/store/disk/attr.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/disk/disk.h"
#include "brick/store/disk/magic_link.h"
#include "brick/store/disk/record.h"
#include "brick/store/disk/xattr.h"

namespace voldfs::store {
namespace {

Result<void> write_quota_label(int fd, uint32_t label) {
  return label == kWholeVolume ? remove_xattr(fd, kXattrQuota)
                               : set_xattr(fd, kXattrQuota, std::as_bytes(std::span(&label, 1)));
}

// An immutable or append-only file takes no attributes (chattr(1)).
Result<void> write_protected_quota_label(int fd, uint32_t label) {
  const unique_fd file(::open(MagicLink(fd).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (!file) return fail_errno();
  const auto flags = unprotect(file.get());
  if (!flags) return fail(flags.error());
  const auto written = write_quota_label(file.get(), label);
  const auto restored = protect(file.get(), *flags);
  return written ? restored : written;
}

}  // namespace

Result<uint32_t> read_quota_label(int fd) {
  uint32_t label = 0;
  const auto size = get_xattr(fd, kXattrQuota, std::as_writable_bytes(std::span(&label, 1)));
  if (!size && size.error().code != ENODATA && size.error().code != ERANGE) return fail(size.error());
  return size == sizeof label ? label : kWholeVolume;  // a recount replaces a damaged one
}

CountedInode::CountedInode(QuotaLedger* ledger, int at, const char* name) : ledger_(ledger), name_(name) {
  if (ledger == nullptr || !ledger->is_on()) return;
  const auto begun = begin(at);
  if (begun) return;
  lock_ = {};
  if (begun.error().code != ENOENT) ledger->note_failure(begun.error(), name);
}

Result<void> CountedInode::begin(int at) {
  if (*name_ != '\0') opened_.reset(::openat(at, name_, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  fd_ = *name_ != '\0' ? opened_.get() : at;
  if (fd_ < 0 || ::fstat(fd_, &status_) != 0) return fail_errno();
  lock_ = std::unique_lock(ledger_->inode_lock(status_.st_ino));
  const auto label = read_quota_label(fd_);
  if (!label) return fail(label.error());
  has_id_ = *label != kWholeVolume;
  label_ = before_.label = ledger_->meaning_of(*label);
  return measure().map([this](const wire::QuotaUsage& usage) { before_.usage = usage; });
}

CountedInode::~CountedInode() {
  if (!*this) return;
  const int error = errno;
  if (const auto usage = measure()) ledger_->record(status_.st_ino, before_, {label_, *usage}, *room_);
  else ledger_->note_failure(usage.error(), name_);
  errno = error;
}

Result<bool> CountedInode::has_id() {
  if (has_id_) return true;
  const auto id = get_id(fd_);
  if (!id && id.error().code != ENODATA) return fail(id.error());
  return has_id_ = id.has_value();
}

// A directory has copies on many bricks, but its name has one authority. So a copy counts for the subdirectories
// whose names it holds, and not for itself.
Result<wire::QuotaUsage> CountedInode::measure() {
  if (::fstat(fd_, &status_) != 0) return fail_errno();
  const auto is_object = status_.st_nlink == 0 ? false : has_id();
  if (!is_object) return fail(is_object.error());
  if (!*is_object) return wire::QuotaUsage();
  if (!S_ISDIR(status_.st_mode)) return wire::QuotaUsage::of_file(status_.st_size);
  return read_xattr(fd_, kXattrDir)
      .and_then([](const Bytes& value) { return decode_directory(value, {}); })
      .map([](const wire::DirRecord& record) { return wire::QuotaUsage::of_directories(record.subdirectories); });
}

Result<void> CountedInode::admit_size(uint64_t size) {
  if (!*this) return {};
  const uint64_t has = wire::QuotaUsage::of_file(status_.st_size).blocks,
                 wants = wire::QuotaUsage::of_file(size).blocks;
  return wants <= has ? Result<void>() : ledger_->reserve({label_, {.blocks = wants - has}}, growth_);
}

Result<void> CountedInode::set_label(uint32_t label) {
  if (!*this || label == label_) return {};
  if (const auto is_object = has_id(); is_object != true) return is_object.map([](bool) {});
  auto written = write_quota_label(fd_, label);
  if (!written && written.error().code == EPERM && S_ISREG(status_.st_mode))
    written = write_protected_quota_label(fd_, label);
  if (written) label_ = label;
  return written;
}

Result<void> CountedWrite::admit(QuotaLedger& ledger, int fd, std::optional<uint64_t> offset, uint64_t size) {
  if (!ledger.is_on() || size == 0) return {};
  if (size > INT64_MAX || offset > INT64_MAX - size) return fail(EFBIG);
  struct stat file {};
  const auto adds_no_block = [&] {
    return offset && ::fstat(fd, &file) == 0 && *offset + size <= wire::QuotaUsage::of_file(file.st_size).bytes();
  };
  if (adds_no_block()) {
    overwrite_ = std::shared_lock(ledger.inode_lock(file.st_ino));
    if (adds_no_block()) return {};
    overwrite_.unlock();
  }
  CountedInode& inode = growth_.emplace(&ledger, fd);
  return inode.admit_size(offset.value_or(inode.status().st_size) + size);
}

int unlink_counted(QuotaLedger* ledger, int dir, const char* name) {
  std::optional<RequestEpochs::Pass> pass;  // the end of a session removes files outside of any request
  if (ledger != nullptr) pass.emplace(ledger->requests());
  const CountedInode removed(ledger, dir, name);
  return disk().unlinkat(dir, name, 0);
}

int rename_counted(QuotaLedger& ledger, int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  const CountedInode replaced(flags == 0 ? &ledger : nullptr, to_dir, to);
  return disk().renameat2(from_dir, from, to_dir, to, flags);
}

}  // namespace voldfs::store
