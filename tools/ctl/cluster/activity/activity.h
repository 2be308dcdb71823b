#pragma once

#include <cstdint>
#include <string>

#include "tools/ctl/cluster/client/state_source.h"

// Differences and rates of the bricks' counters. These functions do no I/O. `live` is a brick's entry in the status of
// a reading from read_counters().
namespace voldfs::ctl {

// The counters of an operation or a client. The bytes are the payload that the brick has sent and received.
struct Work {
  uint64_t calls = 0, errors = 0, microseconds = 0, read_bytes = 0, written_bytes = 0;

  static Work of_operation(const status::Brick& live, const std::string& name);  // zeros if it was never called
  static Work of_client(const status::Client& client);

  Work& operator+=(const Work& other);
  Work since(const Work& before) const;  // a counter that has gone back gives 0
  double average_us() const;             // 0 without calls
};

// Whether the operation works on files. The others keep sessions alive, or serve management.
bool is_file_operation(const std::string& name);

// Whether both entries have counters of the same process, so that they can be subtracted.
bool is_same_process(const status::Brick& live_before, const status::Brick& live_after);

// The rates between two readings that are `seconds` apart:
//
//   {seconds, bricks: [{volume, id, brick, online, RATES}], clients: [{volume, client, host, RATES}],
//    operations: [{name, RATES}]}
//
// RATES are ops_per_s, read_bytes_per_s, written_bytes_per_s, and latency_us, which is the mean, or null without a
// call. A brick has none unless the same process has answered both times. Bricks are in the order of their maps.
// Clients and operations are summed over the bricks, and the busiest comes first.
Json activity_between(const Reading& before, const Reading& after, double seconds);

}  // namespace voldfs::ctl
