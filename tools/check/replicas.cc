#include "tools/check/replicas.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <system_error>
#include <utility>

#include "brick/replica/log/journal.h"
#include "brick/replica/log/note_recovery.h"
#include "brick/replica/tree/tree.h"
#include "brick/store/disk/state/boot.h"
#include "tools/check/check_brick.h"
#include "tools/check/compare.h"
#include "tools/check/roster.h"

namespace voldfs::check {
namespace {

using replica::Condition;

bool are_of_one_brick(const BrickScan& left, const BrickScan& right) {
  return left.identity.brick == right.identity.brick && left.identity.generation == right.identity.generation;
}

// The first of `scans` that belongs to the same brick as `scan`. Null: none does.
const BrickScan* find_of_same_brick(const Selection::Scans& scans, const BrickScan& scan) {
  const auto found = std::ranges::find_if(scans, [&scan](const auto& each) { return are_of_one_brick(*each, scan); });
  return found == scans.end() ? nullptr : found->get();
}

// Its place in the order of preference. kReplicasMax: the map lists other replicas, and not this one.
size_t rank_in_map(const BrickScan& scan, const dht::VolumeMap& map) {
  const dht::BrickEntry* brick = map.brick(scan.identity.brick);
  if (brick == nullptr || brick->replicas.empty()) return 0;
  for (size_t rank = 0; rank < brick->replicas.size(); ++rank)
    if (is_same_replica(brick->replicas[rank].id, scan.identity.replica)) return rank;
  return kReplicasMax;
}

bool is_current_replica(const BrickScan& scan, const Selection::Scans& scans, const dht::VolumeMap& map) {
  if (!scan.view || scan.tree_state.condition == Condition::kUnusable || rank_in_map(scan, map) == kReplicasMax)
    return false;
  const replica::View* newest = &*scan.view;
  for (const auto& other : scans) {
    if (!are_of_one_brick(*other, scan)) continue;
    if (!other->is_replica()) return false;  // the brick has become a plain one again
    const auto& view = other->view;
    if (view && view->lineage == newest->lineage && view->stamp() > newest->stamp()) newest = &*view;
  }
  return newest->is_in_sync(scan.identity.replica);
}

// Whether the named voters are a majority. Then one of them has every view that was ever in force.
bool is_view_certain(const BrickScan& scan, const Selection& selection) {
  if (!scan.view) return false;
  const auto is_named = [&selection](const Id& voter) {
    for (const auto* scans : {&selection.bricks, &selection.in_sync, &selection.outdated, &selection.witnesses})
      for (const auto& each : *scans)
        if (each->identity.replica == voter && each->view) return true;
    return false;
  };
  const auto has_majority = [&is_named](const std::vector<Id>& voters) {
    return voters.empty() || 2 * static_cast<size_t>(std::ranges::count_if(voters, is_named)) > voters.size();
  };
  return has_majority(scan.view->voters) && has_majority(scan.view->old_voters);
}

Explained<void> mark_for_full_heal(const BrickScan& scan, Condition at_best) {
  const auto tree = replica::Tree::open(scan.root.get(), scan.dot.get());
  if (!tree) return explain(scan.path + ": " + tree.error());
  const auto journal = replica::Journal::open(**tree, store::boot_of(scan.root.get(), {}));
  if (!journal) return explain(scan.path + ": " + journal.error());
  if (const auto noted = replica::note_all_out_of_band_changes(**tree); !noted)
    return explain("The index of " + scan.path + " cannot be read: " +
                   std::generic_category().message(noted.error().code) + ". Nothing was repaired.");
  (*journal)->invalidate(at_best, {});
  (*journal)->demand_full_heal();
  if (const auto closed = (*journal)->close(); !closed)
    return explain("The logs of " + scan.path + " cannot be written: " +
                   std::generic_category().message(closed.error().code) + ". Nothing was repaired.");
  return {};
}

Finding about_replica(const BrickScan& scan, Severity severity, const char* kind, std::string sentence) {
  return {severity, kind, scan.path, "/", std::move(sentence), false};
}

}  // namespace

Selection select_bricks(Selection::Scans scans, const dht::VolumeMap& map) {
  std::vector<bool> is_current;
  for (const auto& scan : scans) is_current.push_back(is_current_replica(*scan, scans, map));
  Selection selection;
  Selection::Scans candidates;
  for (size_t i = 0; i < scans.size(); ++i) {
    if (scans[i]->identity.is_witness) selection.witnesses.push_back(std::move(scans[i]));
    else if (!scans[i]->is_replica()) selection.bricks.push_back(std::move(scans[i]));
    else (is_current[i] ? candidates : selection.outdated).push_back(std::move(scans[i]));
  }
  const auto is_better = [&map](const auto& left, const auto& right) {
    if (left->tree_state != right->tree_state) return left->tree_state > right->tree_state;
    return rank_in_map(*left, map) < rank_in_map(*right, map);
  };
  std::ranges::stable_sort(candidates, is_better);
  std::ranges::stable_sort(selection.outdated, is_better);
  for (auto& scan : candidates) {
    const bool is_first = find_of_same_brick(selection.bricks, *scan) == nullptr;
    (is_first ? selection.bricks : selection.in_sync).push_back(std::move(scan));
  }
  return selection;
}

Explained<void> check_distinct(const Selection& selection, const dht::VolumeMap& map) {
  for (const auto& scan : selection.bricks) {
    const BrickScan* const first = find_of_same_brick(selection.bricks, *scan);
    if (first != scan.get() && !is_retired(*scan, map))
      return explain(first->path + " and " + scan->path +
                     " are copies of the same brick. Specify only the one that the volume uses.");
  }
  return {};
}

Findings fall_back_on_outdated(Selection& selection) {
  Findings findings;
  for (auto& scan : selection.outdated) {
    if (find_of_same_brick(selection.bricks, *scan) != nullptr) continue;
    findings.push_back(about_replica(*scan, Severity::kPending, "out-of-sync",
                                     "is not in sync with its set, so its files may be old or incomplete"));
    selection.bricks.push_back(std::move(scan));
  }
  std::erase(selection.outdated, nullptr);
  return findings;
}

Findings check_other_replicas(const Selection& selection) {
  Findings findings;
  for (const auto& scan : selection.in_sync) std::ranges::move(check_brick(*scan), std::back_inserter(findings));
  const auto leave_out = [&findings](const BrickScan& scan, Severity severity, const char* kind, const char* why) {
    findings.push_back(about_replica(scan, severity, kind, why));
    std::ranges::copy_if(scan.findings, std::back_inserter(findings),
                         [](const Finding& finding) { return finding.kind == "replica"; });
  };
  for (const auto& scan : selection.outdated)
    leave_out(*scan, Severity::kPending, "out-of-sync", "is not in sync with its set, and is not checked");
  for (const auto& scan : selection.witnesses)
    leave_out(*scan, Severity::kNote, "witness", "is an arbiter, which stores no files");
  return findings;
}

Explained<Findings> compare_sets(const Selection& selection) {
  Findings findings;
  std::vector<const BrickScan*> compared;
  for (const auto* copies : {&selection.in_sync, &selection.outdated}) {
    for (const auto& copy : *copies) {
      const BrickScan* reference = find_of_same_brick(selection.bricks, *copy);
      if (reference == nullptr) reference = find_of_same_brick(selection.outdated, *copy);
      if (reference == copy.get()) continue;
      compared.insert(compared.end(), {reference, copy.get()});
      const Findings differences = compare_trees(reference->path, copy->path);
      findings.insert(findings.end(), differences.begin(), differences.end());
      if (!differences.empty() &&
          (copy->tree_state != reference->tree_state || copy->tree_state.condition != Condition::kExact))
        findings.push_back(about_replica(*copy, Severity::kNote, "position",
                                         "may have stopped at a different update than " + reference->path +
                                             ". Such differences are healed when the replica set starts"));
    }
  }
  for (const auto* scans : {&selection.bricks, &selection.outdated})
    for (const auto& scan : *scans)
      if (std::ranges::count(compared, scan.get()) == 0)
        return explain("--compare requires a second data replica of " + scan->path + ".");
  if (compared.empty()) return explain("--compare requires data replicas. An arbiter stores no files.");
  return findings;
}

Explained<Findings> prepare_sets_for_repair(const Selection& selection) {
  for (const auto& scan : selection.bricks)
    if (scan->is_replica() && selection.bricks.size() > 1 && !is_view_certain(*scan, selection))
      return explain("Cannot determine from the specified directories whether " + scan->path +
                     " is in sync. Specify a majority of its replica set, or repair one brick at a time.");
  // These go first: until the last step, an interrupted run leaves the best replica the best candidate.
  for (const auto& scan : selection.in_sync)
    if (auto marked = mark_for_full_heal(*scan, Condition::kLostCache); !marked) return explain(marked.error());
  Findings findings;
  for (const auto& scan : selection.bricks) {
    if (!scan->is_replica()) continue;
    if (auto marked = mark_for_full_heal(*scan, Condition::kInexact); !marked) return explain(marked.error());
    findings.push_back(about_replica(*scan, Severity::kNote, "full-heal",
                                     "is repaired, so the next heal of its set compares all files. Also repair the "
                                     "data replicas that you did not specify, or that heal may undo the repair"));
  }
  return findings;
}

}  // namespace voldfs::check
