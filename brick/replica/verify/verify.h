#pragma once

#include <atomic>
#include <functional>
#include <set>
#include <vector>

#include "brick/replica/heal/heal_host.h"
#include "brick/replica/verify/limits.h"
#include "brick/replica/verify/comparison_group.h"

namespace voldfs::replica {

struct VerifyProgress {
  std::atomic<uint64_t> inodes = 0, bytes = 0;
};

struct VerifyScope {
  Depth depth = Depth::kAll;
  InodeKey from = store::kRootKey, limit = kEndOfKeys;
  uint64_t from_offset = 0;                // in the file `from`, whose start has matched earlier
  std::set<InodeKey> keys{};               // empty: those of the primary's index
  uint64_t begin = 0, end = Item::kToEnd;  // of the data; all of it with has_all_copies
  // What changes at the primary between two looks is left to the checks of its updates, and holds up no client.
  bool skips_busy = false;
  bool collects_evidence = true;  // gathers the evidence for each difference, which may read all of its data
  int64_t quiet_seconds = kQuietSeconds;
  // The panel has every data replica of the set. Only then does a match prove enough to be stored. An inode
  // that is touched anywhere is then compared entirely, whatever the depth.
  bool has_all_copies = false;
  enum class Pace : uint8_t { kGoOn, kEndAfterInode, kEndNow };
  // Is called between two requests, with the place before which nothing is left to do. May be empty.
  std::function<Pace(const WalkCursor&)> pace{};
};

struct Comparison {
  std::vector<Difference> differences;  // ascending
  InodeKey end = kEndOfKeys;            // of the inodes that were compared; kEndOfKeys: all of the scope
  // The first inode that was left out for an error that is no damage. With VerifyScope::keys such an error ends all.
  std::optional<std::pair<InodeKey, Error>> skipped{};
};

// At the primary: compares the copies of the panel while they change, at low I/O priority. It ends early after about
// kDifferencesMax differences. Its memory does not depend on the size of the tree.
Result<Comparison> verify(Tree& tree, ComparisonGroup& group, HealHost& host, VerifyProgress& progress,
                          const VerifyScope& scope = {});

}  // namespace voldfs::replica
