#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/dashboard/poller.h"
#include "tools/ctl/dashboard/rate_history.h"

namespace voldfs::ctl {

// Gathers what the dashboard shows, in the background and by the same reads as voldctl's other verbs. Any thread.
class Collector {
 public:
  explicit Collector(Place place);

  // The type Status of page/types.d.ts, with the history of `volume`, or of all if it is empty. Asks nobody.
  Json status(const std::string& volume) const;

 private:
  Explained<Json> poll_overview();
  Explained<Json> poll_activity();
  Explained<Json> poll_events();

  const Place place_;
  RateHistory history_;
  std::atomic<bool> has_quotas_ = false;

  // Of poll_overview() alone.
  Json health_;
  // Of poll_activity() alone.
  std::optional<Reading> counters_;
  int64_t counters_ms_ = 0;
  // Of poll_events() alone.
  std::string stream_;
  uint64_t last_event_ = 0;
  std::deque<Json> recent_events_;  // newest first

  Poller doctor_, quotas_, overview_, activity_, events_;  // last: each uses members before it
};

}  // namespace voldfs::ctl
