#include "dht/node/known_names.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace voldfs::dht {
namespace {

uint64_t hash_of(std::string_view name) { return XXH3_64bits(name.data(), name.size()); }

}  // namespace

void KnownNames::add(uint64_t hash) {
  if (!is_noting_) return;
  if (hashes_.size() < kNamesMax && all_names_ < kAllNamesMax) return void(all_names_ += hashes_.insert(hash).second);
  end();
}

void KnownNames::end() {
  is_noting_ = false;
  clear();
}

void KnownNames::clear() {
  all_names_ -= hashes_.size();
  hashes_ = {};
  grants_.clear();
  parts_.clear();
  ++cleared_;
}

void KnownNames::will_have(std::string_view name) {
  const uint64_t hash = hash_of(name);
  tried_[next_tried_++ % tried_.size()] = hash;
  add(hash);
}

void KnownNames::begin() {
  is_noting_ = true;
  clear();
  for (const uint64_t hash : tried_) add(hash);
}

void KnownNames::has(std::string_view name) { add(hash_of(name)); }

void KnownNames::complete(std::vector<Grant> grants) {
  if (is_noting_) grants_ = std::move(grants);
}

void KnownNames::grow(const Grant& grant) {
  if (!grants_.empty()) grants_.push_back(grant);
}

std::vector<Grant> KnownNames::grants_of_missing(std::string_view name) const {
  if (grants_.empty() || hashes_.contains(hash_of(name))) return {};
  return grants_;
}

uint32_t KnownNames::begin_part() {
  if (cleared_ == 0) begin();  // not once more: a listing of all bricks may be under way, and would lose names
  return cleared_;
}

void KnownNames::complete_part(uint32_t begun, const Grant& grant) {
  if (!is_noting_ || begun != cleared_) return;
  std::erase_if(parts_, [&](const Grant& older) { return older.brick == grant.brick; });
  parts_.push_back(grant);
}

Grant KnownNames::grant_of_missing(std::string_view name, uint16_t authority) const {
  const auto part = std::ranges::find(parts_, authority, &Grant::brick);
  return part == parts_.end() || hashes_.contains(hash_of(name)) ? Grant{} : *part;
}

}  // namespace voldfs::dht
