#pragma once

#include <sys/stat.h>

#include <atomic>
#include <functional>
#include <memory>
#include <span>
#include <tuple>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/mutex.h"

namespace voldfs::store::past {

class RecordIndex;

struct Usage {
  int64_t bytes = 0, inodes = 0;

  // A record's share of its inode.
  static Usage of(const struct stat& record);
  Usage operator-() const { return {-bytes, -inodes}; }
};

// What has been kept between one snapshot and the next. Any thread.
struct Layer {
  explicit Layer(uint32_t number_in) : number(number_in) {}
  void add(const Usage& usage) { bytes += usage.bytes, inodes += usage.inodes, is_unsaved = true; }

  const uint32_t number;
  const int64_t known_since_s = ::time(nullptr);
  std::atomic<int64_t> bytes = 0, inodes = 0;  // estimates
  std::atomic<bool> is_unsaved = false;
};

using LayerSpan = std::span<const std::shared_ptr<Layer>>;

// The list and the layers at one time. A value.
struct LayerSet {
  SnapshotList list{};
  std::vector<std::shared_ptr<Layer>> all{};  // by number

  // Those from `first` on, and below `limit`.
  LayerSpan between(uint32_t first, uint32_t limit = UINT32_MAX) const;
  // The newest one below `limit` that is not deleted, and the deleted ones after it. Empty if that is broken: then no
  // snapshot needs what changes from there on.
  LayerSpan open(uint32_t limit = UINT32_MAX) const;
  uint32_t newest() const { return all.empty() ? 0 : all.back()->number; }
};

// Which snapshots and layers a brick has. Any thread.
class Layers {
 public:
  // `dot`: a descriptor of `.voldfs`, which outlives this.
  Layers(int dot, uint16_t ordinal) : dot_(dot), ordinal_(ordinal) {}
  Result<void> load();

  std::shared_ptr<const LayerSet> now() const;
  // Of the present layers. It is right for an id until that id's lock is taken next.
  std::shared_ptr<RecordIndex> index();
  // Call for each record that is made, after that and under its id's lock.
  void add_to_index(std::string_view path);
  bool is_keeping() const { return is_keeping_; }  // some layer is open

  // Makes `past` and the list, if they are missing.
  Result<void> make_folder();
  // Makes the newest layer. EEXIST: the number is too low.
  Result<std::shared_ptr<Layer>> add(uint32_t number);
  // Removes an empty layer.
  Result<void> remove(uint32_t number);
  // The change is durable before anything relies on it.
  Result<void> change_list(const std::function<Result<void>(SnapshotList&)>& edit);
  Result<void> mark_broken(uint32_t through, Error cause);
  // Marks as broken what depends on a layer that is missing.
  Result<void> check();
  Result<void> save_usage() const;

 private:
  // The ctime, link count and size of `past`. One of them changes when a layer is removed.
  using FolderStamp = std::tuple<int64_t, int64_t, uint64_t, int64_t>;

  Result<uint32_t> newest_missing(const LayerSet& set) const;
  void publish(LayerSet set);
  Result<void> save(const SnapshotList& list) const;

  const int dot_;
  const uint16_t ordinal_;
  std::mutex change_mutex_;  // held from now() until publish(), and over the disk's calls
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::shared_ptr<const LayerSet> set_ GUARDED_BY(mutex_) = std::make_shared<LayerSet>();
  std::shared_ptr<RecordIndex> index_ GUARDED_BY(mutex_);  // null: none has been needed yet
  FolderStamp checked_ GUARDED_BY(mutex_){};               // when no layer of set_ was missing
  std::atomic<bool> is_keeping_ = false;
};

}  // namespace voldfs::store::past
