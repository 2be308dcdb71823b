#pragma once

#include "brick/base/clock.h"
#include "brick/base/unique_fd.h"
#include "brick/store/past/layers.h"

namespace voldfs::store::past {

// Creates and moves the records of the snapshot store. A record is a small file that contains the old version of
// something, and it lives in the layer (the directory) of a snapshot. records.h defines the paths and the contents.
//
// Copy on write and the merges of layers decide which records are needed, and this class takes care of what all records
// have in common. Each record appears atomically, so a crash never leaves half of one. The class also creates missing
// parent directories, updates the layer's disk usage, reports the record to the RecordIndex (which tells readers what
// each layer contains), and makes sure that a record is durable no later than the change that it protects.
//
// A value of up to kLinkedValueMax bytes is stored as the target of a symbolic link, because a single system call then
// creates the record with its contents. A longer value is written to a temporary file, synced and renamed. An empty
// record, called a marker, is a hard link of a shared empty file, so that it needs no inode of its own.
//
// Past, the state of the snapshot store, has the only instance. Any thread may call the methods, but must hold the lock
// of the inode's id (Past::ids) if other threads may use the same records. The class writes through the calling
// thread's current Disk, with root's credentials. All paths are relative to `.voldfs`.
class RecordWriter {
 public:
  // Exists from before the call of before_fsync() until the sync of a user's file has returned.
  class RunningSync {
   public:
    explicit RunningSync(RecordWriter& writer) : writer_(writer) { ++writer_.running_syncs_; }
    ~RunningSync() { writer_.last_sync_ms_ = boottime_ms(), --writer_.running_syncs_; }
    RunningSync(const RunningSync&) = delete;
    RunningSync& operator=(const RunningSync&) = delete;

   private:
    RecordWriter& writer_;
  };

  // `dot` is a descriptor of `.voldfs`. Both arguments must outlive this object.
  RecordWriter(int dot, Layers& layers);

  // Creates the record `path` in `layer`. An empty value creates a marker.
  // REQUIRES: the record does not exist.
  Result<void> put(Layer& layer, const std::string& path, std::span<const std::byte> value);

  // Atomically creates or replaces the record `path`. It does not update any layer's usage.
  // REQUIRES: the value is not empty, and the parent directory exists.
  Result<void> replace(const std::string& path, std::span<const std::byte> value);

  // These two methods turn the existing file `from` into the record `path` in `layer`, by a hard link or by a rename.
  // They fail with EEXIST if the record exists. The caller has to add the file to the layer's usage.
  Result<void> link(const std::string& from, Layer& layer, const std::string& path);
  Result<void> rename(const std::string& from, Layer& layer, const std::string& path);

  // Notes that there is a new record which may have to be synced. put() and replace() do this themselves. Call this
  // method after link() or rename(), unless crash recovery would create the record again.
  void note_record() { ++made_; }

  // A change must not become durable before its records do. The journals of ext4 and xfs guarantee that order, so there
  // these three methods do nothing. On other file systems they call syncfs(2) if there are unsynced records.
  //
  // Call before every fsync.
  Result<void> before_fsync();
  // Call before a link, unlink or rename. After an fsync, btrfs may add such a change to the log of that fsync (see
  // btrfs_log_new_name in the kernel), which would make it durable too early.
  Result<void> before_name_change();
  // Call after the open file `chunk`, which was not synced, has been linked into its layer, and before the id's lock is
  // released. An fsync that is already running could otherwise make the overwrite durable without the chunk.
  Result<void> after_unsynced_chunk(int chunk);

 private:
  // After this many links of one empty file, the next marker is a new file.
  static constexpr unsigned kMarkerLinksMax = 1'000;

  // Runs `call`, which creates `path`. If that fails with ENOENT, it creates the missing parent directories and runs
  // `call` again. It never creates the layer's own directory, because that would hide the loss of a layer.
  Result<void> with_folders(Layer& layer, const std::string& path, const std::function<int()>& call);
  int make_marker(const std::string& path);
  // Writes `value` to a new temporary file or symbolic link, and returns its path.
  Result<std::string> build(std::span<const std::byte> value) const;
  Result<void> sync_records();

  const int dot_;
  Layers& layers_;
  const bool is_ordered_;  // True if the file system makes changes of metadata durable in their order.
  // made_ counts the records, and synced_ is its value at the last sync. They differ at first, because an earlier
  // process may have left unsynced records.
  std::atomic<uint64_t> made_ = 1, synced_ = 0;
  std::atomic<bool> has_fsynced_ = true;  // True if an fsync may have happened since the last sync of the records.
  std::atomic<unsigned> running_syncs_ = 0;
  std::atomic<int64_t> last_sync_ms_ = 0;  // When the last RunningSync ended.
  Mutex<LockLevel::kLeaf> mutex_;
  // The empty file of which new markers are hard links.
  std::shared_ptr<const unique_fd> marker_ GUARDED_BY(mutex_);
  unsigned marker_links_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::store::past
