#include "brick/replica/tree/inode_index.h"

#include <fcntl.h>

#include <algorithm>
#include <span>
#include <string>

#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/system_call.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/disk/disk.h"
#include "brick/store/disk/small_file.h"

namespace voldfs::replica {
namespace {

constexpr size_t kRecordsInBlock = 4096 / sizeof(IndexRecord);

off_t record_offset(uint64_t serial) { return static_cast<off_t>(serial * sizeof(IndexRecord)); }

// A change of credentials costs more than the write. So it is made only to reach the blocks that are kept for root.
Result<void> write_index_record(int table, uint64_t serial, const IndexRecord& record) {
  const auto write = [&] {
    return store::Disk::plain().write_all(table, std::as_bytes(std::span(&record, 1)), record_offset(serial));
  };
  if (auto written = write(); written || !store::is_full(written.error())) return written;
  const store::RootScope root;
  return write();
}

Result<unique_fd> open_index_table(int folder, uint64_t term, bool create) {
  constexpr int kFlags = O_RDWR | O_NOFOLLOW | O_NOATIME | O_CLOEXEC;
  const std::string name = std::to_string(term);
  if (create) {
    const store::RootScope root;
    return open_result(::openat(folder, name.c_str(), kFlags | O_CREAT, 0600));
  }
  auto table = open_result(::openat(folder, name.c_str(), kFlags));
  if (table || table.error().code != EROFS) return table;
  return open_result(::openat(folder, name.c_str(), kFlags & ~O_RDWR));
}

}  // namespace

Result<InodeIndex::Table> InodeIndex::table_of(const InodeKey& key, bool create) {
  if (key.serial > kKeySerialMax) return create ? fail(EOVERFLOW) : Result<Table>();
  const std::lock_guard lock(tables_mutex_);
  const auto known = std::ranges::find_if(tables_, [&](const auto& table) { return table.first == key.term; });
  if (known != tables_.end()) {
    std::rotate(tables_.begin(), known, known + 1);
    return tables_.front().second;
  }
  auto fd = open_index_table(folder_.get(), key.term, create);
  if (!fd) return fd.error().code == ENOENT && !create ? Result<Table>() : fail(fd.error());
  if (tables_.size() == kOpenIndexTablesMax) tables_.pop_back();
  return tables_.emplace(tables_.begin(), key.term, std::make_shared<unique_fd>(std::move(*fd)))->second;
}

Result<IndexRecord> InodeIndex::get(const InodeKey& key) {
  const auto table = table_of(key, false);
  if (!table) return fail(table.error());
  IndexRecord record;
  if (*table && ::pread((*table)->get(), &record, sizeof record, record_offset(key.serial)) < 0) return fail_errno();
  return record;
}

Result<void> InodeIndex::put(const InodeKey& key, const IndexRecord& record) {
  const auto table = table_of(key, true);
  if (!table) return fail(table.error());
  const std::lock_guard lock(write_mutex_);
  return write_index_record((*table)->get(), key.serial, record);
}

Result<IndexRecord> InodeIndex::erase(const InodeKey& key) {
  const auto table = table_of(key, false);
  if (!table) return fail(table.error());
  if (!*table) return IndexRecord();
  const int fd = (*table)->get();
  const off_t block_offset = record_offset(key.serial - key.serial % kRecordsInBlock);
  std::array<IndexRecord, kRecordsInBlock> block{};
  const std::lock_guard lock(write_mutex_);
  const ssize_t size = ::pread(fd, block.data(), sizeof block, block_offset);
  if (size < 0) return fail_errno();
  const IndexRecord old = std::exchange(block[key.serial % kRecordsInBlock], {});
  if (old.handle.size == 0) return old;
  // A short block is the last one, which the next key needs again.
  const bool is_unused =
      size == sizeof block && std::ranges::all_of(block, [](const IndexRecord& each) { return each.handle.size == 0; });
  if (is_unused && ::fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, block_offset, sizeof block) == 0)
    return old;
  return write_index_record(fd, key.serial, {}).map([&] { return old; });
}

}  // namespace voldfs::replica
