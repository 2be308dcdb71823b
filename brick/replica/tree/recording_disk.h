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

// The Disk of a primary, which replicates every change. Disk is the interface through which a brick makes all system
// calls that change its files, so the request handlers do not have to know about replication.
//
// Each changing method makes its system call with the calling thread's credentials, describes the outcome in an update,
// and passes the update to an UpdateSink, which streams it to the secondaries. The method does not wait until they have
// applied the update. The reply to the client waits for that instead. Only the sync methods wait for all replicas.
//
// The class also keeps damage on the primary's disk from reaching clients or other replicas. Before it serves or
// changes an inode that another program has modified directly in the brick, it has the DamageSink compare the copies. A
// call therefore may block, and fails with EIO if this copy must not be used.
//
// The Primary creates one RecordingDisk for its term (the period from its election until it loses the role), and runs
// the brick server on it. Any thread may call any method. Every descriptor must refer to a replicated inode of the
// Tree, and must have neither O_SYNC nor O_DIRECT. store::Disk documents the overridden methods, and record_entries.h
// and record_inodes.h implement most of them.
class RecordingDisk final : public store::Disk {
 public:
  // `tree`, `sink`, `damage` and `deferred` must outlive this object. The last two arguments matter only after all
  // replicas have lost power: `deferred` has the ranges that may still differ between the replicas, and `name_suspects`
  // has the files that may have lost a name. A change that needs a new inode key (the id of an inode on all replicas)
  // fails unless Tree::begin_term() has been called.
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
  bool can_clone(int fd) override;
  ssize_t clone_range(const store::CloneRange& range) override;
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

  // Repairs a directory whose copies differ only in the mtime, by setting it to `wanted` on all replicas. `seen` is
  // this copy's mtime at the comparison. If a client has changed it since, all replicas get the present mtime instead.
  Result<void> restore_mtime(const InodeKey& dir, const Timestamp& seen, const Timestamp& wanted);
  // Makes the secondaries record the present time as the inode's ctime, without sending anything from this replica's
  // copy. A primary with a wrong copy calls it before it hands over its role, so that clients and backup programs read
  // the file again.
  void update_ctime_at_secondaries(const InodeKey& inode);
  // Advances the ctime of a regular file on all replicas, for the same purpose.
  Result<void> update_ctime(const InodeKey& file);

 private:
  // Does what has to precede a read of these bytes for a client. The key is empty if the file has none.
  Result<void> prepare_read(const KeyedInode& file, uint64_t begin, uint64_t end);
  // Has all replicas read and compare the source range of a copy. Returns the file's key if each replica can copy from
  // its own cache, and an empty key if the data must be sent.
  Result<InodeKey> compare_source(int fd, uint64_t offset, size_t size);
  // Copies at most `buffer.size()` bytes. Returns their number, or -1 with errno set.
  ssize_t copy_piece(const KeyedInode& from, off_t from_offset, int to, off_t to_offset, std::span<std::byte> buffer);

  Disk& kernel_ = plain();
  const std::unique_ptr<Recorder> recorder_;
};

}  // namespace voldfs::replica
