#include "fuse/coherence/handle_table.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace voldfs::fuse {
namespace {

// The bytes of the brick's handle follow, and then the name with a zero at its end.
struct PackedTrace {
  Id id, parent;
  uint64_t mac;
  int32_t handle_type;
  dht::SubvolumeId brick;
  uint8_t handle_size;
  wire::ObjectType type;
};
static_assert(sizeof(PackedTrace) == 48);

dht::Trace unpack_trace(const char* packed) {
  PackedTrace head{};
  std::memcpy(&head, packed, sizeof head);
  packed += sizeof head;
  wire::Handle handle{};
  handle.size = head.handle_size, handle.type = head.handle_type, handle.mac = head.mac;
  std::memcpy(std::data(handle.bytes), packed, handle.size);
  return {head.id, head.type, {head.brick, handle}, head.parent, packed + handle.size};
}

}  // namespace

HandleTable::Packed HandleTable::pack(const dht::Node& node, const dht::Node::Name& name) {
  const auto [brick, handle] = node.location();
  const auto handle_size = std::min<uint8_t>(handle.size, sizeof handle.bytes);
  const Id parent = name.parent ? name.parent->id() : Id{};
  const PackedTrace head{node.id(), parent, handle.mac, handle.type, brick, handle_size, node.type()};
  Packed packed(new char[sizeof head + handle_size + name.name.size() + 1]);
  std::memcpy(packed.get(), &head, sizeof head);
  std::memcpy(packed.get() + sizeof head, std::data(handle.bytes), handle_size);
  std::memcpy(packed.get() + sizeof head + handle_size, name.name.c_str(), name.name.size() + 1);
  return packed;
}

void HandleTable::note(const dht::Node& node) {
  const dht::Node::Name name = node.name();
  const bool is_removed = node.removed().has_value();
  // It was made by O_TMPFILE, and has gone. Or it was found by a trace whose directory has gone, and that trace stays.
  if (!is_removed && !name.parent && !node.is_directory()) return;
  Packed packed = is_removed ? nullptr : pack(node, name);
  const uint64_t number = dht::inode_number(node.id());
  Shard& shard = shards_.at(number % kShards);
  Traces dropped;  // outside of the lock
  const MutexLock lock(shard.mutex);
  shard.old.erase(number);
  shard.young.erase(number);
  if (is_removed) return;
  if (!keeps_all_ && shard.young.size() >= young_max_)
    dropped = std::exchange(shard.old, std::exchange(shard.young, {}));
  shard.young.emplace(number, std::move(packed));
}

std::optional<dht::Trace> HandleTable::find(uint64_t number) const {
  const Shard& shard = shards_.at(number % kShards);
  const MutexLock lock(shard.mutex);
  if (const auto found = shard.young.find(number); found != shard.young.end()) return unpack_trace(found->second.get());
  if (const auto found = shard.old.find(number); found != shard.old.end()) return unpack_trace(found->second.get());
  return std::nullopt;
}

size_t HandleTable::size() const {
  size_t size = 0;
  for (const Shard& shard : shards_) {
    const MutexLock lock(shard.mutex);
    size += shard.young.size() + shard.old.size();
  }
  return size;
}

}  // namespace voldfs::fuse
