#pragma once

#include <cstdint>
#include <vector>

#include "brick/base/config/replica_entry.h"
#include "brick/base/id.h"
#include "brick/replica/view/heartbeat.h"

namespace voldfs::replica::views {

// The last reply of each replica that is reachable, in the order of their first replies.
class Replies {
 public:
  struct Entry {
    Id from;
    Heartbeat reply;
  };

  // Also replaces the reply that the same replica gave under an earlier voter id.
  void put(const Id& from, const Heartbeat& reply) {
    for (Entry& entry : entries_) {
      if (!is_same_replica(entry.from, from)) continue;
      entry.from = from;
      entry.reply = reply;
      return;
    }
    entries_.push_back({from, reply});
  }
  void drop_asked_before(int64_t time_ms) {
    std::erase_if(entries_, [&](const Entry& entry) { return entry.reply.asked_ms < time_ms; });
  }

  // Null: it has answered no request that was sent at `since_ms` or later.
  const Heartbeat* find(const Id& from, int64_t since_ms = 0) const {
    for (const Entry& entry : entries_) {
      if (entry.from == from && entry.reply.asked_ms >= since_ms) return &entry.reply;
    }
    return nullptr;
  }
  const std::vector<Entry>& all() const { return entries_; }

 private:
  std::vector<Entry> entries_;
};

}  // namespace voldfs::replica::views
