#include "fuse/coherence/known_directories.h"

#include <xxhash.h>

namespace voldfs::fuse {
namespace {

uint64_t hash_of(const dht::Node& parent, std::string_view name) {
  return XXH3_64bits_withSeed(name.data(), name.size(), IdHash{}(parent.id()));
}

}  // namespace

void KnownDirectories::note(const dht::Node& parent, std::string_view name, const dht::Node* node) {
  const uint64_t hash = hash_of(parent, name);
  std::atomic<uint64_t>& slot = slots_[hash % slots_.size()];
  if (node && node->is_directory()) slot = (hash & ~kNodeMask) | dht::NodeTable::hash_of(node->id());
  else if (is_of_name(slot, hash)) slot = 0;
}

dht::NodePtr KnownDirectories::take(dht::NodeTable& nodes, const dht::Node& parent, std::string_view name) {
  const uint64_t hash = hash_of(parent, name);
  std::atomic<uint64_t>& slot = slots_[hash % slots_.size()];
  const uint64_t held = slot;
  if (!is_of_name(held, hash)) return nullptr;
  slot = 0;
  return nodes.find(dht::NodeTable::ByHash{held & kNodeMask});
}

}  // namespace voldfs::fuse
