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

struct KeyedInode {
  int fd = -1;  // borrowed
  InodeKey key;
};

// What the changes of one RecordingDisk share. The locks make the order of the updates one in which the system calls
// could have run. A file's lock covers its data, attributes, ctime and link count. The namespace lock covers every
// change but those of data, and is taken second. No lock of the store is taken under either.
struct Recorder {
  Tree& tree;
  UpdateSink& sink;
  DamageSink& damage;
  const Timestamp began;           // by this host's clock
  DeferredRanges* const deferred;  // may be null
  const std::unique_ptr<NameSuspects> name_suspects;
  std::array<Mutex<LockLevel::kFile>, kFileLockStripes> file_locks{};
  Mutex<LockLevel::kNamespace> namespace_lock{};

  // Returns `error`. Tells the sink first if it means that the disk has failed, and not just refused the call.
  tl::unexpected<Error> report(Error error, std::span<const Item> items);
  // The same for a read, which has changed nothing.
  tl::unexpected<Error> report_read(Error error, const Item& item);
  // Something is mounted on `path` in `at`, or on `at`, so this copy of the entry cannot be read. Returns EIO.
  tl::unexpected<Error> report_mount(int at, const char* path);
  // Call before the inode loses data or entries. It fails if another program has moved the inode out of the tree.
  Result<void> check_in_tree(const KeyedInode& inode);
  // Of `path` in `at`, or of `at`. EIO: this copy of the inode is withheld.
  Result<InodeKey> ensure_key(int at, const char* path = "");
  // Has the copies compared if the inode is more in doubt than `tolerated`. Outside of any change.
  Result<void> verify_before_use(const KeyedInode& inode, UnverifiedLevel tolerated = UnverifiedLevel::kData);
  // See store::Disk::reported_ctime().
  Timestamp reported_ctime(int at, const char* path, const Timestamp& own);
};

// One change at a primary. It holds the sink's ticket and the locks from begin() until its destruction.
class RecordedChange {
 public:
  using Inodes = std::array<KeyedInode, 4>;  // those without a key do not count

  // `inodes`: all whose ctimes it may move.
  RecordedChange(Recorder& recorder, std::vector<Item> items, const Inodes& inodes)
      : recorder_(recorder), items_(std::move(items)), inodes_(inodes) {}
  ~RecordedChange();
  RecordedChange(const RecordedChange&) = delete;
  RecordedChange& operator=(const RecordedChange&) = delete;

  // Vouches for the inodes. Locks `file` and `other` unless they are none, and the namespace if an item is not of data.
  Result<void> begin(const InodeKey& file, size_t data_bytes = 0, const InodeKey& other = {});
  // The same for a rename, which also locks the inode that it moves, and sends its ctime.
  Result<void> begin_rename(const KeyedInode& moved, const InodeKey& replaced);

  // Appends `update` with the post-images of those `inodes` that have a key. An inode without links exists only on the
  // primary: if it is the first one, nothing is appended, and any other one is forgotten.
  Result<void> record(TreeUpdate update, std::initializer_list<KeyedInode> inodes);
  // Appends an update that has its post-images.
  void append(const TreeUpdate& update, std::span<const InodeCtime> ctimes);
  Result<InodeCtime> ctime_of(const KeyedInode& inode);

  // Both return `error`: of a call that has failed, and of a change that was made but cannot be described.
  tl::unexpected<Error> failed(Error error) { return recorder_.report(error, items_); }
  tl::unexpected<Error> diverged(Error error);

 private:
  Recorder& recorder_;
  const std::vector<Item> items_;
  const Inodes inodes_;
  std::array<std::optional<CtimeTable::Change>, std::tuple_size_v<Inodes>> noted_;
  std::optional<UpdateSink::Ticket> ticket_;
  KeyedInode moved_;
  std::array<std::unique_lock<Mutex<LockLevel::kFile>>, 2> file_locks_;  // in the order of their stripes
  std::unique_lock<Mutex<LockLevel::kNamespace>> namespace_lock_;
};

}  // namespace voldfs::replica
