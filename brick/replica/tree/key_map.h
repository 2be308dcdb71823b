#pragma once

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <functional>
#include <memory>

#include "brick/base/mutex.h"
#include "brick/replica/tree/key_table.h"
#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

// A file handle from name_to_handle_at(2). It includes the inode's generation, so it never opens a later inode that
// reuses the number.
struct KernelHandle {
  uint8_t size = 0;  // A size of 0 means that there is no handle.
  uint8_t type = 0;
  std::array<uint8_t, 28> bytes{};

  bool operator==(const KernelHandle&) const = default;
};

// Translates between the inodes of one replica and their keys, which identify an inode on all replicas of a set.
//
// The two directions are stored separately. An extended attribute of the inode contains its key, and is authoritative.
// The index, a KeyTable, maps the key to a kernel file handle, and only serves to find the inode. If a power loss has
// erased a record of the index, the record is restored from the attribute when the inode is next accessed by name.
//
// The attribute also has a checksum of the key, the inode's handle and a random salt that belongs to the index. It is
// therefore invalid on a copy of the file, as made by `cp -a`, and after create() has started a new index.
//
// The Tree owns the KeyMap, and tree.h has more details on the methods of the same names. Any thread may call any
// method.
class KeyMap {
 public:
  // Replaces the index and the other per-key tables with an empty index that has a new salt. `folder` is
  // `.voldfs/replica`.
  static Result<void> create(int folder);
  // `root` is the brick's directory, and must outlive the KeyMap.
  static Result<std::unique_ptr<KeyMap>> open(int root, int folder);

  // Opens the inode with `flags`. Fails with ESTALE if there is no such inode. `type` is the expected S_IFMT bits, or
  // 0.
  Result<unique_fd> open_inode(const InodeKey& key, int flags, mode_t type);
  // Returns true if the index has a record for the key that leads to no inode.
  Result<bool> is_lost(const InodeKey& key);
  Result<bool> is_indexed(const InodeKey& key);
  // Returns the inode's key, and restores its index record if that is missing. Fails with ENODATA if there is no key.
  Result<InodeKey> key_at(int at, const char* name);
  // Returns the inode's key. If the inode has none, it gets the result of `make_key`. That function runs under the lock
  // of the inode's slot, so two threads cannot assign different keys to one inode.
  Result<InodeKey> ensure_key(int fd, const std::function<Result<InodeKey>()>& make_key);
  // Assigns `key` to the inode. If another inode had the key, that inode loses it.
  Result<void> enroll(int fd, const InodeKey& key);
  // Erases the key's record in the index.
  Result<void> forget(const InodeKey& key);
  KeyTable& index() { return index_; }

 private:
  // One entry of the cache, for an inode whose attribute and index record agree. The mutex also protects the attribute
  // of every inode whose handle hashes to this slot. It is taken before the locks of the index, and a thread holds at
  // most one slot's mutex.
  struct Slot {
    Mutex<LockLevel::kAboveLeaf> mutex;
    KernelHandle handle GUARDED_BY(mutex);
    InodeKey key GUARDED_BY(mutex);
  };

  KeyMap(int root, int mount_id, unique_fd tables, uint64_t salt)
      : root_(root), mount_id_(mount_id), salt_(salt), index_(std::move(tables)) {}

  // Fails with EXDEV if the inode is mounted inside the brick.
  Result<KernelHandle> handle_at(int at, const char* name) const;
  Slot& slot_of(const KernelHandle& handle);
  void evict(const KernelHandle& handle);
  uint32_t checksum(const KernelHandle& handle, const InodeKey& key) const;
  // Fails with ENODATA if the attribute is missing or has a wrong checksum.
  Result<InodeKey> read_attribute(int fd, const KernelHandle& handle) const;
  Result<bool> is_linked_with_key(const KernelHandle& handle, const InodeKey& key) const;
  // Returns the inode's key from the cache or the attribute, and restores its index record if necessary. Fails with
  // ENODATA if the inode has no key, or if the index shows that another existing inode has taken the key.
  Result<InodeKey> load(Slot& slot, int fd, const KernelHandle& handle) REQUIRES(slot.mutex);
  Result<void> assign(Slot& slot, int fd, const KernelHandle& handle, const InodeKey& key) REQUIRES(slot.mutex);

  const int root_, mount_id_;
  const uint64_t salt_;
  KeyTable index_;
  std::array<Slot, kKeyCacheSlots> slots_;
};

}  // namespace voldfs::replica
