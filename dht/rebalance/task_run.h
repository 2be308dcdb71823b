#pragma once

#include <atomic>
#include <cerrno>
#include <chrono>
#include <memory>
#include <string>

#include "brick/base/disk/pacer.h"
#include "dht/components.h"
#include "dht/rebalance/coordinator.h"
#include "dht/rebalance/progress.h"

namespace voldfs::dht {

// One mover's work on one task: what its parts share, its pace, and its reports. One thread.
class TaskRun {
 public:
  // The error of work that has to wait, because the brick `short_of_room` could not keep it for its snapshots.
  static constexpr int kNoRoomForRecords = ENOBUFS;

  // REQUIRES: the volume's map has a task.
  TaskRun(Components& volume, Coordinator& coordinator, const std::atomic<bool>& stop);

  Components& volume;
  const Namespace& ns;
  Coordinator& coordinator;
  const Caller& caller;
  const SubvolumeId own;
  const std::shared_ptr<const VolumeMap> map;  // as it was at the start
  const Task& task;
  const Layout& layout;  // the target
  Progress progress;
  SubvolumeId short_of_room = 0;

  bool is_leaving(SubvolumeId brick) const;
  // The map has another task or layout by now.
  bool is_outdated() const;

  // Call often, but never while anything is held or paused. Reports, and rests as the pacer and the throttle say.
  // ECANCELED: the run is to end.
  Result<void> checkpoint();
  // Borrows the job of a pass. Null: the pass has ended.
  void set_job(Pacer::Job* job) { job_ = job; }

  Result<void> load_progress();
  enum class Store : uint8_t { kNo, kYes };
  Result<void> report(Store store);

  // Adds the name, or the directory itself if it is empty, to one of the lists of `progress`.
  void note(Progress::Waiting& list, const Id& dir, std::string_view name, std::string reason);
  // A sentence about an error that has ended an attempt.
  std::string explain(const Error& error) const;

 private:
  using Clock = std::chrono::steady_clock;

  int rests_per_work() const;
  double share_done() const;
  Result<std::string> path_of(Id dir);

  const std::atomic<bool>& stop_;
  Pacer::Job* job_ = nullptr;
  Clock::time_point counted_until_ = Clock::now(), reported_{}, stored_ = counted_until_;
  std::pair<Id, std::string> last_path_;
};

}  // namespace voldfs::dht
