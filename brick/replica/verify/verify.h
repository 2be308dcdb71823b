#pragma once

#include <atomic>
#include <functional>
#include <set>
#include <vector>

#include "brick/replica/heal/heal_host.h"
#include "brick/replica/verify/comparison_group.h"
#include "brick/replica/verify/limits.h"

namespace voldfs::replica {

// Counts what verify() has compared. Other threads may read the counters while it runs.
struct VerifyProgress {
  std::atomic<uint64_t> inodes = 0, bytes = 0;
};

// Selects what verify() compares, and how.
struct VerifyScope {
  Depth depth = Depth::kAll;
  // The inodes with keys in [from, limit) are compared.
  InodeKey from = store::kRootKey, limit = kEndOfKeys;
  // The offset at which to resume in the file `from`. The data before it has matched in an earlier call.
  uint64_t from_offset = 0;
  // If this is not empty, only these inodes are compared. Otherwise the keys come from the primary's inode index.
  std::set<InodeKey> keys{};
  // The byte range to compare in each file. It must cover the whole file if `has_all_copies` is set.
  uint64_t begin = 0, end = Item::kToEnd;
  // If true, a mismatch is ignored if the primary's copy changes between two readings. That avoids freezing the updates
  // for files that are in use. The secondaries still check each update against their copies.
  bool skips_busy = false;
  // Whether to fill in Difference::evidence. That may read all data of the inodes that differ.
  bool collects_evidence = true;
  // With Depth::kUndigested, a file's data is read only if the file has not changed for this long.
  int64_t quiet_seconds = kQuietSeconds;
  // Whether the group contains every data replica of the set. Only then are matching digests stored as evidence for
  // later comparisons. An inode that another program has modified directly in any brick is then also compared
  // completely, whatever the depth, and is marked as verified if all copies match.
  bool has_all_copies = false;
  // Says whether to continue, to stop after the current inode, or to stop at once.
  enum class Pace : uint8_t { kGoOn, kEndAfterInode, kEndNow };
  // Called between two batches of reads, with the position from which the comparison could be resumed. It may be empty.
  std::function<Pace(const WalkCursor&)> pace{};
};

// The result of verify().
struct Comparison {
  // The inodes whose copies differ, in ascending order of their keys.
  std::vector<Difference> differences;
  // The inodes before this key have been compared. It is kEndOfKeys if the whole scope is done.
  InodeKey end = kEndOfKeys;
  // The first inode that was skipped because of an error that is no sign of damage. If VerifyScope::keys is not empty,
  // such an error makes verify() fail instead.
  std::optional<std::pair<InodeKey, Error>> skipped{};
};

// Compares the copies of the replicas in `group`, and returns the inodes that differ. The caller decides which copy is
// right (see copy_ranking.h), and repairs the others. The function runs on the primary, whose files are `tree`. It
// blocks the calling thread and lowers its I/O priority.
//
// Clients keep changing the files meanwhile, so a mismatch may be an update that a secondary has not applied yet. A
// mismatch therefore counts only if it persists while `host` briefly freezes the updates, or, in a directory, among the
// names that have not changed (see name_comparison.h).
//
// The function returns early after about kDifferencesMax differences, so its memory use does not depend on the size of
// the tree. Call it again from Comparison::end to continue. It fails with ECANCELED if a replica leaves or the term
// ends during such a check, with ETIMEDOUT if the freezes are too short for the check, or with the error of a link or
// disk.
Result<Comparison> verify(Tree& tree, ComparisonGroup& group, HealHost& host, VerifyProgress& progress,
                          const VerifyScope& scope = {});

}  // namespace voldfs::replica
