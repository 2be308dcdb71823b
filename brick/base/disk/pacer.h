#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "brick/base/enum_words.h"
#include "brick/base/mutex.h"

namespace voldfs {

// The jobs that walk a whole brick, the most urgent first.
VOLDFS_ENUM(JobKind, kHeal, kScrub, kIndexSearch, kAdoption, kQuotaCount, kRebalance, kSnapshotDeletion, kSweep,
            kOrphanSearch, kVerification);

// The one budget for a brick's background work (docs/design/background-work.md). While clients work, or a more urgent
// job does, a job rests for a multiple of the time that it has worked. Any thread.
class Pacer {
 public:
  struct Clock {
    std::function<int64_t()> now_us;
    std::function<void(int64_t microseconds)> sleep;
  };
  struct Progress {
    JobKind kind;
    double done = 0;  // from 0 to 1
    uint64_t seconds = 0;
    std::optional<uint64_t> seconds_left{};  // nothing: it is too early to tell
  };

  // Lives while a mount's request is served.
  class Request {
   public:
    explicit Request(Pacer& pacer) : pacer_(pacer) { pacer_.requests_begun_.fetch_add(1, std::memory_order_relaxed); }
    ~Request() { pacer_.requests_ended_.fetch_add(1, std::memory_order_relaxed); }
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;

   private:
    Pacer& pacer_;
  };

  // Lives while its job walks, and not while it waits for something else, because less urgent jobs yield to it. One
  // thread works with it; set_progress() is for any.
  class Job {
   public:
    Job(Pacer& pacer, JobKind kind);
    ~Job();
    Job(const Job&) = delete;
    Job& operator=(const Job&) = delete;

    // Call between two steps, without any lock that a client may need. All time since the last call counts as work.
    // False: `goes_on`, which may be empty, has ended a rest.
    [[nodiscard]] bool pace(const std::function<bool()>& goes_on);
    // The time since the last call was no work of this brick's disk.
    void resume();
    // For a job whose share the administrator sets. 0: it never rests.
    void set_rest_factor(int64_t factor) { rest_factor_ = factor; }
    // From 0 to 1. Only a job that has told this shows in the status.
    void set_progress(double done);

   private:
    friend Pacer;

    Pacer& pacer_;
    const JobKind kind_;
    const int64_t began_us_;
    int64_t rest_factor_, resumed_us_, own_due_us_ = 0;
    // Guarded by the pacer's mutex. The estimate counts from the first progress, which a cursor may have brought.
    std::optional<double> first_done_;
    double done_ = 0;
    int64_t first_done_us_ = 0;
  };

  Pacer();
  explicit Pacer(Clock clock) : clock_(std::move(clock)) {}

  // The most urgent first.
  std::vector<Progress> jobs() const;
  // The number of mounts' requests that have begun.
  uint64_t mount_requests() const { return requests_begun_.load(std::memory_order_relaxed); }

 private:
  bool has_to_yield(JobKind kind, int64_t now_us) REQUIRES(mutex_);

  const Clock clock_;
  std::atomic<uint64_t> requests_begun_{0}, requests_ended_{0};
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::vector<Job*> jobs_ GUARDED_BY(mutex_);
  uint64_t requests_seen_ GUARDED_BY(mutex_) = 0;  // that had ended at the last look
  int64_t clients_until_us_ GUARDED_BY(mutex_) = 0;
  int64_t shared_due_us_ GUARDED_BY(mutex_) = 0;  // when the work so far is paid for with rests
};

}  // namespace voldfs
