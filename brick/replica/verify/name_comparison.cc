#include "brick/replica/verify/name_comparison.h"

#include <algorithm>
#include <unordered_set>

#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/log/change_log.h"

namespace voldfs::replica {
namespace {

// Returns the hashes of the directory's names that appear in these blocks of the log. Fails with ERANGE if a record
// covers the whole directory.
Result<std::unordered_set<uint64_t>> changed_names(const ChangeLog& log, uint64_t block, uint64_t end_block,
                                                   const Probe& probe) {
  std::unordered_set<uint64_t> names;
  for (ChangeLog::Cursor cursor{block}; cursor.block < end_block;) {
    const auto regions = log.read(cursor);
    if (!regions) return fail(regions.error());
    for (const Region& region : *regions) {
      if (region.is_key_range() && region.inode <= probe.inode && probe.inode < region.limit) return fail(ERANGE);
      if (region.kind != Region::Kind::kEntry || region.inode != probe.inode) continue;
      if (const uint64_t name = hash_entry_name(region.name); name % probe.end == probe.begin) names.insert(name);
    }
  }
  return names;
}

}  // namespace

// A change is logged when it finishes. A change that was logged before the first seal has therefore reached all copies
// before they are read. Any other change that a copy shows is logged before the second seal.
Result<std::vector<Reading>> read_quiet_names(ComparisonGroup& group, HealHost& host, const Probe& probe) {
  ChangeLog& log = group.own_changes();
  const uint64_t first_block = log.seal();
  if (!host.catch_up()) return fail(ECANCELED);
  auto listings = group.read_names(probe);
  if (!listings) return fail(listings.error());
  host.settled_position();
  const auto changed = changed_names(log, first_block, log.seal(), probe);
  if (!changed) return fail(changed.error());

  std::vector<Reading> readings;
  readings.reserve(listings->size());
  for (auto& [reading, entries] : *listings) {
    if (reading.is_readable()) {
      Reading sum{.unverified = reading.unverified};
      for (const EntryDigest& entry : entries)
        if (!changed->contains(entry.name)) entry.add_to(sum);
      reading = {std::max(sum.digest, Reading::kEmpty), sum.weight, std::max(sum.core, Reading::kEmpty),
                 sum.unverified};
    }
    readings.push_back(reading);
  }
  return readings;
}

}  // namespace voldfs::replica
