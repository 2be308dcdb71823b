#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>

namespace voldfs::store {

// Records which quota is nested in which, according to this brick's copies of their directories. The quotas always form
// a tree whose root is kWholeVolume. This class is not thread-safe.
class QuotaNesting {
 public:
  // Maps a quota to the one that directly encloses it. Quotas that are directly within the root's are left out.
  using Outers = std::map<uint32_t, uint32_t>;
  // Called after each move of a quota. The move does not change which quotas enclose `from` and `to`.
  using Moved = std::function<void(uint32_t inner, uint32_t from, uint32_t to)>;

  const Outers& outers() const { return outers_; }
  uint32_t outer_of(uint32_t number) const;
  bool is_within(uint32_t inner, uint32_t outer) const;  // Also true if both are the same quota.

  // Places `inner` directly within `outer`. Two renames may be reported in the wrong order, and so form a cycle. In
  // that case `inner` stays directly within the root's quota until a later call breaks the cycle.
  void set(uint32_t inner, uint32_t outer, const Moved& moved);
  // Removes these quotas. The quotas within them move to the nearest enclosing quota that remains. Returns that
  // enclosing quota for each removed one, unless it is the root's.
  Outers remove(const std::set<uint32_t>& numbers, const Moved& moved);

 private:
  void link(uint32_t inner, uint32_t outer, const Moved& moved);

  Outers outers_, postponed_;
};

}  // namespace voldfs::store
