#pragma once

#include <array>
#include <initializer_list>
#include <memory>
#include <optional>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/damage_sink.h"
#include "brick/replica/tree/deferred_ranges.h"
#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/name_suspects.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/tree/update_codec.h"
#include "brick/replica/tree/update_sink.h"

namespace voldfs::replica {

// An open inode together with its key, which identifies it on all replicas.
struct KeyedInode {
  int fd = -1;  // The descriptor is borrowed.
  InodeKey key;
};

// The state that all changes of one RecordingDisk share, and the checks that they have in common. Any thread may use
// it.
//
// The primary changes its disk on many threads, but a secondary applies the updates one after another. The locks here
// ensure that the order of the updates is one in which the system calls could have run. A file's lock protects its
// data, attributes, ctime and link count. The namespace lock is held for every change except a change of data. File
// locks are taken before the namespace lock, and no lock of the store may be taken while either is held.
struct Recorder {
  Tree& tree;
  UpdateSink& sink;
  DamageSink& damage;
  const Timestamp began;           // When the RecordingDisk was created, by this server's clock.
  DeferredRanges* const deferred;  // May be null.
  const std::unique_ptr<NameSuspects> name_suspects;
  std::array<Mutex<LockLevel::kFile>, kFileLockStripes> file_locks{};
  Mutex<LockLevel::kNamespace> namespace_lock{};

  // Returns `error`. If the error means that the disk has failed, and not just that the call was refused, it first
  // calls UpdateSink::disk_failed().
  tl::unexpected<Error> report(Error error, std::span<const Item> items);
  // Like report(), for a failed read. If only the item is damaged and the file system still works, it informs the
  // DamageSink instead, and returns EIO.
  tl::unexpected<Error> report_read(Error error, const Item& item);
  // Reports the entry `path` in `at` (or `at` itself if the path is empty) as unreadable, because something is mounted
  // on it. Returns EIO.
  tl::unexpected<Error> report_mount(int at, const char* path);
  // Fails with EIO or ESTALE if another program has moved the inode out of the brick. Call it before the inode loses
  // data or entries, so that files outside of the brick are not destroyed.
  Result<void> check_in_tree(const KeyedInode& inode);
  // Returns the key of `path` in `at` (or of `at` if the path is empty), and assigns one if necessary. Fails with EIO
  // if this copy of the inode is withheld, which means that it is marked as damaged and must not be served.
  Result<InodeKey> ensure_key(int at, const char* path = "");
  // Has the replicas compare their copies if the inode's unverified level (how much must be compared after another
  // program has modified the inode) is above `tolerated`. Fails with EIO if this copy must not be used. It may block,
  // and must not be called inside a change.
  Result<void> verify_before_use(const KeyedInode& inode, UnverifiedLevel tolerated = UnverifiedLevel::kData);
  // Returns the ctime that clients should see for an inode whose ctime on this disk is `own`. If the inode has not
  // changed since an earlier primary changed it, that is normally the earlier primary's ctime, so that a failover does
  // not look like a change.
  Timestamp reported_ctime(int at, const char* path, const Timestamp& own);
};

// The scope of one replicated change on the primary. It performs the steps that must surround the system call: it gets
// permission (a ticket) from the UpdateSink, takes the Recorder's locks, and records the new ctimes afterwards. It
// lives on the stack of the thread that makes the call, and a thread may have only one at a time:
//
//   RecordedChange change(recorder, items, {inode});
//   if (auto begun = change.begin(inode.key); !begun) return begun;
//   if (system_call() != 0) return change.failed(Error::from_errno());
//   return change.record(update, {inode});
//
// The ticket and the locks are held from begin() until the object is destroyed. Replies to clients wait for every
// change in progress, so slow work belongs before begin().
class RecordedChange {
 public:
  using Inodes = std::array<KeyedInode, 4>;  // Elements without a key are ignored.

  // `items` are the parts of the tree that the change may affect, and `inodes` are all inodes whose ctime it may move.
  RecordedChange(Recorder& recorder, std::vector<Item> items, const Inodes& inodes)
      : recorder_(recorder), items_(std::move(items)), inodes_(inodes) {}
  ~RecordedChange();
  RecordedChange(const RecordedChange&) = delete;
  RecordedChange& operator=(const RecordedChange&) = delete;

  // Has the copies of the inodes compared if another program has modified them, and waits until the sink admits a
  // change with `data_bytes` of data. It then locks `file` and `other`, unless their keys are empty, and takes the
  // namespace lock if any item is not of kind kData. After an error, the caller must not change anything.
  Result<void> begin(const InodeKey& file, size_t data_bytes = 0, const InodeKey& other = {});
  // Like begin(), for a rename. It locks the moved and the replaced inode, and makes record() also send the ctime of
  // the moved one.
  Result<void> begin_rename(const KeyedInode& moved, const InodeKey& replaced);

  // Appends `update` to the stream, with a post-image (the present attributes) of each of the `inodes` that has a key.
  // If the first inode has no links, it exists only on the primary, and nothing is appended. If a later one has no
  // links, the change has removed it, and its key is erased from the Tree's index of inodes.
  Result<void> record(TreeUpdate update, std::initializer_list<KeyedInode> inodes);
  // Appends an update whose post-images the caller has already filled in.
  void append(const TreeUpdate& update, std::span<const InodeCtime> ctimes);
  // Returns the ctime to send with an update of the inode.
  Result<InodeCtime> ctime_of(const KeyedInode& inode);

  // Reports the error of a failed system call (see Recorder::report()), and returns it.
  tl::unexpected<Error> failed(Error error) { return recorder_.report(error, items_); }
  // Reports that the change was made but cannot be described in an update, so that the replicas now differ. That is
  // treated as a disk failure. Returns `error`.
  tl::unexpected<Error> diverged(Error error);

 private:
  Recorder& recorder_;
  const std::vector<Item> items_;
  const Inodes inodes_;
  std::array<std::optional<CtimeTable::Change>, std::tuple_size_v<Inodes>> noted_;
  std::optional<UpdateSink::Ticket> ticket_;
  KeyedInode moved_;
  std::array<std::unique_lock<Mutex<LockLevel::kFile>>, 2> file_locks_;  // In ascending order of their stripes.
  std::unique_lock<Mutex<LockLevel::kNamespace>> namespace_lock_;
};

}  // namespace voldfs::replica
