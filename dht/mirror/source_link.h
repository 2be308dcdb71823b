#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "brick/base/mutex.h"
#include "dht/mirror/parallel_loops.h"

namespace voldfs::dht {

// A worker stays below 1 GiB. This limit leaves room for what it builds from the replies that it has already got.
inline constexpr uint64_t kResidentBytesMax = uint64_t{700} << 20;

// Returns true if the whole process has more resident memory than that.
bool has_too_much_memory(uint64_t resident_bytes_max = kResidentBytesMax);

// Carries a mirror's queries to the bricks of its source (docs/design/mirrors.md, "The link").
//
// Each caller blocks on its own query. Only a few requests are in flight to each brick, and the queries that arrive in
// the meantime travel together in the next one. The link also enforces the bandwidth limit, and it stops taking replies
// when the process has too much memory, because the source decides how long its lists are. Any thread may call it.
class SourceLink final : public QueryChannel {
 public:
  // The requests that may be in flight to one brick.
  static constexpr uint32_t kWindow = 16;
  // Callers should read no more than this at once. A full window then covers a round trip of 50 ms at 650 Mbit/s.
  static constexpr uint32_t kReadBytes = 256 << 10;

  // `rpc` and `loops` must outlive the link. `bwlimit` is in bytes per second, and 0 means no limit.
  SourceLink(Rpc& rpc, ParallelLoops& loops, uint64_t bwlimit, uint64_t resident_bytes_max = kResidentBytesMax)
      : rpc_(rpc), loops_(loops), bwlimit_(bwlimit), resident_bytes_max_(resident_bytes_max) {}

  // Fails with EHOSTDOWN once any brick has stayed unreachable, with ENOMEM if the process has too much memory, and
  // otherwise with the error of the query.
  Result<wire::Reply> ask(SubvolumeId brick, const wire::SnapshotReadBody& body, std::string_view name,
                          std::span<const std::byte> data) override;
  Result<void> for_all(size_t count, const LoopBody& body) override { return loops_.for_all(count, body); }

  // The brick that has stayed unreachable, or 0. The link is of no use after that.
  SubvolumeId lost_brick() const { return lost_brick_; }
  // The totals since the link was created.
  uint64_t queries() const { return queries_; }
  uint64_t bytes_received() const { return bytes_received_; }

 private:
  struct Query {
    const wire::SnapshotReadBody& body;
    const std::string_view name;
    const std::span<const std::byte> data;
    std::optional<Result<wire::Reply>> answer{};
    ConditionVariable changed{};
  };
  struct Queue {
    std::deque<Query*> waiting{};
    uint32_t in_flight = 0;
    // The brick's count of its mounts' requests, and until when those count as working.
    std::optional<uint64_t> mount_requests{};
    int64_t busy_until_ms = 0;
  };
  // The answers to the first few queries of a batch. There is at least one.
  struct Answers {
    std::vector<Result<wire::Reply>> replies{};
    uint64_t mount_requests = 0;
  };

  // Sends the queries at the front of the queue, without the lock, and wakes their callers.
  void send_front(SubvolumeId brick, Queue& queue, NativeLock<LockLevel::kLeaf>& lock) REQUIRES(mutex_);
  Result<Answers> send(SubvolumeId brick, const std::vector<Query*>& batch);
  // Repeats the request for a while if the brick is unreachable.
  Result<wire::Reply> call(SubvolumeId brick, const wire::Request& request);
  void wait_for_bandwidth(uint64_t bytes);

  Rpc& rpc_;
  ParallelLoops& loops_;
  const uint64_t bwlimit_, resident_bytes_max_;
  std::atomic<SubvolumeId> lost_brick_ = 0;
  std::atomic<uint64_t> queries_ = 0, bytes_received_ = 0;

  // It also guards the members of each Query that are not const.
  Mutex<LockLevel::kLeaf> mutex_;
  std::map<SubvolumeId, Queue> queues_ GUARDED_BY(mutex_);
  // The time by which the limit allows all that has been received, on the clock of monotonic_us().
  int64_t allowed_at_us_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::dht
