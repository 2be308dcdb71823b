#include "dht/files/wait_cycle.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

namespace voldfs::dht {
namespace {

constexpr size_t kChaseMax = 256;  // owners that a search visits

struct OwnerOrder {
  bool operator()(const wire::LockOwner& a, const wire::LockOwner& b) const {
    return std::pair(a.client, a.owner) < std::pair(b.client, b.owner);
  }
};

bool is_same_owner(const wire::LockOwner& a, const wire::LockOwner& b) {
  return a.client == b.client && a.owner == b.owner;
}

using OwnerSet = std::set<wire::LockOwner, OwnerOrder>;
using WaitersByHolder = std::map<wire::LockOwner, OwnerSet, OwnerOrder>;

// Follows the waits from `self`. Each wait was true at some moment, but perhaps never together with the others.
WaitersByHolder chase_waits(const wire::LockOwner& self, const BlockersOf& blockers_of) {
  WaitersByHolder waiters;
  OwnerSet seen;
  std::vector<wire::LockOwner> ahead{self};
  while (!ahead.empty() && seen.size() <= kChaseMax) {
    const wire::LockOwner owner = ahead.back();
    ahead.pop_back();
    if (!seen.insert(owner).second) continue;
    for (const wire::LockOwner& holder : blockers_of(owner)) {
      waiters[holder].insert(owner);
      ahead.push_back(holder);
    }
  }
  return waiters;
}

}  // namespace

// The waits are confirmed backwards. `self` releases nothing while it waits, so an owner that is seen to wait for it is
// stuck too, and so is one that is then seen to wait for that owner. If `self` waits for a stuck owner, all of these
// waits are true at once.
bool is_in_wait_cycle(const wire::LockOwner& self, const BlockersOf& blockers_of) {
  WaitersByHolder waiters = chase_waits(self, blockers_of);
  OwnerSet stuck;  // without `self`
  std::vector<wire::LockOwner> holders{self};
  while (!holders.empty()) {
    const wire::LockOwner holder = holders.back();
    holders.pop_back();
    const auto is_holder = [&holder](const wire::LockOwner& owner) { return is_same_owner(owner, holder); };
    for (const wire::LockOwner& waiter : waiters[holder]) {
      if (stuck.contains(waiter) || std::ranges::none_of(blockers_of(waiter), is_holder)) continue;
      if (is_same_owner(waiter, self)) return true;
      stuck.insert(waiter);
      holders.push_back(waiter);
    }
  }
  return false;
}

}  // namespace voldfs::dht
