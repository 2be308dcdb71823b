#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <unordered_map>

#include "brick/base/mutex.h"
#include "dht/node/node.h"
#include "dht/node/trace.h"

namespace voldfs::fuse {

// The traces of nodes that have ended, by their numbers. A file handle (name_to_handle_at(2), an NFS server) has only
// that number, and the kernel does not say of which nodes it has made one. So a trace is kept of each, in a quarter of
// the node's memory. Any thread.
class HandleTable {
 public:
  // Until keep_all(), the oldest go when there are about `traces_max`. At least half as many stay.
  explicit HandleTable(size_t traces_max) : young_max_(traces_max / 2 / kShards) {}
  void keep_all() { keeps_all_ = true; }

  // Keeps the node's trace, or drops it if this mount has removed the object.
  void note(const dht::Node& node);
  std::optional<dht::Trace> find(uint64_t number) const;
  size_t size() const;

 private:
  static constexpr size_t kShards = 64;  // so that growing a table, or dropping one, takes little time

  using Packed = std::unique_ptr<char[]>;  // NOLINT(*-avoid-c-arrays): a vector would add 16 bytes to each
  using Traces = std::unordered_map<uint64_t, Packed>;
  struct Shard {
    mutable Mutex<LockLevel::kLeaf> mutex;
    Traces young GUARDED_BY(mutex);
    Traces old GUARDED_BY(mutex);  // none of them is in `young`
  };

  static Packed pack(const dht::Node& node, const dht::Node::Name& name);

  const size_t young_max_;  // of a shard
  std::atomic<bool> keeps_all_ = false;
  std::array<Shard, kShards> shards_;
};

}  // namespace voldfs::fuse
