#pragma once

#include "brick/base/unique_fd.h"
#include "brick/store/past/layers.h"

namespace voldfs::store::past {

// Makes, moves and removes records, each in one step, counts their room, and tells the index. Paths are those of
// records.h. It acts as root, on the calling thread's disk. Any thread.
class RecordWriter {
 public:
  RecordWriter(int dot, Layers& layers);

  // An empty value makes a marker. REQUIRES: there is no such record.
  Result<void> put(Layer& layer, const std::string& path, std::span<const std::byte> value);
  // REQUIRES: the value is not empty.
  Result<void> replace(const std::string& path, std::span<const std::byte> value);
  // These two leave the counting of the record itself to the caller.
  Result<void> link(const std::string& from, Layer& layer, const std::string& path);
  Result<void> rename(const std::string& from, Layer& layer, const std::string& path);

  // Call for a record that was not made by put(), unless a start would make it again.
  void note_record() { ++made_; }
  // Only some file systems make changes durable in their order. On the others these two sync all records: before an
  // fsync, and before a change of names, which btrfs adds to the log of an earlier fsync (btrfs_log_new_name).
  Result<void> before_fsync();
  Result<void> before_name_change();

 private:
  static constexpr unsigned kMarkerLinksMax = 1'000;

  // Runs `call` again if folders below the layer had to be made. The layer itself is never made again.
  Result<void> with_folders(Layer& layer, const std::string& path, const std::function<int()>& call);
  int make_marker(const std::string& path);
  Result<std::string> build(std::span<const std::byte> value) const;
  Result<void> sync_records();

  const int dot_;
  Layers& layers_;
  const bool is_ordered_;
  std::atomic<uint64_t> made_ = 1, synced_ = 0;  // an earlier process may have left records
  std::atomic<bool> has_fsynced_ = true;
  Mutex<LockLevel::kLeaf> mutex_;
  std::shared_ptr<const unique_fd> marker_ GUARDED_BY(mutex_);  // the file that further markers are links of
  unsigned marker_links_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::store::past
