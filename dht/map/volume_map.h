#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>
#include <optional>

#include "brick/base/config/map_order.h"
#include "brick/base/config/named_keys.h"
#include "brick/base/config/quota_table.h"
#include "brick/base/config/replica_entry.h"
#include "brick/base/enum_words.h"
#include "brick/base/id.h"
#include "brick/base/result.h"
#include "dht/map/layout.h"

namespace voldfs::dht {

VOLDFS_ENUM(BrickState, kActive, kLeaving, kGone);

struct BrickEntry {
  Id id;
  uint16_t ordinal = 0;  // 1 to 1,023, never reused
  std::string node;      // name of the node it is on, for people
  std::string host;      // address literal
  uint16_t port = 0;
  std::string unix_socket;  // path on the node; empty: none
  std::string path;         // directory on the node
  uint32_t weight = 100;
  BrickState state = BrickState::kActive;
  uint32_t generation = 0;  // how often an empty disk has taken this brick's place
  // Of a replicated brick, in the order of preference. The brick's own node, address and path are those of the first.
  std::vector<ReplicaEntry> replicas{};
  uint32_t set_version = 0;  // grows whenever a replica is added, begins to leave, or is dropped; never goes back

  // Sets `replicas`, and the brick's own node, address and path from the first of them.
  void set_replicas(std::vector<ReplicaEntry> entries);
  // Every directory that serves the brick: its replicas, or else itself under its own id.
  std::vector<ReplicaEntry> members() const;
};

VOLDFS_ENUM(TaskKind, kFixLayout, kRebalance, kRemoveBrick);

// What the movers of the bricks are to do (docs/design/rebalance.md). Its target is the newest layout.
struct Task {
  Id id;
  TaskKind kind = TaskKind::kRebalance;
  uint32_t base_epoch = 1;  // the layout of the last complete rebalance
  bool force = false;       // every file behind a stub moves, not only the minimal share
  bool running = true;      // false: stopped, or its bricks are gone

  friend bool operator==(const Task&, const Task&) = default;
};

// The volume map (docs/design/placement.md): all that a client or a brick must know. A value; one JSON document.
struct VolumeMap {
  Id volume;
  std::string name;
  Id incarnation, parent_incarnation;
  std::vector<Id> ancestors;  // incarnations before the parent, the newest first, at most kIncarnationsKept
  uint64_t version = 1;
  std::vector<BrickEntry> bricks;  // by ordinal
  std::vector<Layout> layouts;     // by epoch, the newest last
  uint16_t root_home = 0;          // ordinal
  std::map<std::string, std::string> options;
  bool started = true;  // false: its bricks are not to be waited for
  // The latest task. A map with one has format 2, which locks out programs that cannot follow moved files. It never
  // loses it again.
  std::optional<Task> task;
  QuotaTable quotas;
  KeyList keys;

  // A sentence says what is wrong and where. Unknown keys are kept out; a newer `format` is refused.
  static Explained<VolumeMap> parse(std::string_view json);
  std::string to_json() const;  // pretty, ends with a newline; same map, same bytes

  const BrickEntry* brick(uint16_t ordinal) const;  // null: there is none
  const BrickEntry* brick(const Id& id) const;
  const Layout* layout(uint32_t epoch) const;  // epoch 0 hashes as epoch 1; null: newer than this map
  const Layout& newest_layout() const;
  bool has_running_task() const { return task && task->running; }
  bool is_replicated() const;  // some brick has replicas
  MapAge age() const;
};

// A cluster may be recovered or restored so many times while a brick or a mount is away, which still knows the map for
// a descendant of its own.
inline constexpr size_t kIncarnationsKept = 16;

inline MapOrder compare_maps(const VolumeMap& have, const VolumeMap& found) {
  return voldfs::compare_maps(have.age(), found.age());
}

// The volume's secret beside a map file: MAPFILE + ".secret", 64 hexadecimal digits, 0600. Refuses one that others can
// read.
Explained<std::vector<uint8_t>> read_secret(const std::string& path);

}  // namespace voldfs::dht
