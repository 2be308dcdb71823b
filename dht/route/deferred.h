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

  // Ends the open, if any, that an answered request has made and that nobody will use. Otherwise the brick would keep
  // the file for as long as this mount lives, and could never be removed from the volume.
  void abandon(wire::Reply reply);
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
