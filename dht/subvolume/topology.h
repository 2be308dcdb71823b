#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "dht/subvolume/map_watch.h"
#include "dht/subvolume/volume_options.h"

namespace voldfs::dht {

// The current volume map, and a subvolume for each of its bricks. Any thread.
class Topology {
 public:
  // Returns the callbacks for what a subvolume reports unasked. News of a map is handled here.
  using Subscribe = std::function<client::Notifications(SubvolumeId)>;

  explicit Topology(VolumeOptions options);
  ~Topology() { stop(); }
  Topology(const Topology&) = delete;
  Topology& operator=(const Topology&) = delete;

  // Makes the subvolumes. Call it once, before anything else.
  void start(VolumeMap map, Subscribe subscribe);
  // Ends the subvolumes. No callback runs after it has returned.
  void stop();

  const client::ClientOptions& client_options() const { return *client_options_; }
  std::shared_ptr<const VolumeMap> map() const;
  uint32_t dir_copies() const;  // of a directory's record, including home's
  // The authority of a name in the directory's epoch. 0: this map does not know the epoch.
  SubvolumeId hashed(const wire::DirRecord& dir, std::string_view name) const;
  SubvolumeId hashed(const NodePtr& dir, std::string_view name) const { return hashed(dir->record(), name); }
  // For a directory of this name: the best brick in rank that is not its home and is not leaving. 0: none.
  SubvolumeId choose_backup(const Layout& layout, const Id& parent, std::string_view name, SubvolumeId home) const;
  SubvolumeId ordinal_of(const Id& brick) const;  // 0: the map has no such brick
  Id brick_id(SubvolumeId ordinal) const;         // none: the map has no such brick
  std::vector<SubvolumeId> all_ordinals() const;  // of those that are not gone, ascending

  // Null: the map has no such brick. Valid until stop().
  Subvolume* subvolume(SubvolumeId ordinal) const;
  // As subvolume(), for an ordinal that another brick has named. Fetches newer maps if this one does not have it.
  Subvolume* discover(SubvolumeId ordinal);

  // It has been removed from the volume, and holds nothing any more.
  bool is_gone(SubvolumeId ordinal) const { return ordinal < gone_.size() && gone_[ordinal].load(); }
  // Takes such bricks out of a directory's set.
  void leave_out_gone(wire::BrickSet& set) const;
  bool has_gone_bricks() const { return has_gone_bricks_.load(); }
  bool is_up(SubvolumeId ordinal) const;
  // It has been down for away_after_ms, and searches no longer wait for it.
  bool is_away(SubvolumeId ordinal) const;
  // Its last reply has said that its host went down while it served, and that no scrub has mended it since.
  bool is_unclean(SubvolumeId ordinal) const {
    return ordinal < unclean_.size() && unclean_[ordinal].load(std::memory_order_relaxed);
  }
  bool is_any_unclean() const;
  void note_unclean(SubvolumeId ordinal, bool unclean);

  // Fetches a subvolume's map, and takes it if it is newer. Does not wait for one that is down: EIO.
  Result<void> fetch_map(SubvolumeId ordinal);
  // Sends this map to a subvolume whose reply shows an older one, because it was down when the map changed.
  void pass_on_map(SubvolumeId ordinal, const wire::Reply& reply);
  // From now on, the bricks of a newer map are connected at once instead of on first use.
  void connect_eagerly() { connects_eagerly_ = true; }

  // Longer than two servers that have lost their power together may differ in the time they take to start.
  std::atomic<uint32_t> away_after_ms = 300'000;

 private:
  Result<void> adopt_map(std::string_view json);
  bool probe_map(SubvolumeId ordinal);
  client::Notifications notifications(SubvolumeId ordinal);
  void apply(const VolumeMap& map) REQUIRES(mutex_);
  void close_later(Subvolume& gone);

  const VolumeOptions options_;
  const std::shared_ptr<const client::ClientOptions> client_options_;
  Subscribe subscribe_;  // constant after start()
  std::atomic<bool> connects_eagerly_ = false;
  std::array<std::atomic<bool>, wire::kOrdinalMax + 1> unclean_{}, gone_{};
  std::atomic<bool> has_gone_bricks_ = false;
  std::atomic<int64_t> rests_until_ms_ = 0;     // of map_watch_; see map_rest_ms()
  std::atomic<bool> is_map_announced_ = false;  // which ends that rest

  // It is taken before the locks of the subvolumes, Routes and TaskPool, and is never held during a request.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::shared_ptr<const VolumeMap> map_ GUARDED_BY(mutex_);
  std::string map_text_ GUARDED_BY(mutex_);  // as it came, because a newer release may say more in it
  std::unordered_map<SubvolumeId, uint64_t> maps_passed_on_ GUARDED_BY(mutex_);                // versions
  std::unordered_map<SubvolumeId, std::unique_ptr<Subvolume>> subvolumes_ GUARDED_BY(mutex_);  // only grows

  TaskPool closings_;
  MapWatch map_watch_{[this](SubvolumeId ordinal) { return probe_map(ordinal); }};
};

}  // namespace voldfs::dht
