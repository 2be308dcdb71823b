#pragma once

#include <map>

#include "brick/store/past/chunks.h"
#include "brick/store/past/copy_on_write.h"

// This folder is the snapshot store of a brick (a brick is one server's share of a volume, stored in an ordinary
// directory). This header is its entry point, and docs/design/snapshots.md has the full design.
//
// Snapshots are implemented by copy on write, on top of any local file system. Taking snapshot N copies nothing. It
// only creates an empty directory `.voldfs/past/N`, which is called layer N. From then on, before a change destroys
// something that the snapshot shows, the brick saves the old version in the layer as a small file called a record.
// There are records for an inode's state (its attributes), for a directory entry, for a 256 KiB chunk of data, and for
// a whole removed inode. They are named after the inode's id, a 128-bit number that a rename does not change.
//
// One rule defines what a snapshot shows: the version of a state, entry or chunk at snapshot N is in the oldest layer
// from N on that has a record of it. If no layer has such a record, the live version applies. For example, take a 1 MiB
// file "a" with the id F in a directory with the id D (the paths are shortened):
//
//   take snapshot 1      creates the empty layer 1/
//   write to byte 0      saves 1/F (the state) and 1/F.0 (the first chunk), and then writes
//   write to byte 0      saves nothing, because layer 1 already has both records
//   take snapshot 2      creates the empty layer 2/
//   rm a                 saves 2/D.dir (the state) and 2/D.dir.names/a, and moves the inode to 2/F.gone
//   read snapshot 1      finds the name in layer 2, the first chunk in 1/F.0, and the other data in 2/F.gone
//   delete snapshot 2    moves the records that snapshot 1 needs to layer 1, and removes layer 2
//
// A change normally consults only the newest layer, so its cost does not grow with the number of snapshots. The price
// is that the first overwrite of a chunk has to clone the old data, or else to copy and sync it.
//
// The other headers divide the work as follows:
//
//   shared state    past.h, layers.h, list_file.h, id_locks.h
//   disk format     records.h, record_writer.h, quota_limits.h
//   taking          pending_renames.h
//   saving          copy_on_write.h, chunks.h, inode_trim.h, name_hints.h
//   reading         snapshot_view.h, inode_history.h, record_index.h, listings.h, brick_dependency.h
//   deleting        merge.h
//   restoring       undelete.h, record_trim.h
//   after a crash   recovery.h
namespace voldfs::store {

// The Disk that performs copy on write ("keeping" in a name means saving old versions for snapshots). Disk is the
// interface through which a brick makes every system call that changes its files. KeepingDisk wraps another Disk: each
// method first saves what the call is about to destroy, if a snapshot needs it, and then forwards the call. Because all
// changes pass through here, a request handler cannot forget to save something. The records are written through the
// wrapped disk, so they are replicated like any other file.
//
// BrickServer creates one KeepingDisk and calls attach() while it opens the store. After that, any thread may call any
// method. While the brick has no snapshot, the class adds no system call.
//
// If the old version cannot be saved for lack of space (past::KeepingScope sets the limit for each request), the call
// fails with ENOSPC and the change is not made. If it cannot be saved because the snapshot store is damaged, the
// snapshots are marked as broken, which makes them unreadable, and the change goes ahead, so that damaged snapshots
// never block the live volume.
class KeepingDisk : public Disk {
 public:
  // `inner` must outlive this object.
  explicit KeepingDisk(Disk& inner) : inner_(inner) {}

  // Loads the layers and completes the operations that a crash interrupted. Call it once, before anything changes the
  // brick's files.
  Explained<void> attach(std::shared_ptr<BrickDirectory> directory);

  // Returns the state of the snapshot store, for the code that takes, reads and deletes snapshots.
  // REQUIRES: attach() has been called.
  past::Past& past() { return *past_; }

  // Saves the next part (at most 16 MiB) of the data that a truncation or hole punch of the bytes [begin, end) will
  // deallocate. For a truncation, `end` is UINT64_MAX. Saving a large file takes long, so the server calls this method
  // in a loop before the request takes its locks. The system call itself then finds nothing left to save.
  //
  // Returns false if the caller should call again. Returns true if everything is saved, or if the truncation will
  // itself free the space that the rest requires. If the whole range does not fit, the first call fails with ENOSPC
  // before it copies any data.
  Result<bool> prepare_deallocation(int fd, uint64_t begin, uint64_t end);

  // These methods save what the call would destroy, and then forward it. The methods that sync a file make sure that
  // new records become durable no later than the file.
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
  ssize_t clone_range(const CloneRange& range) override;
  int ftruncate(int fd, off_t size) override;
  int truncate(int fd, off_t size) override;
  int fallocate(int fd, int mode, off_t offset, off_t size) override;
  int fsync(int fd) override;
  int fdatasync(int fd) override;
  int sync_file_range(int fd, off_t offset, off_t size, unsigned flags) override;
  // Returns whether the inode of a removed file may be retained for a snapshot instead of being freed.
  bool keeps_removed() const override { return past_ && past_->directory->has_snapshots(); }

  // These methods destroy nothing that a snapshot needs, and only forward the call.
  ssize_t pread(int fd, std::span<std::byte> out, off_t offset) override { return inner_.pread(fd, out, offset); }
  void store_mapped(const InodeKey& file, uint64_t offset, std::span<const std::byte> bytes,
                    const std::function<void()>& change) override {
    inner_.store_mapped(file, offset, bytes, change);
  }
  int syncfs(int fd) override { return inner_.syncfs(fd); }
  bool can_clone(int fd) override { return inner_.can_clone(fd); }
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
  using Call = std::function<int()>;  // A forwarded system call, which returns -1 and sets errno if it fails.
  // Identifies a truncation or hole punch by the newest layer, the file's id, and the first byte of the range.
  using Deallocation = std::tuple<uint32_t, Id, uint64_t>;
  // When deallocations_ reaches this size, it is cleared. That only causes saved ranges to be checked again.
  static constexpr size_t kDeallocationsMax = 1024;

  bool is_keeping() const { return past_ && past_->layers.is_keeping(); }
  // Takes the result of saving, and succeeds if the change may go ahead. If `saved` shows that the store is damaged, it
  // marks all snapshots as broken and succeeds. Any other error is returned.
  Result<void> or_mark_broken(const Result<void>& saved);
  int create(int dir, const char* path, const Call& call);
  // Runs `call`, which removes or replaces `entry`, and retains the entry's inode if a snapshot needs it. `is_unlink`
  // says that the call does nothing but remove the name.
  Result<void> remove(past::CopyOnWrite& cow, const past::DirEntry& entry, const Call& call, bool is_unlink);
  // Runs `call`, which changes an inode's attributes. It saves them first if `is_visible` says that a snapshot would
  // show the change.
  int change_state(int at, const char* path, bool is_visible, const Call& call);
  Result<uint64_t> save_next_span(const past::ChangedRange& range);
  uint64_t prepared_until(const Deallocation& deallocation);
  Result<void> save_data(int fd, uint64_t begin, uint64_t size, bool deallocates);
  int set_size(int fd, off_t size, const std::function<int(off_t)>& call);
  // Runs `call`, which syncs a file, and returns its result.
  ssize_t sync_after_records(const std::function<ssize_t()>& call);

  Disk& inner_;
  std::unique_ptr<past::Past> past_;
  Mutex<LockLevel::kLeaf> mutex_;
  // For each deallocation, the offset up to which prepare_deallocation() has saved the data.
  std::map<Deallocation, uint64_t> deallocations_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::store
