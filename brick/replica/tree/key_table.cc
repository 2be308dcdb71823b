#include "brick/replica/tree/key_table.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <charconv>
#include <span>
#include <string>

#include "brick/base/disk/listing.h"
#include "brick/base/system_call.h"
#include "brick/replica/tree/limits.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/space/write_room.h"
#include "brick/store/disk/state/boot.h"

namespace voldfs::replica {
namespace {

constexpr off_t kTableBlockBytes = 4096;
constexpr size_t kRecordsInBlock = kTableBlockBytes / sizeof(KeyTable::Record);

bool is_absent_record(const KeyTable::Record& record) { return record == KeyTable::Record{}; }

off_t record_offset(uint64_t serial) { return static_cast<off_t>(serial * sizeof(KeyTable::Record)); }

// Changing credentials costs more than the write itself. So this switches to root only on a full disk, in order to use
// the blocks that are reserved for root.
Result<void> write_table_record(int table, uint64_t serial, const KeyTable::Record& record) {
  const auto write = [&] {
    return store::Disk::plain().write_all(table, std::as_bytes(std::span(&record, 1)), record_offset(serial));
  };
  if (auto written = write(); written || !store::is_full(written.error())) return written;
  const store::RootScope root;
  return write();
}

// Preallocates a few blocks whenever the record at `offset` extends the file into a new one.
void preallocate_ahead(int table, off_t offset) {
  constexpr off_t kBlocksAhead = 4;
  const off_t block_offset = offset - offset % kTableBlockBytes;
  // A failure costs only this precaution. If the record itself does not fit, its write reports that.
  if (::lseek(table, 0, SEEK_END) <= block_offset)
    static_cast<void>(::fallocate(table, FALLOC_FL_KEEP_SIZE, block_offset, kBlocksAhead * kTableBlockBytes));
}

Result<unique_fd> open_table_file(int folder, const std::string& name, bool create) {
  constexpr int kFlags = O_RDWR | O_NOFOLLOW | O_NOATIME | O_CLOEXEC;
  if (create) {
    const store::RootScope root;
    auto made = open_result(::openat(folder, name.c_str(), kFlags | O_CREAT, 0600));
    // Overwriting in place lets the replica remove files on a full disk.
    if (made) store::disable_copy_on_write(made->get());
    return made;
  }
  auto table = open_result(::openat(folder, name.c_str(), kFlags));
  if (table || table.error().code != EROFS) return table;
  return open_result(::openat(folder, name.c_str(), kFlags & ~O_RDWR));
}

// Appends the table's keys from `next` on, until `keys` has `count` elements.
Result<void> collect_keys(int table, InodeKey next, size_t count, std::vector<InodeKey>& keys) {
  std::array<KeyTable::Record, kRecordsInBlock> block{};
  while (keys.size() < count) {
    const off_t offset = ::lseek(table, record_offset(next.serial), SEEK_DATA);
    if (offset < 0) return errno == ENXIO ? Result<void>() : fail_errno();
    const ssize_t size = ::pread(table, block.data(), sizeof block, offset);
    if (size < 0) return fail_errno();
    next.serial = static_cast<uint64_t>(offset) / sizeof(KeyTable::Record);
    for (size_t i = 0; i < static_cast<size_t>(size) / sizeof(KeyTable::Record) && keys.size() < count; ++i)
      if (!is_absent_record(block[i])) keys.push_back({next.term, next.serial + i});
    if (size != sizeof block) break;
    next.serial += block.size();
  }
  return {};
}

}  // namespace

KeyTable::KeyTable(unique_fd folder, std::string suffix)
    : folder_(std::move(folder)), suffix_(std::move(suffix)), is_on_btrfs_(store::is_on_btrfs(folder_.get())) {}

uint64_t KeyTable::first_serial() const { return is_on_btrfs_ ? kRecordsInBlock : 1; }

Result<KeyTable::Table> KeyTable::table_of(const InodeKey& key, bool create) {
  if (key.serial > kKeySerialMax) return create ? fail(EOVERFLOW) : Result<Table>();
  const MutexLock lock(tables_mutex_);
  const auto known = std::ranges::find_if(tables_, [&](const auto& table) { return table.first == key.term; });
  if (known != tables_.end()) {
    std::rotate(tables_.begin(), known, known + 1);
    return tables_.front().second;
  }
  auto fd = open_table_file(folder_.get(), name_of(key.term), create);
  if (!fd) return fd.error().code == ENOENT && !create ? Result<Table>() : fail(fd.error());
  if (tables_.size() == kOpenIndexTablesMax) tables_.pop_back();
  return tables_.emplace(tables_.begin(), key.term, std::make_shared<unique_fd>(std::move(*fd)))->second;
}

Result<KeyTable::Record> KeyTable::get(const InodeKey& key) {
  const auto table = table_of(key, false);
  if (!table) return fail(table.error());
  Record record{};
  if (*table && ::pread((*table)->get(), &record, sizeof record, record_offset(key.serial)) < 0) return fail_errno();
  return record;
}

Result<void> KeyTable::put(const InodeKey& key, const Record& record) {
  const auto table = table_of(key, true);
  if (!table) return fail(table.error());
  const MutexLock lock(write_mutex_);
  if (is_on_btrfs_) preallocate_ahead((*table)->get(), record_offset(key.serial));
  return write_table_record((*table)->get(), key.serial, record);
}

Result<KeyTable::Record> KeyTable::erase(const InodeKey& key) {
  const auto table = table_of(key, false);
  if (!table) return fail(table.error());
  if (!*table) return Record();
  const int fd = (*table)->get();
  const off_t block_offset = record_offset(key.serial - key.serial % kRecordsInBlock);
  std::array<Record, kRecordsInBlock> block{};
  const MutexLock lock(write_mutex_);
  const ssize_t size = ::pread(fd, block.data(), sizeof block, block_offset);
  if (size < 0) return fail_errno();
  const Record old = std::exchange(block[key.serial % kRecordsInBlock], {});
  if (is_absent_record(old)) return old;
  // A short block is the last one, which the next key needs again.
  const bool is_unused = size == sizeof block && std::ranges::all_of(block, is_absent_record);
  if (is_unused && ::fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, block_offset, sizeof block) == 0)
    return old;
  return write_table_record(fd, key.serial, {}).map([&] { return old; });
}

bool KeyTable::has_removed_table() {
  const MutexLock lock(tables_mutex_);
  return std::ranges::any_of(tables_, [](const auto& table) {
    struct stat stat {};
    return ::fstat(table.second->get(), &stat) == 0 && stat.st_nlink == 0;
  });
}

Result<std::vector<KeyTable::TableSize>> KeyTable::list_tables() const {
  const auto names = names_in(folder_.get());
  if (!names) return fail(names.error());
  std::vector<TableSize> tables;
  for (const std::string& name : *names) {
    uint64_t term = 0;
    std::from_chars(name.data(), name.data() + name.size(), term);
    if (name != name_of(term)) continue;
    struct stat stat {};
    if (::fstatat(folder_.get(), name.c_str(), &stat, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
    tables.push_back(
        {{term, std::max<uint64_t>(1, stat.st_size / sizeof(Record))}, stat.st_blocks * S_BLKSIZE / sizeof(Record)});
  }
  std::ranges::sort(tables, {}, &TableSize::limit);
  return tables;
}

Result<std::vector<InodeKey>> KeyTable::keys_from(const InodeKey& first, size_t count) {
  const auto sizes = list_tables();
  if (!sizes) return fail(sizes.error());
  std::vector<InodeKey> keys;
  for (const TableSize& size : *sizes) {
    const InodeKey next = std::max(first, InodeKey{size.limit.term, 1});
    if (next >= size.limit || keys.size() == count) continue;
    const auto table = table_of(next, false);
    if (!table || !*table) return table ? fail(ENOENT) : fail(table.error());
    if (const auto read = collect_keys((*table)->get(), next, count, keys); !read) return fail(read.error());
  }
  return keys;
}

Result<bool> KeyTable::each_key(const InodeKey& first, const InodeKey& limit, const KeyVisitor& visit) {
  constexpr size_t kKeysAtOnce = 256;
  for (InodeKey next = first; next < limit;) {
    const auto keys = keys_from(next, kKeysAtOnce);
    if (!keys || keys->empty()) return keys.map([](const auto&) { return true; });
    for (const InodeKey& key : *keys)
      if (const auto goes_on = key < limit ? visit(key) : true; goes_on != true) return goes_on;
    next = {keys->back().term, keys->back().serial + 1};
  }
  return true;
}

Result<unique_fd> open_tables_folder(int folder) {
  return open_result(::openat(folder, kTablesFolder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

}  // namespace voldfs::replica
