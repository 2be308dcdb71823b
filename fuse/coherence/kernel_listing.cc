#include "fuse/coherence/kernel_listing.h"

#include <algorithm>

namespace voldfs::fuse {

bool KernelListing::renew() {
  if (readers_ > 0) return false;
  grants_.clear();
  changes_ = kNoReader;
  return true;
}

void KernelListing::begin_reading(uint64_t changes) {
  ++readers_;
  is_kept_ = true;
  changes_ = std::min(changes_, changes);
}

// That there is none has the ordinal 0.
void KernelListing::note(const dht::Grant& grant) {
  const auto known = std::ranges::find(grants_, grant.brick, &dht::Grant::brick);
  if (known == grants_.end()) grants_.push_back(grant);
  else if (age(grant) < age(*known)) *known = grant;
}

}  // namespace voldfs::fuse
