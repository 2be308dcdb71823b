#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

#include "brick/base/id.h"

namespace voldfs {

// Of one set: three, and as many that replace them.
inline constexpr size_t kReplicasMax = 6;

// One replica of a brick, as the volume map lists it.
struct ReplicaEntry {
  Id id;
  std::string node;
  std::string host;  // address literal
  uint16_t port = 0;
  std::string unix_socket;  // empty: none
  std::string path;
  bool is_witness = false;  // it votes, and stores no files
  bool is_leaving = false;  // the set drops it once the others have joined

  friend bool operator==(const ReplicaEntry&, const ReplicaEntry&) = default;
};

// A replica votes under an id that is new with every initialization, because an empty disk has forgotten its promises.
// The first half of this voter id is that of the id in the map.
inline constexpr size_t kReplicaPrefixBytes = 8;

inline Id make_voter_id(const Id& id_in_map) {
  Id voter = Id::random();
  std::copy_n(id_in_map.bytes.begin(), kReplicaPrefixBytes, voter.bytes.begin());
  return voter;
}

// Whether two ids, each of a voter or from the map, belong to the same entry of the map.
inline bool is_same_replica(const Id& left, const Id& right) {
  return std::equal(left.bytes.begin(), left.bytes.begin() + kReplicaPrefixBytes, right.bytes.begin());
}

}  // namespace voldfs
