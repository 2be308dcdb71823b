#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "brick/base/id.h"
#include "brick/replica/verify/probe.h"

// When the replicas' copies of an inode differ, rank_copies() decides which of them are intact (docs/design/damage.md,
// "Comparing and repairing"). verify() produces a Difference, DamageResponse ranks it, and the damage policy chooses a
// repair from the resulting marks.
//
// A simple majority is not enough. A set may have only two copies, a heal may have duplicated a damaged copy, and an
// administrator may have made the same mistake on several bricks. The ranking therefore groups equal copies, and
// compares the groups by several criteria. Nothing in this file performs I/O.
namespace voldfs::replica {

// The result of checking a copy against the digests that its replica stored when all copies last matched. It is
// kUnknown if there are no digests, or if the inode has changed since.
enum class DigestCheck : uint8_t { kMismatch = 0, kUnknown = 1, kMatch = 2 };

// What a replica knows about its copy of an inode, apart from the copy's content.
struct Evidence {
  DigestCheck digest_check = DigestCheck::kUnknown;
  // Identifies the replica from which a heal has copied the inode, as in DigestTable::Note. It is 0 if no heal has
  // changed the inode since all copies last matched.
  uint64_t origin = 0;
  Mark mark = Mark::kNone;  // The damage mark that the copy already has.
  bool needs_fsck = false;  // The kernel has refused a repair, so another heal would be useless.
  std::string path{};
};

// A part of an inode whose digests differ. `readings` has an element for each replica, with the primary first.
struct Mismatch {
  Probe probe;
  std::vector<Reading> readings;
};

// An inode whose copies differ. `evidence` has an element for each replica, with the primary first.
struct Difference {
  InodeKey inode;
  std::vector<Mismatch> mismatches{};
  std::vector<Evidence> evidence{};

  // Returns the inode's path from the first replica that knows it.
  std::string path() const;
  // Returns which part differs: "attributes", "entries" or "data".
  const char* what() const;
  // Returns whether the inode is a directory whose copies differ only in their mtime.
  bool is_only_of_mtime() const;
};

// The criteria by which one group of equal copies beats another, in order of priority. The first criterion on which two
// groups differ decides.
enum class Criterion : uint8_t {
  // At least one copy is free of damage marks. In addition, if a stored digest contradicts the group's content, another
  // one confirms it.
  kNotKnownDamaged,
  // At least one copy was not modified out of band, that is, by another program directly in the brick. This comes
  // before the votes, because that program may have made the same change on several bricks.
  kAnyUnmodified,
  // The group has more copies. A copy that a heal has made counts only if it differs from the heal's source.
  kVotes,
  // A stored digest matches the group's content.
  kConfirmed,
  // No copy in the group was modified out of band.
  kAllUnmodified,
  // The directory has more entries, because damage loses entries. For /lost+found, where fsck puts them, fewer is
  // better.
  kEntries,
  // The administrator has named a replica in the group as the source.
  kChosen,
  kCount,
};

// Returns the damage mark that each copy should get, in the order of `voters`. Intact copies get Mark::kNone. If no
// copy wins in every part of the inode, all readable copies get Mark::kTied. `source` is the replica that the
// administrator has chosen to win a tie, or a null Id. Only tests pass `ignored`, to show that each criterion is
// needed.
std::vector<Mark> rank_copies(const Difference& difference, std::span<const Id> voters, const Id& source,
                              Criterion ignored = Criterion::kCount);

// A difference together with its ranking.
struct RankedDifference {
  Difference difference;
  std::vector<Mark> marks;  // The result of rank_copies(). The primary has the index 0.

  // Returns whether the primary's copy is wrong and another replica has an intact one.
  bool has_primary_lost() const { return marks[0] != Mark::kNone && std::ranges::count(marks, Mark::kNone) != 0; }
  // Returns whether a heal from the replica with the index `source` would repair the copy of the replica `target`.
  bool repairs(size_t source, size_t target) const {
    return marks[source] == Mark::kNone && marks[target] != Mark::kNone && !difference.evidence[target].needs_fsck;
  }
};

}  // namespace voldfs::replica
