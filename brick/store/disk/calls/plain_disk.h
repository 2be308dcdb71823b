#pragma once

#include "brick/store/disk/calls/disk.h"

namespace voldfs::store {

// The disk that only calls the kernel. Programs use the one instance, Disk::plain(). Only tests derive from this class,
// to inject faults.
class PlainDisk : public Disk {
 public:
  int openat(int dir, const char* path, int flags, mode_t mode) override;
  int mkdirat(int dir, const char* path, mode_t mode) override;
  int mknodat(int dir, const char* path, mode_t mode, dev_t device) override;
  int symlinkat(const char* target, int dir, const char* path) override;
  int linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) override;
  int unlinkat(int dir, const char* path, int flags) override;
  int renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) override;
  int fchownat(int at, const char* path, uid_t uid, gid_t gid) override;
  int fchmod(int fd, mode_t mode) override;
  int utimensat(int at, const char* path, const timespec* times) override;
  int setxattrat(int at, const char* path, const char* name, std::span<const std::byte> value, int flags) override;
  int removexattrat(int at, const char* path, const char* name) override;
  int set_flags(int fd, int flags) override;
  ssize_t pread(int fd, std::span<std::byte> out, off_t offset) override;
  ssize_t pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) override;
  ssize_t copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) override;
  bool can_clone(int fd) override;
  ssize_t clone_range(const CloneRange& range) override;
  int ftruncate(int fd, off_t size) override;
  int truncate(int fd, off_t size) override;
  int fallocate(int fd, int mode, off_t offset, off_t size) override;
  void store_mapped(const InodeKey& file, uint64_t offset, std::span<const std::byte> bytes,
                    const std::function<void()>& change) override;
  int fsync(int fd) override;
  int fdatasync(int fd) override;
  int syncfs(int fd) override;
  int sync_file_range(int fd, off_t offset, off_t size, unsigned flags) override;
  timespec reported_ctime(int at, const char* path, const timespec& own) override;
  Result<void> vouch(int at, const char* path, const timespec* ctime) override;
  Result<void> check_copies(int fd, uint64_t begin, uint64_t end) override;
  Result<void> reconcile(int fd, uint64_t begin, uint64_t end) override;
  bool may_have_lost_name(int at, const char* path) override;
  bool keeps_removed() const override;
  bool is_replicated() const override;
  Result<InodeKey> key_at(int at, const char* path) override;
  Result<unique_fd> open_by_key(const InodeKey& key, mode_t type, int flags) override;
};

}  // namespace voldfs::store
