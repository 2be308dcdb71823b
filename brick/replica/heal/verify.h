#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/heal/heal_host.h"
#include "brick/replica/net/link.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

class Tree;

struct Difference {
  std::string path;         // from the brick's root
  std::string what;         // "attributes", "entries" or "data"
  std::vector<Item> items;  // for Journal::invalidate(); an entry without a name stands for all of its directory
  std::vector<int> copies;  // for the primary and then each link; equal copies have equal numbers
};

struct VerifyProgress {
  std::atomic<uint64_t> inodes = 0, bytes = 0;
};

// At the primary: compares its tree with those of the in-sync replicas that run be_verified(), while the trees change.
// Both ends read at low I/O priority. It ends early after about kDifferencesMax items.
Explained<std::vector<Difference>> verify(Tree& tree, std::span<Link* const> links, HealHost& host,
                                          VerifyProgress& progress);
Explained<void> be_verified(Tree& tree, Link& link);

}  // namespace voldfs::replica
