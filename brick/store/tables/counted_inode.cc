#include "brick/store/tables/counted_inode.h"

#include <fcntl.h>

#include <array>

#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/space/holes.h"

namespace voldfs::store {
namespace {

constexpr uint64_t kHoleMib = uint64_t{1} << 20;

// Zero if the attribute is absent or damaged. A recount replaces a damaged one.
template <typename Number>
Result<Number> read_quota_number(int fd, const char* name) {
  Number number = 0;
  const auto size = get_xattr(fd, name, std::as_writable_bytes(std::span(&number, 1)));
  if (!size && size.error().code != ENODATA && size.error().code != ERANGE) return fail(size.error());
  return size == sizeof number ? number : 0;
}

// Empty for zero, which is not stored.
std::span<const std::byte> quota_number_bytes(const auto& number) {
  return std::as_bytes(std::span(&number, number == 0 ? 0 : 1));
}

Result<void> write_quota_attribute(int fd, const char* name, std::span<const std::byte> value) {
  return value.empty() ? remove_xattr(fd, name) : set_xattr(fd, name, value);
}

// An immutable or append-only file takes no attributes (chattr(1)).
Result<void> write_protected_quota_attribute(int fd, const char* name, std::span<const std::byte> value) {
  const unique_fd file(::open(MagicLink(fd).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (!file) return fail_errno();
  const auto flags = unprotect(file.get());
  if (!flags) return fail(flags.error());
  const auto written = write_quota_attribute(file.get(), name, value);
  const auto restored = protect(file.get(), *flags);
  return written ? restored : written;
}

uint64_t bytes_on_disk(const struct stat& file) { return static_cast<uint64_t>(file.st_blocks) * S_BLKSIZE; }

uint64_t whole_quota_blocks(uint64_t size) {
  return (size + wire::kQuotaBlock - 1) / wire::kQuotaBlock * wire::kQuotaBlock;
}

uint64_t mib_of_holes(uint64_t size, uint64_t allocated) { return (size - std::min(size, allocated)) / kHoleMib; }

bool may_have_noted_holes(HoleRule rule, const struct stat& file) {
  return rule != HoleRule::kCount && S_ISREG(file.st_mode) && static_cast<uint64_t>(file.st_size) >= kHoleMib;
}

wire::QuotaUsage usage_without_holes(uint64_t size, uint64_t holes_mib) {
  return wire::QuotaUsage::of_file(size - std::min(holes_mib, size / kHoleMib) * kHoleMib);
}

// The bytes of the range that lie in holes within the file. st_blocks includes metadata, and so can hide a small hole.
// That matters only at the file's end, where truncations could make ever new ones.
uint64_t holes_filled_by(HoleRule rule, int fd, const struct stat& file, uint64_t offset, uint64_t end) {
  const auto size = static_cast<uint64_t>(file.st_size);
  const bool is_dense = bytes_on_disk(file) >= size && end + kHoleMib < size;
  if (rule != HoleRule::kMeasure || offset >= size || is_dense) return 0;
  offset -= offset % wire::kQuotaBlock;
  return whole_quota_blocks(unallocated_bytes(fd, offset, std::min(whole_quota_blocks(end), size) - offset));
}

}  // namespace

Result<uint32_t> read_quota_label(int fd) { return read_quota_number<uint32_t>(fd, kXattrQuota); }

Result<std::vector<NameTally::Share>> read_name_shares(int fd) {
  std::array<NameTally::Share, NameTally::kOthersMax + 1> shares{};
  const auto size = get_xattr(fd, kXattrQuotaNames, std::as_writable_bytes(std::span(shares)));
  if (!size && size.error().code != ENODATA && size.error().code != ERANGE) return fail(size.error());
  return std::vector(shares.begin(), shares.begin() + size.value_or(0) / sizeof(NameTally::Share));
}

Result<QuotaCharge> read_file_charge(const QuotaLedger& ledger, int fd) {
  struct stat file {};
  if (::fstat(fd, &file) != 0) return fail_errno();
  if (S_ISDIR(file.st_mode)) return fail(EISDIR);
  const auto label = read_quota_label(fd);
  const auto holes = may_have_noted_holes(ledger.hole_rule(), file) ? read_quota_number<uint64_t>(fd, kXattrHoles) : 0;
  if (!label || !holes) return fail(label ? holes.error() : label.error());
  return QuotaCharge{ledger.tree().meaning_of(*label), usage_without_holes(file.st_size, *holes)};
}

CountedInode::CountedInode(QuotaLedger* ledger, int at, const char* name) : ledger_(ledger), name_(name) {
  if (ledger == nullptr || !ledger->is_on()) return;
  const auto begun = begin(at);
  if (begun) return;
  lock_ = {};
  if (begun.error().code != ENOENT) ledger->recount().note_failure(begun.error(), name);
}

Result<void> CountedInode::begin(int at) {
  if (*name_ != '\0') opened_.reset(::openat(at, name_, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  fd_ = *name_ != '\0' ? opened_.get() : at;
  if (fd_ < 0 || ::fstat(fd_, &status_) != 0) return fail_errno();
  lock_ = std::unique_lock(ledger_->locks().inode_lock(status_.st_ino));
  hole_rule_ = ledger_->hole_rule();
  const auto label = read_quota_label(fd_);
  if (!label) return fail(label.error());
  has_id_ = *label != kWholeVolume;
  label_ = before_.label = ledger_->tree().meaning_of(*label);
  return measure(false).map([this](const wire::QuotaUsage& usage) { before_.usage = usage; });
}

CountedInode::~CountedInode() {
  if (!*this) return;
  const int error = errno;
  if (const auto usage = measure(true)) ledger_->record(status_.st_ino, before_, {label_, *usage}, *room_);
  else ledger_->recount().note_failure(usage.error(), name_);
  errno = error;
}

Result<bool> CountedInode::has_id() {
  if (has_id_ && !disk().keeps_removed()) return true;
  const auto id = get_id(fd_);
  if (!id && id.error().code != ENODATA) return fail(id.error());
  return has_id_ = id && !is_kept_id(*id);
}

// A directory has copies on many bricks, but its name has one authority. So a copy counts for the subdirectories
// whose names it holds, and not for itself.
Result<wire::QuotaUsage> CountedInode::measure(bool renews_holes) {
  if (::fstat(fd_, &status_) != 0) return fail_errno();
  const auto is_object = status_.st_nlink == 0 ? false : has_id();
  if (!is_object) return fail(is_object.error());
  if (!*is_object) return wire::QuotaUsage();
  if (!S_ISDIR(status_.st_mode)) return measure_file(renews_holes);
  return read_xattr(fd_, kXattrDir)
      .and_then([](const Bytes& value) { return decode_directory(value, {}); })
      .map([](const wire::DirRecord& record) { return wire::QuotaUsage::of_directories(record.subdirectories); });
}

// A write that leaves no gap in a file without holes makes none. Such writes are frequent, and skip the extent map.
uint64_t CountedInode::bytes_within_size() const {
  const uint64_t all = bytes_on_disk(status_), size = status_.st_size;
  const bool is_dense = holes_mib_.value_or(0) == 0 && leaves_no_gap_;
  return is_dense || all == 0 || !S_ISREG(status_.st_mode) ? all : allocated_within_size(fd_, size, all);
}

// st_blocks changes outside of requests, and differs between replicas. So only what is noted on the file counts.
Result<wire::QuotaUsage> CountedInode::measure_file(bool renews_holes) {
  const auto size = static_cast<uint64_t>(status_.st_size);
  if (!holes_mib_ && may_have_noted_holes(hole_rule_, status_)) {
    const auto noted = read_quota_number<uint64_t>(fd_, kXattrHoles);
    if (!noted) return fail(noted.error());
    holes_mib_ = *noted;
  }
  if (!renews_holes) return usage_without_holes(size, holes_mib_.value_or(0));
  const uint64_t now =
      hole_rule_ == HoleRule::kMeasure && size >= kHoleMib ? mib_of_holes(size, bytes_within_size()) : 0;
  if (holes_mib_ && now != *holes_mib_) {
    if (const auto set = set_attribute(kXattrHoles, quota_number_bytes(now))) holes_mib_ = now;
    else ledger_->recount().note_failure(set.error(), name_);
  }
  return usage_without_holes(size, holes_mib_.value_or(0));
}

// The file goes to one of them when its name is removed here, which nothing can refuse.
Result<void> CountedInode::check_quotas_of_other_names() {
  if (status_.st_nlink <= 1) return {};
  const auto shares = read_name_shares(fd_);
  if (!shares) return fail(shares.error());
  for (const NameTally::Share& share : *shares) {
    QuotaReservation nothing;
    if (auto room = ledger_->enforcer().reserve({share.quota, {}}, nothing); !room) return room;
  }
  return {};
}

Result<void> CountedInode::admit_size(uint64_t size) {
  return !*this || hole_rule_ == HoleRule::kMeasure ? Result<void>() : admit_range(0, size);
}

Result<void> CountedInode::admit_range(uint64_t offset, uint64_t size) {
  if (!*this) return {};
  if (size > INT64_MAX || offset > INT64_MAX - size) return fail(EFBIG);
  const uint64_t end = offset + size, old_size = status_.st_size, new_size = std::max(old_size, end);
  leaves_no_gap_ = offset <= old_size;
  const uint64_t filled = holes_filled_by(hole_rule_, fd_, status_, offset, end);
  const uint64_t new_from = std::max(whole_quota_blocks(old_size), offset - offset % wire::kQuotaBlock);
  const uint64_t added = filled + std::max(whole_quota_blocks(end), new_from) - new_from;
  if (added == 0 || new_size <= wire::kQuotaBlock) return {};
  if (auto room = check_quotas_of_other_names(); !room) return room;
  const uint64_t holes = hole_rule_ == HoleRule::kMeasure ? mib_of_holes(new_size, bytes_within_size() + added) : 0;
  const uint64_t has = std::max<uint64_t>(before_.usage.blocks, 1), wants = usage_without_holes(new_size, holes).blocks;
  // A truncation needs no room, although it adds up to a MiB. So blocks that count already are asked for too.
  return ledger_->enforcer().reserve({label_, {.blocks = std::max(wants, has) - has}}, growth_);
}

Result<void> CountedInode::set_label(uint32_t label) {
  if (!*this || label == label_) return {};
  const auto written = set_attribute(kXattrQuota, quota_number_bytes(label));
  if (written && has_id_) label_ = label;
  return written;
}

Result<void> CountedInode::set_attribute(const char* name, std::span<const std::byte> value) {
  if (const auto is_object = has_id(); is_object != true) return is_object.map([](bool) {});
  const auto written = write_quota_attribute(fd_, name, value);
  const bool is_protected = !written && written.error().code == EPERM && S_ISREG(status_.st_mode);
  return is_protected ? write_protected_quota_attribute(fd_, name, value) : written;
}

Result<void> CountedWrite::admit(QuotaLedger& ledger, int fd, std::optional<uint64_t> offset, uint64_t size) {
  if (!ledger.is_on() || size == 0) return {};
  if (size > INT64_MAX || offset > INT64_MAX - size) return fail(EFBIG);
  struct stat file {};
  const auto ends_within = [&] {
    return offset && ::fstat(fd, &file) == 0 && *offset + size <= wire::QuotaUsage::of_file(file.st_size).bytes();
  };
  if (ends_within()) {
    overwrite_ = std::shared_lock(ledger.locks().inode_lock(file.st_ino));
    if (ends_within() && holes_filled_by(ledger.hole_rule(), fd, file, *offset, *offset + size) == 0) return {};
    overwrite_.unlock();
  }
  CountedInode& inode = growth_.emplace(&ledger, fd);
  return inode.admit_range(offset.value_or(inode.status().st_size), size);
}

}  // namespace voldfs::store
