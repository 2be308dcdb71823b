#pragma once

#include <cstdint>
#include <vector>

#include "brick/base/config/replica_entry.h"
#include "brick/base/id.h"
#include "brick/replica/view/heartbeat.h"

namespace voldfs::replica::views {

// Holds the latest heartbeat reply of each reachable replica. ViewMachine adds replies as they arrive, and drops those
// whose request is older than the election timeout. Elections, commits and leases are all computed from this table. A
// heartbeat contains its sender's whole state, so no earlier reply has to be kept. The class is not thread-safe.
class Replies {
 public:
  struct Entry {
    Id from;
    Heartbeat reply;
  };

  // Stores the reply of the voter `from`. It replaces that replica's previous reply, even if the replica has since been
  // initialized again and so has a new voter id (its id in elections).
  void put(const Id& from, const Heartbeat& reply) {
    for (Entry& entry : entries_) {
      if (!is_same_replica(entry.from, from)) continue;
      entry.from = from;
      entry.reply = reply;
      return;
    }
    entries_.push_back({from, reply});
  }

  // Drops the replies to requests that were sent before `time_ms`.
  void drop_asked_before(int64_t time_ms) {
    std::erase_if(entries_, [&](const Entry& entry) { return entry.reply.asked_ms < time_ms; });
  }

  // Returns the voter's reply, or null if it has not replied to a request that was sent at `since_ms` or later. The
  // pointer is valid until the table changes.
  const Heartbeat* find(const Id& from, int64_t since_ms = 0) const {
    for (const Entry& entry : entries_) {
      if (entry.from == from && entry.reply.asked_ms >= since_ms) return &entry.reply;
    }
    return nullptr;
  }

  // Returns the entries in the order in which the replicas first replied.
  const std::vector<Entry>& all() const { return entries_; }

 private:
  std::vector<Entry> entries_;
};

}  // namespace voldfs::replica::views
