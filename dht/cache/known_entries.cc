#include "dht/cache/known_entries.h"

#include <xxhash.h>

#include <utility>

#include "dht/cache/merged_attr.h"

namespace voldfs::dht {
namespace {

// A rename comes right after the kernel's lookup of its names, and need not ask for them again. Not noted for stubs:
// replacing one takes its transaction, which is not known here.
void note_recent(RecentNames& recent_names, const NodePtr& dir, std::string_view name, const Entry& entry) {
  const Location location = entry.node->location();
  if (entry.name_grant.brick != location.brick) return;
  Resolved found;
  found.authority = found.brick = location.brick;
  found.type = entry.node->type(), found.object = {entry.node->id(), location.handle};
  recent_names.note(dir, name, found, entry.name_grant);
}

}  // namespace

KnownEntries::Place::Place(const NodePtr& dir, std::string_view name) {
  const uint64_t hash = XXH3_64bits_withSeed(name.data(), name.size(), IdHash{}(dir->id()));
  first = hash % (kSlots / kWays) * kWays;
  tag = hash & ~kNodeMask;
}

void KnownEntries::note_attr(const Entry& entry) {
  if (!entry.node->is_directory() && entry.attr_grants.size() == 1 && entry.attr_grants.front().may_be_kept)
    entry.node->state().note_attr({entry.attr, entry.attr_grants.front()});
}

void KnownEntries::note(const NodePtr& dir, std::string_view name, const Entry& entry) {
  note_attr(entry);
  note_name(dir, name, entry);
}

void KnownEntries::note_made(const NodePtr& dir, std::string_view name, const Entry& entry, uint64_t changes) {
  note_name(dir, name, entry);
  if (dir->directory().changes.count() != changes + 1)
    forget(dir, name);  // another change may have taken it away again
}

void KnownEntries::note_name(const NodePtr& dir, std::string_view name, const Entry& entry) {
  if (!entry.name_grant.may_be_kept || !entry.node->note_name_grant(*dir, name, entry.name_grant)) return;
  const Place place(dir, name);
  const uint64_t node = place.tag | NodeTable::hash_of(entry.node->id());
  size_t at = place.first + (node >> 32) % kWays;  // of whoever has it, if all are taken
  for (size_t slot = place.first; slot < place.first + kWays; ++slot) {
    const uint64_t other = slots_[slot].load(std::memory_order_relaxed);
    if (other == node || other == 0) at = slot;
    if (other == node) break;
  }
  slots_[at].store(node);
  // This mount may have changed the name since the brick looked, and have forgotten it already.
  if (dir->knows_newer({&entry.name_grant, 1})) entry.node->note_name_grant(*dir, name, {});
}

void KnownEntries::forget(const NodePtr& dir, std::string_view name) {
  const Place place(dir, name);
  for (size_t slot = place.first; slot < place.first + kWays; ++slot)
    if (place.is_of_name(slots_[slot].load())) slots_[slot].store(0);
}

NodePtr KnownEntries::node_at(const NodePtr& dir, std::string_view name, Grant& grant) const {
  const Place place(dir, name);
  NodePtr node;
  grant = {};
  for (size_t slot = place.first; slot < place.first + kWays; ++slot) {
    const uint64_t held = slots_[slot].load();
    NodePtr named = place.is_of_name(held) ? nodes_.find(NodeTable::ByHash{held & kNodeMask}) : nullptr;
    const Grant told = named ? named->name_grant(*dir, name) : Grant{};
    // It may have led elsewhere before, of which the recall is still on its way.
    if (!told.may_be_kept || age(told) < age(grant)) continue;
    node = std::move(named), grant = told;
  }
  return node && Grants::Delivery(grants_).seconds(dir->id(), {&grant, 1}) > 0 ? node : nullptr;
}

std::optional<Entry> KnownEntries::find(const NodePtr& dir, std::string_view name) const {
  Grant grant;
  const NodePtr node = node_at(dir, name, grant);
  if (!node) return std::nullopt;
  auto entry = attr(node);
  if (!entry) return std::nullopt;
  entry->directory = dir->id(), entry->name_grant = grant;
  note_recent(recent_names_, dir, name, *entry);
  return entry;
}

std::optional<Entry> KnownEntries::attr(const NodePtr& node) const {
  if (node->is_directory()) return known_directory(grants_, node);
  const auto known = node->state().attr();
  if (!known || Grants::Delivery(grants_).seconds(node->id(), {&known->grant, 1}) == 0) return std::nullopt;
  Entry entry;
  entry.node = node;
  entry.attr = known->attr;
  entry.attr_grants = {known->grant};
  return entry;
}

}  // namespace voldfs::dht
