#pragma once

#include <atomic>
#include <memory>
#include <span>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/client/connection.h"
#include "brick/wire/read_grant.h"

namespace voldfs::client {

// Reads from one secondary on this host, without a session. It never retries, and waits only briefly, because the
// primary can serve each read too. Any thread; mutex_ is a leaf.
class CopyClient {
 public:
  CopyClient(BrickAddress replica, ClientOptions options);

  // The secondary has failed lately.
  bool is_resting() const;
  // Up to wire::kDataMax bytes. ESTALE: the copy is not known to have `version`. EBUSY: all connections are in use, or
  // it rests.
  Result<size_t> read(const wire::CopyVersion& version, uint64_t offset, std::span<std::byte> into, uint32_t flags = 0);

 private:
  static constexpr size_t kReadsMax = 32;     // at a time, each on a connection of its own
  static constexpr int kPatienceMs = 1'000;   // for each step of a connection or a read
  static constexpr int64_t kRestMs = 10'000;  // after a failure
  static constexpr int64_t kSpreadMs = 100;   // after two reads have overlapped

  struct Idle {
    std::unique_ptr<Connection> connection;
    int cpu;  // of its last read, where the secondary's thread waits; -1: any
    int64_t since_ms;
  };

  Result<std::unique_ptr<Connection>> take_connection(int cpu);
  Result<size_t> exchange(const wire::CopyReadBody& body, std::span<std::byte> into);

  const BrickAddress replica_;
  ClientOptions options_;
  std::atomic<size_t> reads_ = 0;
  std::atomic<int64_t> rests_until_ms_ = 0, spreads_until_ms_ = 0;
  Mutex<LockLevel::kUnordered> mutex_;
  std::vector<Idle> idle_ GUARDED_BY(mutex_);  // the oldest first
};

}  // namespace voldfs::client
