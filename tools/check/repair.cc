#include "tools/check/repair.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "brick/store/disk/state/boot.h"
#include "brick/store/disk/state/quota_file.h"
#include "brick/store/tables/damage_watch.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tools/check/check_brick.h"
#include "tools/check/check_volume.h"
#include "tools/check/repair_pass.h"
#include "tools/check/roster.h"
#include "tools/check/snapshots.h"

namespace voldfs::check {

namespace {

Result<void> write_index(const BrickScan& scan, const IndexEntry& entry) {
  const int dot = scan.dot.get();
  const std::string hex = entry.id.hex(), bucket = "index/" + hex.substr(0, 2), path = bucket + "/" + hex;
  if (entry.expected.empty()) {
    if (::unlinkat(dot, path.c_str(), 0) < 0 && errno != ENOENT) return fail_errno();
    return {};
  }
  if (scan.is_replica()) return write_index(scan, {kRootId, {}, {}});  // see awaits_index_rebuild()
  if (::mkdirat(dot, "index", 0700) < 0 && errno != EEXIST) return fail_errno();
  if (::mkdirat(dot, bucket.c_str(), 0700) < 0 && errno != EEXIST) return fail_errno();
  const std::string fresh = "tmp/index-" + hex;
  if (::unlinkat(dot, fresh.c_str(), 0) < 0 && errno != ENOENT) return fail_errno();
  if (::symlinkat(entry.expected.c_str(), dot, fresh.c_str()) < 0) return fail_errno();
  if (::renameat(dot, fresh.c_str(), dot, path.c_str()) < 0) return fail_errno();
  return {};
}

Result<void> write_counter(const BrickScan& scan, const ScannedDirectory& directory, uint32_t count) {
  wire::DirRecord record = *directory.record;
  record.subdirectories = count;
  auto fd = open_below(scan.root.get(), directory.path(), false);
  if (!fd) return fail(fd.error());
  return store::set_xattr(fd->get(), store::kXattrDir, store::encode_directory(record));
}

void repair_index(RepairPass& pass) {
  for (const auto& [ordinal, scan] : pass.bricks())
    for (const IndexEntry& entry : compare_index(*scan)) pass.note(*scan, "/.voldfs/index", write_index(*scan, entry));
}

void repair_index_and_counters(RepairPass& pass) {
  repair_index(pass);
  for (const auto& [ordinal, scan] : pass.bricks()) {
    if (!scan->whole) continue;  // a subdirectory that cannot be read counts all the same
    for (const auto& directory : scan->directories) {
      if (!directory->record) continue;
      const uint32_t count = count_subdirectories(*scan, *directory, pass.placement());
      if (count != directory->record->subdirectories)
        pass.note(*scan, directory->path(), write_counter(*scan, *directory, count));
    }
  }
}

using Scans = std::vector<std::unique_ptr<BrickScan>>;

// Runs steps, each on a scan that is up to date.
class Repair {
 public:
  Repair(const Scans& scans, const dht::VolumeMap& map) : first_(scans), map_(map) {}

  // True: it has changed something.
  bool run(void (*step)(RepairPass&)) {
    if (is_stopped_) return false;
    RepairPass pass(scans(), map_, failures_);
    step(pass);
    if (pass.has_changed()) rescan();
    return pass.has_changed();
  }
  // Whether what is not in the scans is surely not on the bricks, and the map is theirs. A root may lack its id.
  bool may_conclude() const {
    return std::ranges::all_of(bricks_in_service(scans(), map_), [this](const auto& brick) {
      const BrickScan* scan = brick.second;
      const dht::BrickEntry* entry = map_.brick(scan->identity.brick);
      const Id& root = scan->root_directory().id;
      return scan->whole && scan->identity.volume == map_.volume && entry && entry->ordinal == scan->identity.ordinal &&
             entry->generation == scan->identity.generation && (map_.task || !scan->identity.has_moves) &&
             (!scan->map || scan->map->version <= map_.version) && (root == kRootId || root.is_none());
    });
  }
  bool has_root_ids() const {
    return std::ranges::all_of(bricks_in_service(scans(), map_),
                               [](const auto& brick) { return brick.second->root_directory().id == kRootId; });
  }
  // Runs each step that concludes from what is missing once. True: one has changed something, or has tried to.
  bool run_round() {
    if (is_stopped_ || !may_conclude()) return false;
    failures_.clear();  // what has failed is tried again
    bool has_changed = false;
    for (const auto step : {repair_directory_ids, repair_file_ids, repair_records})
      has_changed |= may_conclude() && run(step);
    for (const auto step : {repair_copied_files, repair_shadows, repair_own_files, repair_homes, repair_stubs,
                            repair_home_paths, repair_orphans, repair_copy_paths, repair_copies})
      has_changed |= may_conclude() && has_root_ids() && run(step);
    return has_changed;
  }
  // A repair takes away the traces by which a brick notices damage, and bricks that are not named may have a part.
  void request_scrubs() {
    RepairPass pass(scans(), map_, failures_);
    if (pass.has_all_bricks()) return;
    for (const auto& [ordinal, scan] : pass.bricks())
      pass.note(*scan, "/.voldfs/changed", store::DamageWatch::request_scrub(scan->dot.get()));
  }
  void request_recounts() {
    RepairPass pass(scans(), map_, failures_);
    for (const auto& [ordinal, scan] : pass.bricks()) {
      if (::unlinkat(scan->dot.get(), store::kQuotaFileName, 0) != 0 && errno != ENOENT)
        pass.note(*scan, "/.voldfs/quotas", Result<void>(fail_errno()));
    }
  }
  // A leaving brick that has reported itself empty may have got a name or a home back. Its mover must look again.
  void forget_departures() {
    RepairPass pass(scans(), map_, failures_);
    for (const auto& [ordinal, scan] : pass.bricks()) {
      const dht::BrickEntry* entry = map_.brick(scan->identity.brick);
      if (!entry || entry->state != dht::BrickState::kLeaving) continue;
      if (::unlinkat(scan->dot.get(), "mover/report.json", 0) != 0 && errno != ENOENT)
        pass.note(*scan, "/.voldfs/mover/report.json", fail_errno());
    }
  }
  // Breaks the snapshots that stand in the way of the findings' repair.
  void give_up_snapshots(const Findings& findings) {
    uint32_t through = 0;
    for (const Finding& finding : findings) through = std::max(through, snapshots_broken_by_repair(finding));
    if (through == 0 || !may_conclude()) return;
    failures_ = break_snapshots(bricks_in_service(scans(), map_), through);
    rescan();
  }
  void sync() {
    RepairPass pass(scans(), map_, failures_);
    for (const auto& [ordinal, scan] : pass.bricks()) pass.note(*scan, "/", store::sync_names(scan->root.get()));
  }
  const Scans& scans() const { return latest_.empty() ? first_ : latest_; }
  bool has_changed() const { return !latest_.empty() || is_stopped_; }
  const Findings& failures() const { return failures_; }

 private:
  void rescan() {
    latest_.clear();
    for (const auto& scan : first_) {
      auto again = rescan_brick(*scan);
      if (!again) {
        failures_.push_back({Severity::kError, "repair", scan->path, "/", again.error(), false});
        latest_.clear();
        is_stopped_ = true;
        return;
      }
      latest_.push_back(std::move(*again));
    }
  }

  const Scans& first_;  // holds the locks
  const dht::VolumeMap& map_;
  Scans latest_;
  Findings failures_;
  bool is_stopped_ = false;
};

// Marks the findings that are gone, and adds those that are new.
void compare_findings(const Repair& repair, const dht::VolumeMap& map, Findings& findings) {
  Findings left = check_all(repair.scans(), map);
  left.insert(left.end(), repair.failures().begin(), repair.failures().end());
  const auto key = [](const Finding& finding) {
    return std::tuple(finding.severity, finding.kind, finding.brick, finding.path);
  };
  std::set<decltype(key(Finding{}))> before, after;
  for (const Finding& finding : left) after.insert(key(finding));
  for (Finding& finding : findings) {
    before.insert(key(finding));
    finding.repaired = !after.contains(key(finding));
  }
  for (Finding& finding : left)
    if (before.insert(key(finding)).second) findings.push_back(std::move(finding));
}

// Null: no attempt of a mover holds anything.
const BrickScan* find_held_brick(const Scans& scans, const dht::VolumeMap& map) {
  for (const auto& [ordinal, scan] : bricks_in_service(scans, map))
    if (!scan->holds.empty()) return scan;
  return nullptr;
}

// What a brick needs in order to start. The steps of a journal rely on everything else being as it was.
void repair_outside_of_tree(Repair& repair) {
  if (repair.may_conclude() && repair.has_root_ids()) repair.run(repair_dot_files);
  repair.run(repair_index);
}

void repair_beside_snapshots(Repair& repair) {
  if (repair.may_conclude() && repair.has_root_ids()) repair.run(repair_dot_files);
  repair.run(repair_index_and_counters);
}

void repair_everything(Repair& repair) {
  // A directory gets its record, a file in it its id, an orphan makes way, gets its stub, and a backup hears of that.
  constexpr int kRoundsMax = 8;
  if (!repair.may_conclude()) repair.run(repair_file_ids);
  for (int round = 0; round < kRoundsMax; ++round)
    if (!repair.run_round()) break;
  repair.run(repair_index_and_counters);
}

}  // namespace

void repair(const Scans& scans, const dht::VolumeMap& map, Findings& findings, Snapshots snapshots) {
  Repair repair(scans, map);
  const BrickScan* const held = find_held_brick(scans, map);
  if (!held && snapshots == Snapshots::kMayBreak) repair.give_up_snapshots(findings);
  if (held) repair_outside_of_tree(repair);
  else if (has_sound_snapshots(bricks_in_service(scans, map))) repair_beside_snapshots(repair);
  else repair_everything(repair);
  if (repair.has_changed()) {
    repair.request_scrubs();
    repair.request_recounts();
    repair.forget_departures();
    repair.sync();
    compare_findings(repair, map, findings);
  }
  if (held)
    findings.push_back(
        {Severity::kPending, "repair", held->path, "/",
         "has an unfinished rebalance operation, so no files or directories were repaired. Start the volume, wait "
         "until the operation has finished, and repair again",
         false});
}

}  // namespace voldfs::check
