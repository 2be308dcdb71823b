#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <ctime>
#include <functional>
#include <span>
#include <tuple>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/inode_key.h"

// GCC 12 ignores [[nodiscard]] on a virtual call. A cast to void does not silence this attribute, but std::ignore does.
#define MUST_USE [[gnu::warn_unused_result]]

namespace voldfs::store {

// The arguments of Disk::clone_range().
struct CloneRange {
  int from = -1;
  uint64_t from_offset = 0;
  int to = -1;
  uint64_t to_offset = 0, size = 0;
  // How many of the bytes a replica keeps free for as long as they are shared (see replica::SharedSpace).
  uint64_t reserved_bytes = 0;
};

// Makes every change of a brick's tree: the users' files, and those of `.voldfs/` that replicas share. PlainDisk only
// calls the kernel. At the primary of a replica set, RecordingDisk also sends each outcome to the other replicas, and
// KeepingDisk saves what snapshots need. No method has a default, so a new one does not compile until each of the three
// handles it. A default that called the kernel would change the primary's copy alone.
//
// A method with the name of a system call returns what that does, and sets errno. A path is relative to a directory's
// descriptor, and its last component is never followed. Any thread.
class Disk {
 public:
  // The disk of a brick without replicas, and of the files that each replica keeps for itself.
  static Disk& plain();

  Disk() = default;
  virtual ~Disk() = default;
  Disk(const Disk&) = delete;
  Disk& operator=(const Disk&) = delete;

  // For O_CREAT, O_TRUNC and O_TMPFILE. A file made with O_TMPFILE must be linked before it gets data.
  MUST_USE virtual int openat(int dir, const char* path, int flags, mode_t mode) = 0;
  MUST_USE virtual int mkdirat(int dir, const char* path, mode_t mode) = 0;
  MUST_USE virtual int mknodat(int dir, const char* path, mode_t mode, dev_t device) = 0;
  MUST_USE virtual int symlinkat(const char* target, int dir, const char* path) = 0;
  MUST_USE virtual int linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) = 0;
  MUST_USE virtual int unlinkat(int dir, const char* path, int flags) = 0;
  MUST_USE virtual int renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) = 0;
  MUST_USE int renameat(int from_dir, const char* from, int to_dir, const char* to) {
    return renameat2(from_dir, from, to_dir, to, 0);
  }

  // In this group an empty path means `at` itself. All but set_flags() take an O_PATH descriptor too.
  MUST_USE virtual int fchownat(int at, const char* path, uid_t uid, gid_t gid) = 0;
  MUST_USE virtual int fchmod(int fd, mode_t mode) = 0;
  MUST_USE virtual int utimensat(int at, const char* path, const timespec* times) = 0;
  MUST_USE virtual int setxattrat(int at, const char* path, const char* name, std::span<const std::byte> value,
                                  int flags) = 0;
  MUST_USE virtual int removexattrat(int at, const char* path, const char* name) = 0;
  MUST_USE virtual int set_flags(int fd, int flags) = 0;  // FS_IOC_SETFLAGS
  MUST_USE int fchown(int fd, uid_t uid, gid_t gid) { return fchownat(fd, "", uid, gid); }
  MUST_USE int futimens(int fd, const timespec* times) { return utimensat(fd, "", times); }

  // Changes nothing, but a replica set has to learn of data that cannot be read.
  MUST_USE virtual ssize_t pread(int fd, std::span<std::byte> out, off_t offset) = 0;
  // `flags`: RWF_APPEND, RWF_SYNC and RWF_DSYNC of pwritev2(2).
  MUST_USE virtual ssize_t pwrite(int fd, std::span<const std::byte> data, off_t offset, int flags) = 0;
  MUST_USE virtual ssize_t copy_file_range(int from, off_t* from_offset, int to, off_t* to_offset, size_t size) = 0;
  // Returns whether clone_range() is likely to work for this open regular file. In a replica set, that depends on all
  // replicas, and can change at any time.
  MUST_USE virtual bool can_clone(int fd) = 0;
  // Appends a range of one file to another by sharing its blocks (see reflink.h). `to_offset` must not be below the
  // size of `to`. Like copy_file_range(2), it returns the number of bytes, which is 0 at the end of the source and may
  // be short. After a failure, the caller can copy the bytes instead.
  MUST_USE virtual ssize_t clone_range(const CloneRange& range) = 0;
  MUST_USE virtual int ftruncate(int fd, off_t size) = 0;
  MUST_USE virtual int truncate(int fd, off_t size) = 0;  // The file need not be open for writing.
  MUST_USE virtual int fallocate(int fd, int mode, off_t offset, off_t size) = 0;
  // Calls pwrite() until all of `data` is written.
  Result<void> write_all(int fd, std::span<const std::byte> data, uint64_t offset);
  // Runs `change`, which stores into `bytes`: the mapping of `file` at `offset`. See MappedWriter.
  virtual void store_mapped(const InodeKey& file, uint64_t offset, std::span<const std::byte> bytes,
                            const std::function<void()>& change) = 0;

  MUST_USE virtual int fsync(int fd) = 0;
  MUST_USE virtual int fdatasync(int fd) = 0;
  MUST_USE virtual int syncfs(int fd) = 0;
  MUST_USE virtual int sync_file_range(int fd, off_t offset, off_t size, unsigned flags) = 0;

  // The ctime that clients are to see of `path` in `at`, or of `at` if the path is empty. `own` is what stat(2) has
  // just returned. They differ where another replica was primary at the last change.
  MUST_USE virtual timespec reported_ctime(int at, const char* path, const timespec& own) = 0;
  // Verifies an inode before a request relies on its attributes or entries. The inode is `path` in `at`, or `at` if the
  // path is empty. If another program has modified it in the brick, the replica set first compares its copies. Fails
  // with EIO if the local copy turns out to be the damaged one. `ctime` is what stat(2) has just returned, or null.
  virtual Result<void> vouch(int at, const char* path, const timespec* ctime) = 0;
  // Compares the inode's attributes, its entries and the bytes [begin, end) among the replicas. A rebalance calls this,
  // because it moves the local copy and then removes all copies. Fails with EBUSY if the caller should try again, and
  // with EIO if the copies differ and none is known to be intact.
  virtual Result<void> check_copies(int fd, uint64_t begin, uint64_t end) = 0;
  // Call before a client learns in another way than by pread() what these bytes are. A replica set makes its copies
  // agree on them, if a blackout has left that open.
  virtual Result<void> reconcile(int fd, uint64_t begin, uint64_t end) = 0;
  // For an unclean brick. False: the power cut has taken no link or rename of the file `path` in `at` from this disk.
  MUST_USE virtual bool may_have_lost_name(int at, const char* path) = 0;

  // Whether a removed inode may live on for a snapshot, with a link but without its id (past/keeping_disk.h).
  MUST_USE virtual bool keeps_removed() const = 0;

  // Only a replicated disk has keys.
  MUST_USE virtual bool is_replicated() const = 0;
  // The key of `path` in `at`, or of `at` if the path is empty. An inode that has none gets one.
  virtual Result<InodeKey> key_at(int at, const char* path) = 0;
  // `type`: the S_IFMT bits. ESTALE: no inode of that type has the key. ENOENT: the directory was surely removed.
  virtual Result<unique_fd> open_by_key(const InodeKey& key, mode_t type, int flags) = 0;
};

// Removes a name that no client can see, and that does no harm if it stays. A failure is only logged.
void remove_leftover(int dir, const char* path, int flags = 0);

// The disk of the calling thread's innermost DiskScope. Without one it is the plain disk, but a process that has
// called require_disk_scopes() ends: a replica would change its own copy alone.
Disk& disk();
void require_disk_scopes();

// Binds a disk to the calling thread. Scopes nest.
class DiskScope {
 public:
  explicit DiskScope(Disk* disk);  // null: the plain one
  ~DiskScope();
  DiskScope(const DiskScope&) = delete;
  DiskScope& operator=(const DiskScope&) = delete;

 private:
  Disk* const outer_;
};

}  // namespace voldfs::store

#undef MUST_USE
