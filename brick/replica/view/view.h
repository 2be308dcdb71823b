#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "brick/base/id.h"

namespace voldfs::replica {

// A term is the number of an election. Its bits from this one upward hold the generation, which increases when an
// administrator promotes a replica by force. Every term of a later generation is thus higher than all earlier terms.
inline constexpr unsigned kGenerationShift = 45;

inline uint32_t generation_of(uint64_t term) { return static_cast<uint32_t>(term >> kGenerationShift); }

// Identifies a view within one replica set. Views are ordered by term, and then by number.
struct ViewStamp {
  uint64_t term = 0, number = 0;

  auto operator<=>(const ViewStamp&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// The agreed configuration of a replica set: which replica is the primary, which replicas have all acknowledged data,
// and which ones vote on the next view (docs/design/views.md). The primary proposes a new view whenever one of these
// changes, and every replica stores the newest view that it has accepted.
//
// Replicas are identified by voter ids. A replica gets a new voter id whenever it is initialized, so that an empty disk
// is never mistaken for the replica that had the data and made the promises.
struct View {
  Id lineage;           // A random id from the creation of the set. Other lineages are ignored.
  uint64_t term = 0;    // Each term has at most one primary.
  uint64_t number = 0;  // Increases with every view, also across terms.
  Id primary;
  // The in-sync list: the replicas that every reply waits for, including the primary. Being "in sync" means being on
  // this list, and not merely having the same data. Only these replicas can be elected. They need not be voters.
  std::vector<Id> in_sync;
  std::vector<Id> voters;
  // The previous voters while the voters are being changed, and otherwise empty. A quorum is then needed in both lists.
  std::vector<Id> old_voters;
  uint32_t min_in_sync = 1;  // The primary sends no reply while fewer replicas are in sync.
  // The set uses this id where a brick without replicas uses its server's boot id. The id changes when unsynced writes
  // may have been lost, which tells clients about the loss.
  Id boot;
  bool owes_scrub = false;  // True if names may have been lost, so that the set needs a scrub (an online fsck).
  Id founder;               // The first primary of this generation. It distinguishes two forced promotions.

  uint32_t generation() const { return generation_of(term); }
  ViewStamp stamp() const { return {term, number}; }
  bool is_in_sync(const Id& replica) const { return std::ranges::count(in_sync, replica) != 0; }
  bool is_voter(const Id& replica) const {
    return std::ranges::count(voters, replica) != 0 || std::ranges::count(old_voters, replica) != 0;
  }

  friend bool operator==(const View&, const View&) = default;
};

// Returns true if the primary is on the in-sync list, there is a voter, min_in_sync is at least 1, and no list is too
// long or contains a zero or duplicate id.
bool is_well_formed(const View& view);

// Formats the view for logs, with abbreviated ids.
std::string to_string(const View& view);

}  // namespace voldfs::replica
