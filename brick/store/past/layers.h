#pragma once

#include <sys/stat.h>

#include <atomic>
#include <functional>
#include <memory>
#include <span>
#include <tuple>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/mutex.h"

// The snapshots and layers that a brick (one storage directory of a volume) has. Layer N is the directory
// `.voldfs/past/N`. It contains records: small files with the old versions of whatever changed between snapshot N and
// the next one. Reading snapshot N requires layer N and all later layers (see keeping_disk.h).
//
// The list of snapshots is stored separately from the layers, because the two do not always match. A layer is created
// before its snapshot is added to the list. After a snapshot is deleted from the list, its layer remains until it has
// been merged into the previous one; such a layer is called deleted. A snapshot is called broken if a record that it
// may need has been lost. All earlier snapshots are then broken too.
namespace voldfs::store::past {

class RecordIndex;

// An amount of disk space and inodes. It is negative when it describes something that was freed.
struct Usage {
  int64_t bytes = 0, inodes = 0;

  // Returns the usage of one record. Records that are hard links of one file share its blocks equally, and do not count
  // as inodes. An empty file counts as nothing.
  static Usage of(const struct stat& record);
  Usage operator-() const { return {-bytes, -inodes}; }
};

// The in-memory part of one layer: its number and its disk usage. Any thread may use it.
struct Layer {
  explicit Layer(uint32_t number_in) : number(number_in) {}
  void add(const Usage& usage) { bytes += usage.bytes, inodes += usage.inodes, is_usage_dirty = true; }

  const uint32_t number;  // The number of the layer's snapshot.
  // When this object was created, in seconds since 1970. It shows how long an unfinished snapshot has been waiting.
  const int64_t known_since_s = ::time(nullptr);
  // The usage of the layer's records. These are estimates for status output, and a crash can make them inexact.
  std::atomic<int64_t> bytes = 0, inodes = 0;
  // True if the usage has changed since Layers::save_usage() last wrote it.
  std::atomic<bool> is_usage_dirty = false;
};

// Consecutive layers of a LayerSet, the oldest first. The span is valid as long as the set.
using LayerSpan = std::span<const std::shared_ptr<Layer>>;

// The list of snapshots and the layers at one point in time. The class Layers never modifies a set that it has
// published (made available through current()), so a thread can use one without a lock.
struct LayerSet {
  SnapshotList list{};
  std::vector<std::shared_ptr<Layer>> all{};  // Sorted by number.

  // Returns the layers whose numbers are in the range [first, limit).
  LayerSpan between(uint32_t first, uint32_t limit = UINT32_MAX) const;

  // Returns the layers that a change may have to write to: the newest layer that is not deleted, followed by the
  // deleted layers after it. Only layers with numbers below `limit` are considered. The result is empty if there is no
  // such layer or its snapshot is broken, in which case nothing has to be saved.
  LayerSpan active(uint32_t limit = UINT32_MAX) const;

  // Returns the highest layer number, or 0 if there is no layer.
  uint32_t newest() const { return all.empty() ? 0 : all.back()->number; }
};

// Owns a brick's current LayerSet, and makes all changes to it, both on disk and in memory.
//
// Past, the state of the snapshot store, has the only instance, and load() is called once when the brick starts. Taking
// a snapshot calls make_folder(), add() and then change_list(). Deleting one calls change_list(), and a background
// merge later calls remove(). Code that saves or reads records calls current().
//
// Every write to the brick needs the current set, but the set rarely changes. So a change copies the set, updates the
// disk, and then publishes the copy, and current() never waits for the disk. Any thread may call any method.
class Layers {
 public:
  // `dot` is a descriptor of `.voldfs`, which must outlive this object. `ordinal` is the brick's number in the volume.
  // It tells which snapshots were taken before the brick was added, and so have no layer here.
  Layers(int dot, uint16_t ordinal) : dot_(dot), ordinal_(ordinal) {}

  // Reads the layers and the list from the disk. It succeeds if the brick has never had a snapshot. If the list is
  // lost, it lists each layer N as a broken snapshot `lost-N`, so that an administrator decides when to delete it.
  Result<void> load();

  // Returns the current set, which is never null.
  std::shared_ptr<const LayerSet> current() const;

  // Returns the in-memory index that tells which of the current layers may contain a record, and creates the index if
  // necessary. The index may be replaced at any time, so a caller can rely on its answers about an id only until a
  // writer next locks that id.
  std::shared_ptr<RecordIndex> index();

  // Tells the index about a new record. Call it after the record has been created, while the id of its inode is still
  // locked in Past::ids.
  void add_to_index(std::string_view path);

  // Returns whether changes have to save old versions, which is the case if LayerSet::active() is not empty. It takes
  // no lock.
  bool is_keeping() const { return is_keeping_; }
  // Returns MirrorNote::is_read_only of the list. This takes no lock either.
  bool is_mirror() const { return is_mirror_; }

  // Creates the directory `past`, the file with the list of snapshots and `past/tmp`, unless they already exist.
  Result<void> make_folder();

  // Creates an empty layer, which becomes the newest one. Fails with EEXIST if `number` is not higher than every number
  // that has been used.
  Result<std::shared_ptr<Layer>> add(uint32_t number);

  // Removes a layer, which must be empty.
  Result<void> remove(uint32_t number);

  // Calls `edit` on a copy of the list, writes the result durably, and only then publishes it. If `edit` fails, nothing
  // changes. `edit` runs under the lock that serializes changes, so it must not call a method that changes the set.
  Result<void> change_list(const std::function<Result<void>(SnapshotList&)>& edit);

  // Durably marks all snapshots up to and including the number `through` as broken, and logs `cause`.
  Result<void> mark_broken(uint32_t through, Error cause);

  // Checks that no layer has disappeared from the disk. If one has, it marks the snapshots that need the layer as
  // broken, and still succeeds. Fails with EAGAIN if the set changed during the check.
  Result<void> check();

  // Stores each layer's usage in an extended attribute of its directory, if the usage has changed.
  Result<void> save_usage() const;

 private:
  // The ctime (seconds and nanoseconds), link count and size of `past`. At least one of them changes when a layer is
  // removed.
  using FolderStamp = std::tuple<int64_t, int64_t, uint64_t, int64_t>;

  // Returns the highest number of a layer that should exist on the disk but is missing, or 0 if all exist. The layers
  // of broken snapshots are not checked.
  Result<uint32_t> newest_missing(const LayerSet& set) const;
  void publish(LayerSet set);
  Result<void> save(const SnapshotList& list) const;

  const int dot_;
  const uint16_t ordinal_;
  // Serializes the changes of the set. It is held from reading the current set until publish(), including the disk I/O
  // in between. mutex_ and the locks of the disk may be taken while it is held.
  Mutex<LockLevel::kUnordered> change_mutex_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::shared_ptr<const LayerSet> set_ GUARDED_BY(mutex_) = std::make_shared<LayerSet>();
  // Null until a reader needs the index. publish() discards it.
  std::shared_ptr<RecordIndex> index_ GUARDED_BY(mutex_);
  // The stamp at the last check() that found all layers of set_.
  FolderStamp checked_ GUARDED_BY(mutex_){};
  std::atomic<bool> is_keeping_ = false, is_mirror_ = false;
};

}  // namespace voldfs::store::past
