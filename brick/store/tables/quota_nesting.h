#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>

namespace voldfs::store {

// Which quota lies in which, by their numbers, as this brick's copies of their directories say. It is always a forest
// below kWholeVolume. Not thread-safe.
class QuotaNesting {
 public:
  using Outers = std::map<uint32_t, uint32_t>;  // of the quotas that lie in another than the root's
  // Told of each change. The quotas around `from` and `to` are not affected by it.
  using Moved = std::function<void(uint32_t inner, uint32_t from, uint32_t to)>;

  const Outers& outers() const { return outers_; }
  uint32_t outer_of(uint32_t number) const;
  bool is_within(uint32_t inner, uint32_t outer) const;  // or the same

  // The news of two renames may come in the wrong order, and form a ring. Then `inner` lies in no quota, until a later
  // call opens the ring.
  void set(uint32_t inner, uint32_t outer, const Moved& moved);
  // What lay in these quotas then lies in the next one around them. Returns that for each of them that has one.
  Outers remove(const std::set<uint32_t>& numbers, const Moved& moved);

 private:
  void link(uint32_t inner, uint32_t outer, const Moved& moved);

  Outers outers_, postponed_;
};

}  // namespace voldfs::store
