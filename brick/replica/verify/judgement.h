#pragma once

#include <string>
#include <vector>

#include "brick/base/id.h"
#include "brick/replica/verify/probe.h"

// Which copies of an inode are sound (docs/design/damage.md). No I/O.
namespace voldfs::replica {

// What a replica's stored digests say of its copy of an inode.
enum class Standing : uint8_t { kRefuted = 0, kUnknown = 1, kConfirmed = 2 };

// What a replica knows of its copy of an inode, apart from the copy itself.
struct Evidence {
  Standing standing = Standing::kUnknown;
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
  const char* what() const;  // "attributes", "entries" or "data"
};

// Returns the mark that each copy deserves: kNone for the sound ones, of which there may be none. `source` is the
// administrator's choice for a tie, or none.
std::vector<Mark> judge(const Difference& difference, std::span<const Id> voters, const Id& source);

}  // namespace voldfs::replica
