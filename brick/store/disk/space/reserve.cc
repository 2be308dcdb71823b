#include "brick/store/disk/space/reserve.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <spdlog/spdlog.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "brick/base/disk/exists_at.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::store {
namespace {

constexpr const char* kReserveFolder = "reserve";
constexpr const char* kReserveBlocks = "reserve/blocks";
// The file begins with a hole. cp(1) and tar(1) look for unwritten blocks only in a file that has one.
constexpr uint64_t kReserveHole = 1U << 20U;

constexpr uint64_t kReserveBytesMin = 8U << 20U, kReserveBytesMax = 64U << 20U;
constexpr uint64_t kReserveInodesMin = 1024, kReserveInodesMax = 16'384;
// Unlike blocks, inodes cannot be used up in an instant. They are set aside when fewer than this are free.
constexpr uint64_t kPlentyOfInodes = 250'000;
constexpr uint64_t kUpkeepShare = 8;

// What one operation may need. XFS asks for its worst case before it begins, and counts up to 63 inodes as free that it
// cannot allocate, because it makes them in chunks of 64.
constexpr uint64_t kLoanInodes = 8;
constexpr uint64_t kExt4HeadroomBlocks = 32, kXfsHeadroomBlocks = 128;
constexpr uint64_t kXfsHeadroomInodes = 64 + kLoanInodes;

// struct xfs_fs_eofblocks of xfs_fs.h, with a filter that no file passes.
struct XfsFreeEofBlocks {
  uint32_t version = 1;
  uint32_t flags = 1U << 4U;  // XFS_EOF_FLAGS_MINFILESIZE
  std::array<uint32_t, 4> unused_ids{};
  uint64_t min_file_size = INT64_MAX;
  std::array<uint64_t, 12> padding{};
};
static_assert(sizeof(XfsFreeEofBlocks) == 128);
constexpr unsigned long kXfsFreeEofBlocks = _IOR('X', 58, XfsFreeEofBlocks);

Reserve::Amount reserve_target(const struct statfs& disk) {
  const auto block_size = static_cast<uint64_t>(disk.f_bsize);
  const uint64_t size = disk.f_blocks * block_size;
  const uint64_t bytes = std::min(std::clamp(size / 50, kReserveBytesMin, kReserveBytesMax), size / 16);
  const uint64_t all = disk.f_files;
  const uint64_t inodes = std::min(std::clamp(all / 32, kReserveInodesMin, kReserveInodesMax), all / 4);
  return {bytes / block_size * block_size, disk.f_ffree < kPlentyOfInodes ? inodes : 0};
}

Result<struct statfs> disk_space(int fd) {
  struct statfs disk {};
  if (::fstatfs(fd, &disk) != 0) return fail_errno();
  return disk;
}

uint64_t less_or_zero(uint64_t value, uint64_t by) { return value > by ? value - by : 0; }

std::string placeholder(uint64_t number) { return std::string(kReserveFolder) + '/' + std::to_string(number); }

unique_fd open_blocks(int dot) {
  return unique_fd(::openat(dot, kReserveBlocks, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
}

// XFS frees inodes in the background. This request waits for that work (xfs_blockgc_free_space).
Result<void> await_freed_inodes(int fd) {
  const auto disk = disk_space(fd);
  if (!disk) return fail(disk.error());
  XfsFreeEofBlocks request;
  if (disk->f_type == XFS_SUPER_MAGIC && ::ioctl(fd, kXfsFreeEofBlocks, &request) != 0) return fail_errno();
  return {};
}

}  // namespace

Reserve::Reserve(int dot) : dot_(dot) {
  const auto disk = disk_space(dot);
  if (!disk || (disk->f_type != EXT4_SUPER_MAGIC && disk->f_type != XFS_SUPER_MAGIC)) return;
  const bool is_xfs = disk->f_type == XFS_SUPER_MAGIC;
  block_size_ = static_cast<uint64_t>(disk->f_bsize);
  headroom_blocks_ = is_xfs ? kXfsHeadroomBlocks : kExt4HeadroomBlocks;
  headroom_inodes_ = is_xfs ? kXfsHeadroomInodes : kLoanInodes;
}

bool Reserve::is_needed() const {
  if (!is_supported()) return false;
  const uint64_t sequence = loan_sequence_.load();
  const auto disk = disk_space(dot_);
  if (!disk) return false;  // the operation meets the error itself
  uint64_t blocks = headroom_blocks_;
  uint64_t inodes = headroom_inodes_;
  // The end of another thread's loan takes back what was lent, and what the reserve lacks. That loan alone is no reason
  // for the next one, or concurrent operations would keep each other in line long after the disk has room again.
  if (sequence % 2 != 0 || loan_sequence_.load() != sequence) {
    blocks += (headroom_blocks_ << kFailuresMax) + less_or_zero(target_bytes_, bytes_) / block_size_;
    inodes += (kLoanInodes << kFailuresMax) + kLoanInodes;
  }
  return disk->f_bavail < blocks || disk->f_ffree < inodes;
}

void Reserve::refill() {
  if (!is_supported()) return;
  const auto gate = exclude_loans();
  const RootScope root;
  report(load().and_then([this] { return grow_to_target(); }));
}

// The reserve may be missing, or may have been restored from a backup without its blocks.
Result<void> Reserve::load() {
  struct stat file {};
  if (::fstatat(dot_, kReserveBlocks, &file, AT_SYMLINK_NOFOLLOW) != 0) {
    if (errno != ENOENT) return fail_errno();
    bytes_ = 0;
    is_loaded_ = false;
    if (::mkdirat(dot_, kReserveFolder, 0700) != 0 && errno != EEXIST) return fail_errno();
    if (!open_blocks(dot_)) return fail_errno();
  }
  bytes_ = less_or_zero(static_cast<uint64_t>(file.st_size), kReserveHole);
  if (static_cast<uint64_t>(file.st_blocks) * S_BLKSIZE < bytes_) {
    if (auto emptied = shrink_blocks(0); !emptied) return emptied;
  }
  if (is_loaded_) return {};
  uint64_t found = 0;
  for (Result<bool> exists; (exists = exists_at(dot_, placeholder(found).c_str())) != false; ++found)
    if (!exists) return fail(exists.error());
  inodes_ = found;
  is_loaded_ = true;
  return {};
}

// Leaves enough room that operations need no loan.
Result<void> Reserve::grow_to_target() {
  auto disk = disk_space(dot_);
  if (!disk) return fail(disk.error());
  const Amount wanted = reserve_target(*disk);
  target_bytes_ = wanted.bytes;
  target_inodes_ = wanted.inodes;
  if (bytes_ == wanted.bytes && inodes_ >= wanted.inodes) {
    is_used_up_ = false;
    return {};
  }
  const uint64_t spare_bytes = less_or_zero(disk->f_bavail, 2 * headroom_blocks_) * block_size_;
  if (auto done = shrink_blocks(wanted.bytes); !done) return done;
  if (auto done = grow_blocks(std::min(wanted.bytes, bytes_ + spare_bytes)); !done) return done;
  disk = disk_space(dot_);  // XFS makes inodes of free blocks
  if (!disk) return fail(disk.error());
  return grow_inodes(std::min(wanted.inodes, inodes_ + less_or_zero(disk->f_ffree, 2 * headroom_inodes_)));
}

// After a failure both blocks and inodes are lent: free space may be too fragmented for XFS to make inodes of it.
Result<void> Reserve::lend(Purpose purpose, unsigned failures) {
  const auto remaining = [&](uint64_t held, uint64_t wanted, uint64_t loan) {
    const uint64_t floor = purpose == Purpose::kNewName ? wanted / kUpkeepShare : 0;
    if (held <= floor && !std::exchange(is_used_up_, true))
      spdlog::warn("reserve_used_up reason=\"the disk is full: new names that hash to this brick may be refused\"");
    return std::min(held, std::max(floor, less_or_zero(held, loan << failures)));
  };
  auto disk = disk_space(dot_);
  if (disk && (failures > 0 || disk->f_bavail < headroom_blocks_)) {
    const uint64_t bytes = remaining(bytes_, target_bytes_, headroom_blocks_ * block_size_);
    if (auto done = shrink_blocks(bytes / block_size_ * block_size_); !done) return done;
    disk = disk_space(dot_);
  }
  if (!disk) return fail(disk.error());
  const bool lacks_inodes = disk->f_ffree < headroom_inodes_ || (failures > 0 && inodes_ > 0);
  return lacks_inodes ? shrink_inodes(remaining(inodes_, target_inodes_, kLoanInodes)) : Result<void>();
}

// Also takes what the operation has freed, such as the record of an aborted transaction, which an earlier loan has paid
// for. Otherwise failing creates would hand the reserve to users bit by bit.
Result<void> Reserve::take_back(const Amount& before) {
  const auto inodes =
      grow_inodes(std::max(before.inodes, std::min(target_inodes_.load(), before.inodes + kLoanInodes)));
  const auto disk = disk_space(dot_);
  if (!disk) return fail(disk.error());
  const uint64_t reachable = std::min<uint64_t>(target_bytes_, bytes_ + disk->f_bavail * block_size_);
  if (auto blocks = grow_blocks(std::max(before.bytes, reachable)); !blocks) return blocks;
  // ext4 reuses freed blocks only after their transaction has committed. Until then it allocates from the 2 % of the
  // disk (16 MiB at most) that it keeps for itself, and rename(2) fails if those run out.
  if (unsynced_bytes_ > target_bytes_ / 8) {
    unsynced_bytes_ = 0;
    const unique_fd file = open_blocks(dot_);
    if (!file || ::fsync(file.get()) != 0) return fail_errno();
  }
  return inodes;
}

// Takes as much as there is, in ever smaller steps.
Result<void> Reserve::grow_blocks(uint64_t bytes) {
  if (bytes_ >= bytes) return {};
  const unique_fd file = open_blocks(dot_);
  if (!file) return fail_errno();
  for (uint64_t step = bytes - bytes_; step > 0 && bytes_ < bytes;) {
    step = std::min(step, bytes - bytes_);
    if (::fallocate(file.get(), 0, static_cast<off_t>(kReserveHole + bytes_), static_cast<off_t>(step)) == 0) {
      bytes_ += step;
      continue;
    }
    struct stat grown {};  // ext4 keeps what a failed call has allocated
    if (!is_full(Error::from_errno()) || ::fstat(file.get(), &grown) != 0) return fail_errno();
    bytes_ = less_or_zero(static_cast<uint64_t>(grown.st_size), kReserveHole);
    step = step / 2 / block_size_ * block_size_;
  }
  return {};
}

Result<void> Reserve::shrink_blocks(uint64_t bytes) {
  if (bytes_ <= bytes) return {};
  const unique_fd file = open_blocks(dot_);
  if (!file || ::ftruncate(file.get(), static_cast<off_t>(kReserveHole + bytes)) != 0) return fail_errno();
  unsynced_bytes_ += bytes_ - bytes;
  bytes_ = bytes;
  return {};
}

Result<void> Reserve::grow_inodes(uint64_t inodes) {
  for (; inodes_ < inodes; ++inodes_) {
    if (::mknodat(dot_, placeholder(inodes_).c_str(), S_IFREG | 0600U, 0) != 0 && errno != EEXIST) return fail_errno();
  }
  return {};
}

Result<void> Reserve::shrink_inodes(uint64_t inodes) {
  if (inodes_ <= inodes) return {};
  for (; inodes_ > inodes; --inodes_) {
    if (::unlinkat(dot_, placeholder(inodes_ - 1).c_str(), 0) != 0 && errno != ENOENT) return fail_errno();
  }
  return await_freed_inodes(dot_);
}

// A full disk is expected. Any other error is logged once, and the brick goes on without the reserve.
void Reserve::report(const Result<void>& result) {
  if (result || is_full(result.error())) return;
  if (std::exchange(last_error_, result.error().code) != result.error().code)
    spdlog::warn("reserve_not_kept error={}", result.error().code);
}

Reserve::Loan::Loan(Reserve& reserve, Purpose purpose, unsigned failures)
    : reserve_(reserve), gate_(reserve.gate_), scope_(Credentials{.uses_reserve = true}), before_(reserve.held()) {
  ++reserve_.loan_sequence_;
  reserve_.report(reserve_.lend(purpose, failures));
}

Reserve::Loan::~Loan() {
  reserve_.report(reserve_.take_back(before_));
  ++reserve_.loan_sequence_;
}

}  // namespace voldfs::store
