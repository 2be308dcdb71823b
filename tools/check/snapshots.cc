#include "tools/check/snapshots.h"

#include <algorithm>
#include <array>
#include <system_error>

#include "brick/base/disk/listing.h"
#include "brick/store/past/list_file.h"
#include "brick/store/past/records.h"
#include "tools/check/snapshot_records.h"

namespace voldfs::check {
namespace {

namespace past = store::past;

constexpr std::string_view kPastPath = "/.voldfs/past/";

Finding about_past(const BrickScan& scan, Severity severity, const char* kind, const std::string& name,
                   const std::string& sentence) {
  return {severity, kind, scan.path, std::string(kPastPath) + name, sentence, false};
}

// This does not use Layers::load(), which would replace a lost list. Before the first layer exists, the list may be
// incomplete.
Result<past::LayerSet> read_layers(const BrickScan& scan) {
  past::LayerSet set;
  const auto listed = past::unless_absent(each_entry(scan.dot.get(), past::kFolder, [&set](const dirent& entry) {
    if (const auto number = past::parse_number(entry.d_name); number && *number < UINT32_MAX)
      set.all.push_back(std::make_shared<past::Layer>(static_cast<uint32_t>(*number)));
    return true;
  }));
  if (!listed) return fail(listed.error());
  std::ranges::sort(set.all, {}, &past::Layer::number);
  const auto list = past::read_list(scan.dot.get());
  if (!list && !set.all.empty()) return fail(list.error());
  set.list = list.value_or(SnapshotList());
  return set;
}

void expect_layer(const BrickScan& scan, const past::LayerSet& set, const Snapshot& snapshot, Findings& findings) {
  if (snapshot.last_ordinal >= scan.identity.ordinal && set.between(snapshot.number, snapshot.number + 1).empty())
    findings.push_back(about_past(scan, Severity::kError, "snapshot-layer", std::to_string(snapshot.number),
                                  "is missing, and the snapshot " + snapshot.name + " and all earlier ones need it"));
}

}  // namespace

Findings check_snapshots(const BrickScan& scan) {
  const auto set = read_layers(scan);
  if (!set)
    return {about_past(scan, Severity::kError, "snapshot-list", "list",
                       "cannot be read: " + std::generic_category().message(set.error().code))};
  Findings findings = check_snapshot_records(scan, *set);
  const auto note = [&](const char* kind, uint32_t number, const std::string& sentence) {
    findings.push_back(about_past(scan, Severity::kNote, kind, std::to_string(number), sentence));
  };
  for (const Snapshot& snapshot : set->list.snapshots) {
    if (!set->list.is_broken(snapshot.number)) expect_layer(scan, *set, snapshot, findings);
    else
      note("snapshot-broken", snapshot.number,
           "belongs to the broken snapshot " + snapshot.name + ". Delete that snapshot");
  }
  for (const auto& layer : set->all) {
    if (set->list.find(layer->number) != nullptr) continue;
    note("snapshot-unlisted", layer->number,
         set->list.is_deleted(layer->number) ? "belongs to a deleted snapshot, whose space has not been freed yet"
                                             : "belongs to a snapshot that was being taken");
  }
  return findings;
}

// check_snapshots() reports what is wrong by a brick's own list.
Findings check_snapshot_lists(const BricksByOrdinal& bricks) {
  std::vector<std::pair<const BrickScan*, past::LayerSet>> sets;
  SnapshotList merged;
  for (const auto& [ordinal, scan] : bricks)
    if (auto set = read_layers(*scan)) merged.merge(sets.emplace_back(scan, std::move(*set)).second.list);
  Findings findings;
  for (const auto& [scan, set] : sets) {
    if (set.list == merged) continue;
    findings.push_back(about_past(*scan, Severity::kNote, "snapshot-list", "list", "differs from another brick's"));
    for (const Snapshot& snapshot : merged.snapshots) {
      if (merged.is_broken(snapshot.number)) continue;
      const Snapshot* own = set.list.find(snapshot.number);
      if (own == nullptr) expect_layer(*scan, set, snapshot, findings);
      else if (own->id != snapshot.id)
        findings.push_back(about_past(*scan, Severity::kError, "snapshot-list", std::to_string(own->number),
                                      "belongs to " + own->name + ", and on another brick to " + snapshot.name));
    }
  }
  return findings;
}

// A brick that has lost its list breaks its snapshots when it starts.
bool has_sound_snapshots(const BricksByOrdinal& bricks) {
  return std::ranges::any_of(bricks, [](const auto& brick) {
    const auto set = read_layers(*brick.second);
    return set ? !set->active().empty() : set.error().code != ENOENT && set.error().code != EBADMSG;
  });
}

uint32_t snapshots_broken_by_repair(const Finding& finding) {
  // No snapshot depends on what the repair of these changes, or they are never repaired.
  constexpr std::array kHarmless{"index", "subdirectories", "secret", "map",      "open",
                                 "tmp",   "transaction",    "volume", "ring",     "layout",
                                 "mover", "unreadable",     "gone",   "outdated", "replica"};
  // The bricks complete pending operations themselves, and write snapshot records when they do.
  if (finding.severity != Severity::kError || finding.repaired || std::ranges::count(kHarmless, finding.kind) != 0)
    return 0;
  if (!finding.path.starts_with(kPastPath)) return finding.kind == "repair" ? 0 : kAllSnapshots;
  const std::string below = finding.path.substr(kPastPath.size());
  return static_cast<uint32_t>(past::parse_number(below.substr(0, below.find('/'))).value_or(0));
}

Findings break_snapshots(const BricksByOrdinal& bricks, uint32_t through) {
  Findings failures;
  for (const auto& brick : bricks) {
    const BrickScan& scan = *brick.second;
    const auto marked = read_layers(scan).and_then([&](past::LayerSet set) -> Result<void> {
      const uint32_t last = std::min(through, std::max(set.newest(), set.list.next - 1));  // spares future snapshots
      if (set.list.is_broken(last)) return {};
      set.list.broken_through = last;
      return past::write_list(scan.dot.get(), set.list);
    });
    if (!marked && has_sound_snapshots({brick}))
      failures.push_back(about_past(scan, Severity::kError, "repair", "list",
                                    "cannot be changed, so no file or directory is repaired: " +
                                        std::generic_category().message(marked.error().code)));
  }
  return failures;
}

}  // namespace voldfs::check
