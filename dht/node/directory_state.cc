#include "dht/node/directory_state.h"

#include <algorithm>
#include <mutex>

namespace voldfs::dht {

void BrickAttrs::note(const BrickAttr& told) {
  const std::lock_guard lock(mutex_);
  for (BrickAttr& known : attrs_) {
    if (known.grant.brick != told.grant.brick) continue;
    if (age(told.grant) >= age(known.grant)) known = told;
    return;
  }
  attrs_.push_back(told);
}

void BrickAttrs::forget(Grant since) {
  since.may_be_kept = false;
  const std::lock_guard lock(mutex_);
  for (BrickAttr& known : attrs_) {
    if (known.grant.brick != since.brick) continue;
    if (age(since) >= age(known.grant)) known.grant = since;
    return;
  }
  attrs_.push_back({since});
}

void BrickAttrs::forget_all() {
  const std::lock_guard lock(mutex_);
  for (BrickAttr& known : attrs_) known.grant.may_be_kept = false;
}

std::optional<BrickAttr> BrickAttrs::of(uint16_t brick) const {
  const std::lock_guard lock(mutex_);
  for (const BrickAttr& known : attrs_)
    if (known.grant.brick == brick) return known;
  return std::nullopt;
}

bool BrickAttrs::has_newer(std::span<const Grant> grants) const {
  const std::lock_guard lock(mutex_);
  for (const BrickAttr& known : attrs_)
    for (const Grant& grant : grants)
      if (grant.brick == known.grant.brick && age(grant) < age(known.grant)) return true;
  return false;
}

void SharedKnownNames::use(const std::function<void(KnownNames&)>& use) {
  const std::lock_guard lock(mutex_);
  if (!names_) names_ = std::make_unique<KnownNames>();
  use(*names_);
}

void SharedKnownNames::end() {
  const std::lock_guard lock(mutex_);
  if (names_) names_->end();
}

std::vector<Grant> SharedKnownNames::grants_of_missing(std::string_view name) const {
  const std::lock_guard lock(mutex_);
  return names_ ? names_->grants_of_missing(name) : std::vector<Grant>();
}

Grant SharedKnownNames::grant_of_missing(std::string_view name, uint16_t authority) const {
  const std::lock_guard lock(mutex_);
  return names_ ? names_->grant_of_missing(name, authority) : Grant{};
}

OwnChanges::OwnChanges() {
  constexpr int kCountBits = 32;  // for the changes during one node's life
  static std::atomic<uint64_t> made = 0;
  count_ = (1 + made.fetch_add(1)) << kCountBits;
}

void OwnChanges::note_at(uint16_t brick) {
  const uint64_t change = count_.fetch_add(1) + 1;
  const std::lock_guard lock(mutex_);
  for (auto& [known, last] : unsynced_)
    if (known == brick) return void(last = std::max(last, change));
  unsynced_.emplace_back(brick, change);
}

bool OwnChanges::has_unsynced(uint16_t brick) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(unsynced_, [&](const auto& at) { return at.first == brick; });
}

void OwnChanges::note_synced(uint16_t brick, uint64_t count) {
  const std::lock_guard lock(mutex_);
  std::erase_if(unsynced_, [&](const auto& at) { return at.first == brick && at.second <= count; });
}

void PostponedBricks::add(uint16_t brick) {
  const std::lock_guard lock(mutex_);
  std::erase(bricks_, brick);
  bricks_.push_back(brick);
}

std::vector<uint16_t> PostponedBricks::all() const {
  const std::lock_guard lock(mutex_);
  return bricks_;
}

void UnfinishedListings::note(const void* stream, int64_t until_ms) {
  const std::lock_guard lock(mutex_);
  for (auto& [known, until] : streams_)
    if (known == stream) return void(until = until_ms);
  streams_.emplace_back(stream, until_ms);
}

void UnfinishedListings::end(const void* stream) {
  const std::lock_guard lock(mutex_);
  std::erase_if(streams_, [&](const auto& each) { return each.first == stream; });
}

bool UnfinishedListings::any() const {
  const int64_t now_ms = boottime_ms();
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(streams_, [&](const auto& each) { return each.second > now_ms; });
}

}  // namespace voldfs::dht
