#include "mgmt/api/cluster_metrics.h"

#include <utility>
#include <vector>

#include "brick/base/status/operation_metrics.h"
#include "dht/map/replica_shape.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/task_status.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

namespace {

// Takes samples in any order, and writes those of a family together, as the format demands.
class ClusterGauges {
 public:
  void add(const char* name, const char* help, const std::string& labels, uint64_t value) {
    const auto [family, is_new] = families_.try_emplace(name, "voldfs_cluster_", "");
    if (is_new) family->second.family(name, "gauge", help);
    family->second.sample(name, labels, value);
  }

  std::string take() {
    std::string text;
    for (auto& [name, family] : families_) text += family.take();
    return text;
  }

 private:
  std::map<std::string, Exposition> families_;
};

// Null if `object` is no object or lacks the key.
const Json& field_or_null(const Json& object, const std::string& key) {
  static const Json none;
  const auto found = object.find(key);
  return found == object.end() ? none : *found;
}

void add_brick_gauges(const dht::VolumeMap& map, const BrickInstance& brick, const Json& live, ClusterGauges& gauges) {
  const std::string labels =
      label("volume", map.name) + "," + label("host", brick.node) + "," + label("path", brick.path);
  const std::string ids = label("brick", brick.brick_id.uuid()) + "," + label("ordinal", std::to_string(brick.ordinal));
  // A join needs one series for each brick, so a set goes by the name of its preferred primary.
  if (!brick.is_replica || map.brick(brick.brick_id)->replicas.front().id == brick.id)
    gauges.add("brick_info", "Always 1. Gives the names for the labels brick and ordinal of other series.",
               labels + "," + ids, 1);
  if (brick.is_replica)
    gauges.add("replica_info", "Always 1. Gives the names for the label replica of other series.",
               labels + "," + ids + "," + label("replica", brick.id.uuid()), 1);
  if (!map.started) return;
  gauges.add("brick_up", "Whether the brick of a started volume answers.", labels,
             field_or_null(live, "online") == true);
  const auto add_number = [&](const char* name, const char* help, const char* field) {
    if (const Json& value = field_or_null(live, field); value.is_number_unsigned())
      gauges.add(name, help, labels, value.get<uint64_t>());
  };
  add_number("brick_size_bytes", "Size of the brick's file system.", "total_bytes");
  add_number("brick_free_bytes", "Space of the brick's file system that is free for users.", "free_bytes");
  add_number("brick_inodes", "Inodes of the brick's file system; 0 if it has no fixed number.", "total_inodes");
  add_number("brick_free_inodes", "Inodes of the brick's file system that are free for users.", "free_inodes");
  if (const Json& disk = field_or_null(live, "disk"); disk.is_string())
    gauges.add("brick_disk_faulty", "Whether the brick's disk is read-only or has failed.", labels, disk != "ok");
  if (const Json& paths = field_or_null(live, "unreadable"); paths.is_array())
    gauges.add("brick_unreadable_paths", "Paths that the brick has failed to read since its start.", labels,
               paths.size());
}

void add_set_gauges(const dht::VolumeMap& map, const dht::BrickEntry& brick, const Json& bricks,
                    ClusterGauges& gauges) {
  const std::string labels = label("volume", map.name) + "," + label("ordinal", std::to_string(brick.ordinal));
  const ReplicaReport primary = SetStatus::of(brick, bricks).primary;
  gauges.add("set_serving", "Whether the replica set of a started volume serves its files.", labels, primary.serves);
  gauges.add("set_in_sync", "Replicas that are in sync; 0 without a primary.", labels, primary.in_sync.size());
  gauges.add("set_data_replicas", "Replicas that should be in sync.", labels, dht::ReplicaShape::of(brick).data);
}

// A volume that has never had a task has zeros, so that the start of its first one shows as a change.
void add_task_gauges(const Volume& volume, const Json& bricks, ClusterGauges& gauges) {
  const TaskStatus status = volume.map.task ? TaskStatus::of(volume.map, volume.task_notes, bricks) : TaskStatus{};
  const bool running = volume.map.task && status.task.running;
  const std::string labels = label("volume", volume.map.name);
  const auto sum = [&](uint64_t MoverStatus::*field) {
    uint64_t total = 0;
    for (const MoverStatus& mover : status.movers) total += mover.*field;
    return total;
  };
  gauges.add("task_in_progress", "Whether a rebalance or a removal of bricks has work left.", labels,
             running && !status.is_complete());
  gauges.add("task_awaits_commit", "Whether a removal of bricks is complete and not yet committed.", labels,
             running && status.is_complete() && !leaving_names(volume.map).empty());
  gauges.add("task_moved_bytes", "Data that the volume's last task has moved.", labels, sum(&MoverStatus::bytes));
  gauges.add("task_failures", "Moves that have failed in the volume's last task.", labels, sum(&MoverStatus::failures));
  gauges.add("task_left_bytes", "Data that the running task has yet to move; an estimate.", labels,
             running ? sum(&MoverStatus::bytes_left) : 0);
  gauges.add("task_waiting_files", "Files that the running task cannot move at present.", labels,
             running ? sum(&MoverStatus::waiting_count) : 0);
}

}  // namespace

std::string cluster_metrics(const ClusterState& state, const Json& status) {
  ClusterGauges gauges;
  for (const auto& [id, peer] : state.peers) {
    gauges.add("peer_up", "Whether the peer's voldmgmt answers this node.", label("host", peer.name),
               field_or_null(field_or_null(status.at("peers"), id.uuid()), "connected") == true);
  }
  const Json& bricks = status.at("bricks");
  for (const auto& [name, volume] : state.volumes) {
    gauges.add("volume_started", "Whether the volume is started.", label("volume", name), volume->map.started);
    for (const BrickInstance& brick : instances_of(volume->map))
      add_brick_gauges(volume->map, brick, field_or_null(bricks, brick.id.uuid()), gauges);
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (volume->map.started && !brick.replicas.empty()) add_set_gauges(volume->map, brick, bricks, gauges);
    }
    add_task_gauges(*volume, bricks, gauges);
  }
  return gauges.take();
}

std::string webhook_metrics(const ClusterState& state, const std::map<std::string, uint64_t>& failures) {
  std::map<std::string, uint64_t> by_server;
  for (const std::string& url : state.webhooks) {
    const auto parsed = parse_webhook_url(url);  // an earlier release has accepted URLs that fail here
    by_server[parsed ? parsed->authority : "invalid"] += failures.contains(url) ? failures.at(url) : 0;
  }
  Exposition text("voldfs_mgmt_", "");
  text.family("webhook_failures_total", "counter", "Events that this node has given up posting to the webhook.");
  for (const auto& [server, count] : by_server) text.sample("webhook_failures_total", label("webhook", server), count);
  return text.take();
}

}  // namespace voldfs::mgmt
