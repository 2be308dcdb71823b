#pragma once

#include <map>

#include "brick/store/past/keeper.h"
#include "brick/store/past/pieces.h"

namespace voldfs::store {

// Keeps what a change is about to destroy, if a snapshot needs it, and passes the change on to another disk
// (docs/design/snapshots.md). Without a snapshot it adds no system call. A change fails if there is no room to
// keep what it destroys (past::KeepingScope). Any thread.
class KeepingDisk : public Disk {
 public:
  explicit KeepingDisk(Disk& inner) : inner_(inner) {}
  // Loads the layers, and completes what a crash has cut. Call once, before any change of the brick's tree.
  Explained<void> attach(std::shared_ptr<BrickDirectory> directory);
  past::Past& past() { return *past_; }

  // Keeps a part of what a truncation or a punch of this range will destroy. True: all is kept, or the
  // truncation will make the room for the rest itself. ENOSPC comes before the first copy.
  Result<bool> prepare_erasure(int fd, uint64_t begin, uint64_t end);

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
  ssize_t pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) override;
  ssize_t copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) override;
  int ftruncate(int fd, off_t size) override;
  int truncate(int fd, off_t size) override;
  int fallocate(int fd, int mode, off_t offset, off_t size) override;
  int fsync(int fd) override;
  int fdatasync(int fd) override;
  bool keeps_removed() const override { return past_ && past_->directory->has_snapshots(); }

  ssize_t pread(int fd, std::span<std::byte> out, off_t offset) override { return inner_.pread(fd, out, offset); }
  void store_mapped(const InodeKey& file, uint64_t offset, std::span<const std::byte> bytes,
                    const std::function<void()>& change) override {
    inner_.store_mapped(file, offset, bytes, change);
  }
  int syncfs(int fd) override { return inner_.syncfs(fd); }
  int sync_file_range(int fd, off_t offset, off_t size, unsigned flags) override {
    return inner_.sync_file_range(fd, offset, size, flags);
  }
  timespec reported_ctime(int at, const char* path, const timespec& own) override {
    return inner_.reported_ctime(at, path, own);
  }
  Result<void> vouch(int at, const char* path, const timespec* ctime) override { return inner_.vouch(at, path, ctime); }
  Result<void> check_copies(int fd, uint64_t begin, uint64_t end) override {
    return inner_.check_copies(fd, begin, end);
  }
  Result<void> reconcile(int fd, uint64_t begin, uint64_t end) override { return inner_.reconcile(fd, begin, end); }
  bool may_have_lost_name(int at, const char* path) override { return inner_.may_have_lost_name(at, path); }
  bool is_replicated() const override { return inner_.is_replicated(); }
  Result<InodeKey> key_at(int at, const char* path) override { return inner_.key_at(at, path); }
  Result<unique_fd> open_by_key(const InodeKey& key, mode_t type, int flags) override {
    return inner_.open_by_key(key, type, flags);
  }

 private:
  using Call = std::function<int()>;
  using Erasure = std::tuple<uint32_t, Id, uint64_t>;  // the newest layer, the file, and the first byte
  static constexpr size_t kErasuresMax = 1024;

  bool is_keeping() const { return past_ && past_->layers.is_keeping(); }
  Result<void> or_give_up(const Result<void>& kept);
  int create(int dir, const char* path, const Call& call);
  Result<void> remove(past::Keeper& keeper, const past::Entry& entry, const Call& call, bool is_unlink);
  int change_state(int at, const char* path, bool is_visible, const Call& call);
  Result<uint64_t> keep_some(const past::Loss& loss);
  uint64_t prepared_until(const Erasure& erasure);
  Result<void> keep_data(int fd, uint64_t begin, uint64_t size, bool erases);
  int set_size(int fd, off_t size, const std::function<int(off_t)>& call);
  Result<void> before_fsync();

  Disk& inner_;
  std::unique_ptr<past::Past> past_;
  Mutex<LockLevel::kLeaf> mutex_;
  std::map<Erasure, uint64_t> erasures_ GUARDED_BY(mutex_);  // how far prepare_erasure() has got
};

}  // namespace voldfs::store
