#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "brick/base/id.h"

namespace voldfs::replica {

// A term holds its generation in the bits from here on.
inline constexpr unsigned kGenerationShift = 45;

inline uint32_t generation_of(uint64_t term) { return static_cast<uint32_t>(term >> kGenerationShift); }

// Names a view within its lineage, and orders views.
struct ViewStamp {
  uint64_t term = 0, number = 0;

  auto operator<=>(const ViewStamp&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// Who leads a replica set, who has its data, and who decides on the next view. All replicas are named by voter ids.
struct View {
  Id lineage;           // random, from the founding of the set; replicas of another lineage are ignored
  uint64_t term = 0;    // has at most one primary
  uint64_t number = 0;  // grows with every view, also across terms
  Id primary;
  std::vector<Id> in_sync;  // holds the primary; they need not be voters
  std::vector<Id> voters;
  std::vector<Id> old_voters;  // not empty while the voters change: a quorum then needs both lists
  uint32_t min_in_sync = 1;
  Id boot;  // stands in for the host's boot id
  bool owes_scrub = false;
  Id founder;  // the first primary of this generation; tells two forced promotions apart

  uint32_t generation() const { return generation_of(term); }
  ViewStamp stamp() const { return {term, number}; }
  bool is_in_sync(const Id& replica) const { return std::ranges::count(in_sync, replica) != 0; }
  bool is_voter(const Id& replica) const {
    return std::ranges::count(voters, replica) != 0 || std::ranges::count(old_voters, replica) != 0;
  }

  friend bool operator==(const View&, const View&) = default;
};

// Whether the primary is in sync, there is a voter, and no list is too long or names a replica twice.
bool is_well_formed(const View& view);

// For logs.
std::string to_string(const View& view);

}  // namespace voldfs::replica
