#pragma once

#include <memory>

#include "brick/replica/tree/damage_sink.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/name_suspects.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/tree/update_sink.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::replica {

class DeferredRanges;
struct KeyedInode;
struct Recorder;

// The disk of a primary. It makes each change with the calling thread's credentials, and hands the outcome to a sink
// as updates. Every descriptor must be of an inode of the tree, and have neither O_SYNC nor O_DIRECT. Any thread.
class RecordingDisk final : public store::Disk {
 public:
  // All outlive this object. A change that needs a new key fails unless the tree has begun a term.
  RecordingDisk(Tree& tree, UpdateSink& sink, DamageSink& damage = DamageSink::none(),
                DeferredRanges* deferred = nullptr,
                std::unique_ptr<NameSuspects> name_suspects = std::make_unique<NameSuspects>());
  ~RecordingDisk() override;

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

  bool keeps_removed() const override { return false; }
  bool is_replicated() const override { return true; }
  Result<InodeKey> key_at(int at, const char* path) override;
  Result<unique_fd> open_by_key(const InodeKey& key, mode_t type, int flags) override;

  // Gives all copies of the directory the mtime `wanted`, or this copy's if a client has changed that from `seen`.
  Result<void> restore_mtime(const InodeKey& dir, const Timestamp& seen, const Timestamp& wanted);
  // Gives the inode the present time as its ctime, on the secondaries alone. Nothing of this replica's copy is sent.
  void update_ctime_at_secondaries(const InodeKey& inode);
  // The same on all replicas, for a regular file.
  Result<void> update_ctime(const InodeKey& file);

 private:
  // Before a copy. Returns the file's key if all replicas have these bytes in memory now, and otherwise none.
  Result<InodeKey> compare_source(int fd, uint64_t offset, size_t size);
  ssize_t copy_piece(const KeyedInode& from, off_t from_offset, int to, off_t to_offset, std::span<std::byte> buffer);

  Disk& kernel_ = plain();
  const std::unique_ptr<Recorder> recorder_;
};

}  // namespace voldfs::replica
