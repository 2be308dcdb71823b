#include "brick/replica/view/view_file.h"

#include <fcntl.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstring>

#include "brick/replica/view/limits.h"
#include "brick/replica/view/view_codec.h"
#include "brick/store/disk/write_room.h"

namespace voldfs::replica::views {
namespace {

constexpr const char* kFileName = "view";
constexpr const char* kNewFileName = "view.new";
constexpr std::array<char, 8> kMagic{'v', 'o', 'l', 'd', 'v', 'i', 'e', 'w'};
constexpr uint32_t kFormat = 1;

struct Block {
  std::array<char, 8> magic;
  uint64_t checksum;  // of the block with 0 here
  uint32_t format;
  uint32_t record_bytes;
  uint64_t sequence;
  Id voter;
  std::array<std::byte, kBlockBytes - 48> record;
};
static_assert(sizeof(Block) == kBlockBytes);

off_t offset_of_block(uint64_t sequence) { return static_cast<off_t>(sequence % 2 * kBlockBytes); }

Result<void> write_block(int file, const ViewFile::Contents& contents) {
  const std::vector<std::byte> record = encode_record(contents.record);
  Block block{kMagic, 0, kFormat, static_cast<uint32_t>(record.size()), contents.sequence, contents.voter, {}};
  if (record.size() > block.record.size()) return fail(EMSGSIZE);
  std::ranges::copy(record, block.record.begin());
  block.checksum = XXH3_64bits(&block, sizeof block);
  const ssize_t written = ::pwrite(file, &block, sizeof block, offset_of_block(contents.sequence));
  if (written < 0) return fail_errno();
  if (written != sizeof block) return fail(ENOSPC);
  if (::fdatasync(file) != 0) return fail_errno();
  return {};
}

Result<ViewFile::Contents> read_newest_block(int file) {
  std::array<Block, 2> blocks{};
  const ssize_t size = ::pread(file, blocks.data(), sizeof blocks, 0);
  if (size < 0) return fail_errno();
  if (size != sizeof blocks) return fail(EBADMSG);

  const Block* newest = nullptr;
  for (Block& block : blocks) {
    const uint64_t checksum = std::exchange(block.checksum, 0);
    if (block.magic != kMagic || checksum != XXH3_64bits(&block, sizeof block)) continue;
    if (block.format != kFormat) return fail(EPROTONOSUPPORT);
    if (newest == nullptr || block.sequence > newest->sequence) newest = &block;
  }
  if (newest == nullptr || newest->record_bytes > newest->record.size()) return fail(EBADMSG);
  Result<VoteRecord> record = decode_record(std::span(newest->record).first(newest->record_bytes));
  if (!record) return fail(record.error());
  return ViewFile::Contents{newest->sequence, newest->voter, std::move(*record)};
}

}  // namespace

Result<void> ViewFile::create(int folder, const Id& voter, const VoteRecord& record) {
  const unique_fd file(::openat(folder, kNewFileName, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!file) return fail_errno();
  store::disable_copy_on_write(file.get());
  for (const uint64_t sequence : {0U, 1U}) {
    if (auto written = write_block(file.get(), {sequence, voter, record}); !written) return written;
  }
  if (::renameat(folder, kNewFileName, folder, kFileName) != 0) return fail_errno();
  const unique_fd directory(::openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));  // `folder` may be O_PATH
  if (!directory || ::fsync(directory.get()) != 0) return fail_errno();
  return {};
}

Result<ViewFile::Contents> ViewFile::read(int folder) {
  const unique_fd file(::openat(folder, kFileName, O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!file) return fail_errno();
  return read_newest_block(file.get());
}

Result<ViewFile> ViewFile::open(int folder) {
  unique_fd file(::openat(folder, kFileName, O_RDWR | O_NOFOLLOW | O_CLOEXEC));
  if (!file) return fail_errno();
  Result<Contents> contents = read_newest_block(file.get());
  if (!contents) return fail(contents.error());
  // A sync alone would miss a page that a failed sync has marked clean. A full btrfs allows no more than that.
  if (auto written = write_block(file.get(), *contents);
      !written && (written.error().code != ENOSPC || ::fdatasync(file.get()) != 0))
    return fail(written.error());
  return ViewFile(std::move(file), std::move(*contents));
}

Result<void> ViewFile::write(const VoteRecord& record) {
  Contents next{contents_.sequence + 1, contents_.voter, record};
  if (auto written = write_block(file_.get(), next); !written) return written;
  contents_ = std::move(next);
  return {};
}

}  // namespace voldfs::replica::views
