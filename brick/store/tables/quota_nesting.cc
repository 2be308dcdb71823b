#include "brick/store/tables/quota_nesting.h"

#include <utility>

#include "brick/base/config/quota_table.h"

namespace voldfs::store {

uint32_t QuotaNesting::outer_of(uint32_t number) const {
  const auto found = outers_.find(number);
  return found == outers_.end() ? kWholeVolume : found->second;
}

bool QuotaNesting::is_within(uint32_t inner, uint32_t outer) const {
  while (inner != outer && inner != kWholeVolume) inner = outer_of(inner);
  return inner == outer;
}

void QuotaNesting::link(uint32_t inner, uint32_t outer, const Moved& moved) {
  const uint32_t former = outer_of(inner);
  if (outer == former) return;
  if (outer == kWholeVolume) outers_.erase(inner);
  else outers_[inner] = outer;
  moved(inner, former, outer);
}

void QuotaNesting::set(uint32_t inner, uint32_t outer, const Moved& moved) {
  postponed_.erase(inner);
  if (inner == kWholeVolume || outer == outer_of(inner)) return;
  link(inner, kWholeVolume, moved);
  postponed_[inner] = outer;
  for (auto each = postponed_.begin(); each != postponed_.end();) {
    const bool is_ring = is_within(each->second, each->first);
    if (!is_ring) link(each->first, each->second, moved);
    each = is_ring ? std::next(each) : postponed_.erase(each);
  }
}

QuotaNesting::Outers QuotaNesting::remove(const std::set<uint32_t>& numbers, const Moved& moved) {
  if (numbers.empty()) return {};
  const auto next_that_stays = [&](uint32_t number) {
    while (numbers.contains(number)) number = outer_of(number);
    return number;
  };
  Outers wanted = std::exchange(postponed_, {}), heirs;
  wanted.insert(outers_.begin(), outers_.end());
  for (auto& [inner, outer] : wanted) {
    outer = next_that_stays(outer);
    if (numbers.contains(inner) && outer != kWholeVolume) heirs[inner] = std::exchange(outer, kWholeVolume);
  }
  for (const auto& [inner, outer] : wanted) set(inner, outer, moved);
  return heirs;
}

}  // namespace voldfs::store
