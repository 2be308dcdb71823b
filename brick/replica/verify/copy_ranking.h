#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "brick/base/id.h"
#include "brick/replica/verify/probe.h"

// Which copies of an inode are sound (docs/design/damage.md). No I/O.
namespace voldfs::replica {

// What a replica's stored digests say of its copy of an inode.
enum class DigestCheck : uint8_t { kMismatch = 0, kUnknown = 1, kMatch = 2 };

// What a replica knows of its copy of an inode, apart from the copy itself.
struct Evidence {
  DigestCheck digest_check = DigestCheck::kUnknown;
  uint64_t origin = 0;  // as in DigestTable::Note
  Mark mark = Mark::kNone;
  bool needs_fsck = false;
  std::string path{};
};

struct Mismatch {
  Probe probe;
  std::vector<Reading> readings;
};

// An inode whose copies differ. The lists have an element for each replica, and the primary comes first.
struct Difference {
  InodeKey inode;
  std::vector<Mismatch> mismatches{};
  std::vector<Evidence> evidence{};

  std::string path() const;
  const char* what() const;       // "attributes", "entries" or "data"
  bool is_only_of_mtime() const;  // of a directory
};

// What makes one group of equal copies better than another. The first that tells two groups apart decides.
enum class Criterion : uint8_t {
  kNotKnownDamaged,  // No stored digest refutes it, and not all of its copies are marked.
  kAnyUnmodified,    // Another program may have made the same change on several bricks, so this comes before the votes.
  kVotes,
  kConfirmed,  // by a stored digest
  kAllUnmodified,
  kEntries,  // Damage loses entries, and fsck gathers them in lost+found.
  kChosen,   // by the administrator
  kCount,
};

// Returns the mark that each copy deserves: kNone for the sound ones, of which there may be none. `source` is the
// administrator's choice for a tie, or none. Only the test has a criterion `ignored`, to show that it is needed.
std::vector<Mark> rank_copies(const Difference& difference, std::span<const Id> voters, const Id& source,
                              Criterion ignored = Criterion::kCount);

struct RankedDifference {
  Difference difference;
  std::vector<Mark> marks;  // as rank_copies() gives them

  bool has_primary_lost() const { return marks[0] != Mark::kNone && std::ranges::count(marks, Mark::kNone) != 0; }
  // Whether a heal from the one replica would repair the other's copy.
  bool repairs(size_t source, size_t target) const {
    return marks[source] == Mark::kNone && marks[target] != Mark::kNone && !difference.evidence[target].needs_fsck;
  }
};

}  // namespace voldfs::replica
