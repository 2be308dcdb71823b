#pragma once

#include <atomic>
#include <optional>
#include <span>
#include <vector>

#include "dht/route/rpc.h"
#include "dht/util/told_later.h"

// Requests that no operation waits for. They are sent in batches. Any thread.
namespace voldfs::dht {

// The numbers of opens that have ended.
class ReleaseQueue final : public ToldLater<uint32_t> {
 public:
  explicit ReleaseQueue(Rpc& rpc);
};

// Transactions that are cleaned up, so that the deciding brick may drop their records.
class FinishQueue final : public ToldLater<Id> {
 public:
  FinishQueue(const Topology& topology, Rpc& rpc);
};

struct Replacement {
  Id old_file;
  std::optional<int64_t> begun_ms;  // as in Txn
};

// Files that this mount's renames have replaced, and that their bricks keep until the renames are durable.
class ReplacedQueue final : public ToldLater<Replacement> {
 public:
  using Free = std::function<Result<void>(SubvolumeId holder, const Caller& caller, std::span<const Replacement> own)>;
  explicit ReplacedQueue(const Free& free);
};

}  // namespace voldfs::dht
