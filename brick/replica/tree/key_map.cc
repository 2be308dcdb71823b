#include "brick/replica/tree/key_map.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <xxhash.h>

#include <bit>
#include <chrono>
#include <cstring>
#include <thread>

#include "brick/base/disk/listing.h"
#include "brick/base/id.h"
#include "brick/base/system_call.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

constexpr char kSaltFile[] = "salt";

// The key and its checksum. A larger value would not fit beside the file's id in a 256-byte inode on ext4.
using KeyAttribute = std::array<std::byte, sizeof(InodeKey) + sizeof(uint32_t)>;

struct IndexRecord {
  KernelHandle handle;
  uint16_t file_type = 0;  // the S_IFMT bits

  static IndexRecord decode(const KeyTable::Record& record) { return std::bit_cast<IndexRecord>(record); }
  static KeyTable::Record encode(const KernelHandle& handle, mode_t mode) {
    return std::bit_cast<KeyTable::Record>(IndexRecord{handle, static_cast<uint16_t>(mode & S_IFMT)});
  }
};

// Has the layout of struct file_handle, with space for its flexible array.
struct HandleArgument {
  unsigned size;
  int type;
  decltype(KernelHandle::bytes) bytes;

  file_handle* get() { return reinterpret_cast<file_handle*>(this); }
};
static_assert(offsetof(HandleArgument, bytes) == offsetof(file_handle, f_handle));

Result<KernelHandle> name_to_handle(int at, const char* name, int& mount_id) {
  HandleArgument found{sizeof found.bytes, 0, {}};
  if (::name_to_handle_at(at, name, found.get(), &mount_id, AT_EMPTY_PATH) != 0) return fail_errno();
  return KernelHandle{static_cast<uint8_t>(found.size), static_cast<uint8_t>(found.type), found.bytes};
}

Result<unique_fd> open_by_handle(int root, const KernelHandle& handle, int flags) {
  if (handle.size == 0 || handle.size > handle.bytes.size()) return fail(ESTALE);
  HandleArgument argument{handle.size, handle.type, handle.bytes};
  for (unsigned tries = 1;; ++tries) {
    auto fd = open_result(::open_by_handle_at(root, argument.get(), flags | O_NOFOLLOW | O_CLOEXEC));
    if (!fd && fd.error().code == ENOENT) return fail(ESTALE);
    // The kernel also returns ENOMEM while it reuses the inode number for a new file (fs/inode.c, iget_locked). Only a
    // retry distinguishes that from a real lack of memory, in which the inode must not be treated as removed.
    if (fd || fd.error().code != ENOMEM || tries == kHandleTriesMax) return fd;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

Result<void> write_key_attribute(int fd, const KeyAttribute& value) {
  const auto write = [&] { return call_result(store::Disk::plain().setxattrat(fd, "", store::kXattrKey, value, 0)); };
  auto written = write();
  if (written || (written.error().code != EPERM && !store::is_full(written.error()))) return written;
  const store::RootScope root;
  return while_unprotected(fd, write);
}

}  // namespace

Result<void> KeyMap::create(int folder) {
  if (::mkdirat(folder, kTablesFolder, S_IRWXU) != 0 && errno != EEXIST) return fail_errno();
  const auto tables = open_tables_folder(folder);
  if (!tables) return fail(tables.error());
  const auto names = names_in(tables->get());
  if (!names) return fail(names.error());
  for (const std::string& name : *names)
    if (::unlinkat(tables->get(), name.c_str(), 0) != 0) return fail_errno();
  return store::write_small_file(tables->get(), kSaltFile, Id::random().hex(), S_IRUSR | S_IWUSR);
}

Result<std::unique_ptr<KeyMap>> KeyMap::open(int root, int folder) {
  auto tables = open_tables_folder(folder);
  if (!tables) return fail(tables.error());
  const auto salt = store::read_small_file(tables->get(), kSaltFile);
  if (!salt) return fail(salt.error());
  int mount_id = 0;
  if (const auto handle = name_to_handle(root, "", mount_id); !handle) return fail(handle.error());
  return std::unique_ptr<KeyMap>(
      new KeyMap(root, mount_id, std::move(*tables), XXH3_64bits(salt->data(), salt->size())));
}

Result<KernelHandle> KeyMap::handle_at(int at, const char* name) const {
  int mount_id = 0;
  auto handle = name_to_handle(at, name, mount_id);
  if (!handle || mount_id == mount_id_) return handle;
  struct stat root {};
  struct statx inode {};
  if (::fstat(root_, &root) != 0 || ::statx(at, name, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW, STATX_INO, &inode) != 0)
    return fail_errno();
  const bool is_bound = (inode.stx_attributes & STATX_ATTR_MOUNT_ROOT) && inode.stx_ino != root.st_ino;
  return root.st_dev == makedev(inode.stx_dev_major, inode.stx_dev_minor) && !is_bound ? handle : fail(EXDEV);
}

KeyMap::Slot& KeyMap::slot_of(const KernelHandle& handle) {
  return slots_[XXH3_64bits(&handle, sizeof handle) % slots_.size()];
}

void KeyMap::evict(const KernelHandle& handle) {
  Slot& slot = slot_of(handle);
  const MutexLock lock(slot.mutex);
  if (slot.handle == handle) slot.handle = {};
}

uint32_t KeyMap::checksum(const KernelHandle& handle, const InodeKey& key) const {
  const uint64_t seed = XXH3_64bits_withSeed(&key, sizeof key, salt_);
  return static_cast<uint32_t>(XXH3_64bits_withSeed(&handle, sizeof handle, seed));
}

Result<InodeKey> KeyMap::read_attribute(int fd, const KernelHandle& handle) const {
  KeyAttribute value{};
  const auto size = store::get_xattr(fd, store::kXattrKey, value);
  if (!size) return size.error().code == ERANGE ? fail(ENODATA) : fail(size.error());
  InodeKey key;
  uint32_t stored = 0;
  std::memcpy(&key, value.data(), sizeof key);
  std::memcpy(&stored, value.data() + sizeof key, sizeof stored);
  if (*size != value.size() || stored != checksum(handle, key)) return fail(ENODATA);
  return key;
}

Result<bool> KeyMap::is_linked_with_key(const KernelHandle& handle, const InodeKey& key) const {
  const auto fd = open_by_handle(root_, handle, O_PATH);
  if (!fd) return fd.error().code == ESTALE ? Result<bool>(false) : fail(fd.error());
  const auto own = read_attribute(fd->get(), handle);
  if (!own) return own.error().code == ENODATA ? Result<bool>(false) : fail(own.error());
  return read_stat(fd->get()).map([&](const InodeStat& stat) { return stat.links != 0 && *own == key; });
}

Result<InodeKey> KeyMap::load(Slot& slot, int fd, const KernelHandle& handle) {
  if (slot.handle == handle) return slot.key;
  auto key = read_attribute(fd, handle);
  if (!key) return key;
  const auto record = index_.get(*key).map(IndexRecord::decode);
  if (!record) return fail(record.error());
  if (record->handle != handle) {
    const auto is_taken = is_linked_with_key(record->handle, *key);
    if (!is_taken || *is_taken) return is_taken ? fail(ENODATA) : fail(is_taken.error());
    const auto stat = read_stat(fd);
    if (!stat) return fail(stat.error());
    if (stat->links == 0) return key;
    // A full disk must not keep the file from being removed. The next call tries again.
    if (const auto put = index_.put(*key, IndexRecord::encode(handle, stat->mode)); !put) {
      spdlog::warn("inode_record_unrestored key={}:{} error={}", key->term, key->serial, put.error().code);
      return key;
    }
  }
  slot.handle = handle;
  slot.key = *key;
  return key;
}

Result<void> KeyMap::assign(Slot& slot, int fd, const KernelHandle& handle, const InodeKey& key) {
  const auto stat = read_stat(fd);
  if (!stat) return fail(stat.error());
  // The record comes first, because it means nothing without the attribute.
  if (auto put = index_.put(key, IndexRecord::encode(handle, stat->mode)); !put) return put;
  KeyAttribute value{};
  const uint32_t sum = checksum(handle, key);
  std::memcpy(value.data(), &key, sizeof key);
  std::memcpy(value.data() + sizeof key, &sum, sizeof sum);
  if (const auto written = write_key_attribute(fd, value); !written)
    return index_.erase(key).and_then([&](const KeyTable::Record&) { return written; });
  slot.handle = handle;
  slot.key = key;
  return {};
}

Result<unique_fd> KeyMap::open_inode(const InodeKey& key, int flags, mode_t type) {
  const auto record = index_.get(key).map(IndexRecord::decode);
  if (!record) return fail(record.error());
  if (type != 0 && record->file_type != type) return fail(ESTALE);
  const bool is_special = record->file_type != S_IFREG && record->file_type != S_IFDIR;
  auto fd = open_by_handle(root_, record->handle, is_special ? O_PATH | (flags & O_DIRECTORY) : flags);
  if (!fd) return fd;
  Slot& slot = slot_of(record->handle);
  const MutexLock lock(slot.mutex);
  const auto own = load(slot, fd->get(), record->handle);
  if (!own && own.error().code != ENODATA) return fail(own.error());
  if (!own || *own != key) return fail(ESTALE);
  return fd;
}

// A removal erases the record while it still has the inode open. Reading the record last therefore ensures that a
// concurrent removal is not mistaken for a loss.
Result<bool> KeyMap::is_lost(const InodeKey& key) {
  const auto fd = open_inode(key, O_PATH, 0);
  if (fd || fd.error().code != ESTALE) return fd.map([](const unique_fd&) { return false; });
  return is_indexed(key);
}

Result<bool> KeyMap::is_indexed(const InodeKey& key) {
  return index_.get(key).map([](const KeyTable::Record& record) { return record != KeyTable::Record{}; });
}

Result<InodeKey> KeyMap::key_at(int at, const char* name) {
  const auto handle = handle_at(at, name);
  if (!handle) return fail(handle.error());
  {
    Slot& slot = slot_of(*handle);
    const MutexLock lock(slot.mutex);
    if (*name == '\0') return load(slot, at, *handle);
    if (slot.handle == *handle) return slot.key;
  }
  // The name may lead to another inode by now.
  const unique_fd fd(::openat(at, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  return fd ? key_at(fd.get(), "") : fail_errno();
}

Result<InodeKey> KeyMap::ensure_key(int fd, const std::function<Result<InodeKey>()>& make_key) {
  const auto handle = handle_at(fd, "");
  if (!handle) return fail(handle.error());
  Slot& slot = slot_of(*handle);
  const MutexLock lock(slot.mutex);
  if (auto known = load(slot, fd, *handle); known || known.error().code != ENODATA) return known;
  auto key = make_key();
  if (!key) return key;
  return assign(slot, fd, *handle, *key).map([&] { return *key; });
}

Result<void> KeyMap::enroll(int fd, const InodeKey& key) {
  const auto handle = handle_at(fd, "");
  if (!handle) return fail(handle.error());
  const auto former = index_.get(key).map(IndexRecord::decode);
  if (!former) return fail(former.error());
  evict(former->handle);
  Slot& slot = slot_of(*handle);
  const MutexLock lock(slot.mutex);
  return assign(slot, fd, *handle, key);
}

Result<void> KeyMap::forget(const InodeKey& key) {
  return index_.erase(key).map([&](const KeyTable::Record& old) { evict(IndexRecord::decode(old).handle); });
}

}  // namespace voldfs::replica
