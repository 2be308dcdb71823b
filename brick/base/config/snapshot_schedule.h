#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/snapshot_list.h"

namespace voldfs {

inline constexpr char kScheduledSnapshotName[] = "auto";  // before its timestamp

// The end of a snapshot's name, as in GlusterFS: "_GMT-2027.01.02-09.30.00".
std::string snapshot_timestamp(int64_t time_s);

// The value of kSnapshotKeepOption, such as "24x1h,30x1d". A rule divides time into periods, counted from a Monday's
// midnight in UTC. It keeps the first scheduled snapshot of each of the last `count` periods that have one. So
// nothing expires by age, and neither an outage nor a wrong clock empties the list. Times are in seconds since 1970.
struct SnapshotSchedule {
  struct Rule {
    uint32_t count = 0;
    int64_t period_s = 0;

    friend bool operator==(const Rule&, const Rule&) = default;
  };

  std::vector<Rule> rules{};  // the shortest period first; none: "off"

  static Explained<SnapshotSchedule> parse(std::string_view text);
  // From a volume's options. Off if they have none.
  static Explained<SnapshotSchedule> of(const std::map<std::string, std::string>& options);
  std::string to_string() const;

  bool is_off() const { return rules.empty(); }
  // Whether a present period still lacks its snapshot.
  bool is_due(const SnapshotList& list, int64_t now_s) const;
  // The scheduled snapshots that no rule keeps, the oldest first. Delete them only after a new one has been taken.
  std::vector<Snapshot> expired(const SnapshotList& list) const;
  // Whether a snapshot is well overdue. `newest_s`: of the last scheduled one, or 0. `since_s`: of this schedule.
  bool is_missed(int64_t newest_s, int64_t since_s, int64_t now_s) const;

  friend bool operator==(const SnapshotSchedule&, const SnapshotSchedule&) = default;
};

}  // namespace voldfs
