#include "brick/store/tables/name_tally.h"

#include <algorithm>

#include "brick/base/config/quota_table.h"

namespace voldfs::store {

NameTally::NameTally(uint32_t label, uint32_t names, std::span<const Share> others) : shares_{{label, names}} {
  for (const Share& other : others) {
    is_unsure_ |= other == kUnsure;
    const uint32_t count = std::min(other.names, shares_.front().names);
    if (count == 0 || other.quota == label) continue;
    shares_.front().names -= count;
    const auto same = std::ranges::find(shares_, other.quota, &Share::quota);
    if (same == shares_.end()) shares_.push_back({other.quota, count});
    else same->names += count;
  }
  if (shares_.front().names == 0 && is_mixed()) shares_.erase(shares_.begin());
}

std::vector<NameTally::Share> NameTally::others() const {
  std::vector<Share> others(shares_.begin() + 1, shares_.end());
  others.resize(std::min(others.size(), kOthersMax));
  if (is_unsure()) others.push_back(kUnsure);
  return others;
}

bool NameTally::has(uint32_t quota) const { return std::ranges::count(shares_, quota, &Share::quota) != 0; }

uint32_t NameTally::spare() const {
  if (has(kUncounted)) return kUncounted;
  return shares_.front().names > 1 ? label() : shares_.back().quota;
}

// A parked name is in no quota, which contradicts nothing.
uint32_t NameTally::source_for(uint32_t quota) {
  if (has(quota)) return quota;
  is_unsure_ |= quota != kUncounted || is_mixed();
  return spare();
}

// The quota becomes the label's successor.
void NameTally::add(uint32_t quota) {
  auto share = std::ranges::find(shares_, quota, &Share::quota);
  if (share == shares_.end()) share = shares_.insert(share, {quota, 0});
  ++share->names;
  if (share != shares_.begin()) std::rotate(shares_.begin() + 1, share, share + 1);
}

void NameTally::take(uint32_t quota) {
  const auto share = std::ranges::find(shares_, quota, &Share::quota);
  if (share->names > 1) --share->names;
  else if (is_mixed()) shares_.erase(share);
}

void NameTally::remove(uint32_t quota) { take(source_for(quota)); }

void NameTally::move(uint32_t from, uint32_t to) {
  const uint32_t source = source_for(from);
  if (source == to) return;
  add(to);
  take(source);
}

void NameTally::meet(uint32_t quota) {
  if (has(kUncounted)) return move(kUncounted, quota);  // a mover brings one name after the other
  if (has(quota)) return;
  is_unsure_ |= is_mixed() || shares_.front().names > 2;  // more may lie there
  move(spare(), quota);
}

void NameTally::prefer_inner(const std::function<bool(uint32_t, uint32_t)>& is_within) {
  for (Share& share : shares_) {
    if (share.quota == kUncounted || share.quota == label()) continue;
    if (label() == kUncounted || is_within(share.quota, label())) std::swap(share, shares_.front());
  }
}

}  // namespace voldfs::store
