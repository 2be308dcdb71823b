#include "tests/mount/register_history.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <vector>

namespace voldfs::test {
namespace {

// The accesses of one value. If the first ends before the last begins, the register has the value all the time in
// between. Otherwise they overlap, and it has the value at some instant in between.
struct ValueZone {
  uint64_t value = 0;
  int64_t write_begin = 0, first_end = 0, last_begin = 0;

  bool is_lasting() const { return first_end < last_begin; }
};

std::string describe_conflict(const ValueZone& lasting, const ValueZone& other) {
  return fmt::format("the value was {} from {} to {}, but an access of {} ended at {} and one began at {}",
                     lasting.value, lasting.first_end, lasting.last_begin, other.value, other.first_end,
                     other.last_begin);
}

}  // namespace

std::string find_linearizability_violation(std::span<const RegisterAccess> history) {
  std::map<uint64_t, ValueZone> zones{{0, {}}};
  for (const RegisterAccess& write : history)
    if (write.is_write && !zones.insert({write.value, {write.value, write.begin, write.end, write.begin}}).second)
      return fmt::format("{} was written twice", write.value);
  for (const RegisterAccess& access : history) {
    const auto zone = zones.find(access.value);
    if (zone == zones.end() || access.end < zone->second.write_begin)
      return fmt::format("{} was read at {}, when nobody had written it", access.value, access.end);
    zone->second.first_end = std::min(zone->second.first_end, access.end);
    zone->second.last_begin = std::max(zone->second.last_begin, access.begin);
  }
  std::vector<ValueZone> lasting, brief;
  for (const auto& [value, zone] : zones) (zone.is_lasting() ? lasting : brief).push_back(zone);
  std::ranges::sort(lasting, {}, &ValueZone::first_end);
  for (size_t i = 1; i < lasting.size(); ++i)
    if (lasting[i].first_end < lasting[i - 1].last_begin) return describe_conflict(lasting[i - 1], lasting[i]);
  for (const ValueZone& zone : brief) {
    const auto next = std::ranges::lower_bound(lasting, zone.last_begin, {}, &ValueZone::first_end);
    if (next != lasting.begin() && zone.first_end < std::prev(next)->last_begin)
      return describe_conflict(*std::prev(next), zone);
  }
  return "";
}

std::string find_stale_read(std::span<const RegisterAccess> history) {
  std::map<uint64_t, RegisterAccess> writes{{0, {}}};
  std::map<int64_t, int64_t> latest_begin{{0, 0}};  // of the writes that have ended by a time
  for (const RegisterAccess& write : history) {
    if (!write.is_write) continue;
    writes[write.value] = write;
    latest_begin[write.end] = std::max(latest_begin[write.end], write.begin);
  }
  int64_t latest = 0;
  for (auto& [end, begin] : latest_begin) begin = latest = std::max(latest, begin);
  for (const RegisterAccess& read : history) {
    const auto write = writes.find(read.value);
    if (write == writes.end() || read.end < write->second.begin)
      return fmt::format("{} was read at {}, when nobody had written it", read.value, read.end);
    if (write->second.end < std::prev(latest_begin.lower_bound(read.begin))->second)
      return fmt::format("{} was read at {}, after a later write had returned", read.value, read.begin);
  }
  return "";
}

}  // namespace voldfs::test
