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

// A file handle of name_to_handle_at(2). It includes the inode's generation, so it never fits a later inode.
struct KernelHandle {
  uint8_t size = 0;  // 0: none
  uint8_t type = 0;
  std::array<uint8_t, 28> bytes{};

  bool operator==(const KernelHandle&) const = default;
};

// Translates between inodes and keys for a Tree, whose methods say more. An inode's extended attribute decides what its
// key is, and the index only helps to find the inode. The attribute has a checksum of the inode's handle and the
// index's salt, so it is void on a copy and under a new index. Any thread.
class KeyMap {
 public:
  // `folder` is `.voldfs/replica`. Replaces the index with an empty one.
  static Result<void> create(int folder);
  static Result<std::unique_ptr<KeyMap>> open(int root, int folder);

  Result<unique_fd> open_inode(const InodeKey& key, int flags, mode_t type);
  Result<bool> is_lost(const InodeKey& key);
  Result<bool> is_indexed(const InodeKey& key);
  Result<InodeKey> key_at(int at, const char* name);
  Result<InodeKey> ensure_key(int fd, const std::function<Result<InodeKey>()>& make_key);
  Result<void> enroll(int fd, const InodeKey& key);
  Result<void> forget(const InodeKey& key);
  KeyTable& index() { return index_; }

 private:
  // Caches one inode whose attribute and record agree. The mutex also covers the attribute of each inode that hashes to
  // the slot. It is taken before the index's locks, and a thread holds one at most.
  struct Slot {
    Mutex<LockLevel::kAboveLeaf> mutex;
    KernelHandle handle GUARDED_BY(mutex);
    InodeKey key GUARDED_BY(mutex);
  };

  KeyMap(int root, int mount_id, unique_fd tables, uint64_t salt)
      : root_(root), mount_id_(mount_id), salt_(salt), index_(std::move(tables)) {}

  // EXDEV: it is mounted below the brick.
  Result<KernelHandle> handle_at(int at, const char* name) const;
  Slot& slot_of(const KernelHandle& handle);
  void evict(const KernelHandle& handle);
  uint32_t checksum(const KernelHandle& handle, const InodeKey& key) const;
  Result<InodeKey> read_attribute(int fd, const KernelHandle& handle) const;
  Result<bool> is_linked_with_key(const KernelHandle& handle, const InodeKey& key) const;
  Result<InodeKey> load(Slot& slot, int fd, const KernelHandle& handle) REQUIRES(slot.mutex);
  Result<void> assign(Slot& slot, int fd, const KernelHandle& handle, const InodeKey& key) REQUIRES(slot.mutex);

  const int root_, mount_id_;
  const uint64_t salt_;
  KeyTable index_;
  std::array<Slot, kKeyCacheSlots> slots_;
};

}  // namespace voldfs::replica
