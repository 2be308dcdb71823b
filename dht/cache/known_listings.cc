#include "dht/cache/known_listings.h"

#include <cstring>

namespace voldfs::dht {
namespace {

size_t record_size(const DirentView& entry) { return (sizeof entry.header + entry.name.size() + 7) / 8 * 8; }

// Empty: too large.
std::optional<std::vector<std::byte>> names_alone(std::span<const DirentView> entries) {
  size_t size = 0;
  for (const DirentView& entry : entries) size += record_size(entry);
  if (size > KnownListings::kPartBytesMax) return std::nullopt;
  std::vector<std::byte> page(size);
  std::byte* at = page.data();
  for (const DirentView& entry : entries) {
    wire::DirentHeader header = entry.header;
    header.with_attr = 0;
    header.size = static_cast<uint16_t>(record_size(entry));
    std::memcpy(at, &header, sizeof header);
    std::memcpy(at + sizeof header, entry.name.data(), entry.name.size());
    at += header.size;
  }
  return page;
}

}  // namespace

size_t KnownListings::Kept::bytes() const {
  constexpr size_t kContainersBytes = 128;  // the nodes of list and map, and malloc's headers
  return sizeof *this + kContainersBytes + part.page.size();
}

void KnownListings::note(const Node& dir, uint64_t changes, const wire::ReaddirReply& told,
                         std::span<const DirentView> entries, const Grant& grant) {
  if (!told.end || !grant.may_be_kept || dir.record().epoch == 0) return;  // epoch 0: names may be put there by hand
  auto page = names_alone(entries);
  if (!page) return;
  const Key key{dir.id(), grant.brick};
  std::lock_guard lock(mutex_);
  drop(key);
  by_key_[key] = kept_.insert(kept_.end(), {key, changes, {std::move(*page), told, grant}});
  bytes_ += kept_.back().bytes();
  while (bytes_ > kBytesMax) drop(kept_.front().key);
}

std::optional<KnownListings::Part> KnownListings::find(const Node& dir, uint16_t ordinal) const {
  if (dir.directory().changes.is_in_flight()) return std::nullopt;
  std::unique_lock lock(mutex_);
  const auto found = by_key_.find({dir.id(), ordinal});
  if (found == by_key_.end() || found->second->changes != dir.directory().changes.count()) return std::nullopt;
  Part part = found->second->part;
  lock.unlock();
  if (Grants::Delivery(grants_).seconds(dir.id(), {&part.grant, 1}) == 0) return std::nullopt;
  return part;
}

void KnownListings::drop(const Key& key) {
  const auto found = by_key_.find(key);
  if (found == by_key_.end()) return;
  bytes_ -= found->second->bytes();
  kept_.erase(found->second);
  by_key_.erase(found);
}

}  // namespace voldfs::dht
