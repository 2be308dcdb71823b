#include "mgmt/api/cluster_metrics.h"

#include <algorithm>
#include <ctime>
#include <map>
#include <utility>
#include <vector>

#include "brick/base/status/operation_metrics.h"
#include "dht/map/replica_shape.h"
#include "mgmt/host/delays.h"
#include "mgmt/host/mirror_health.h"
#include "mgmt/host/mount_troubles.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/snapshot_health.h"
#include "mgmt/host/task_status.h"
#include "mgmt/util/webhook_url.h"

namespace voldfs::mgmt {

namespace {

void add_brick_gauges(const dht::VolumeMap& map, const BrickInstance& brick, const status::Bricks& bricks,
                      Exposition& gauges) {
  const status::Brick& live = bricks.of(brick.id);
  const std::string labels =
      label("volume", map.name) + "," + label("host", brick.node) + "," + label("path", brick.path);
  const std::string ids = label("brick", brick.brick_id.uuid()) + "," + label("ordinal", std::to_string(brick.ordinal));
  // A join needs one series for each brick, so a set goes by the name of its preferred primary.
  if (!brick.is_replica || map.brick(brick.brick_id)->replicas.front().id == brick.id)
    gauges.add("brick_info", "Always 1. Gives the names for the labels brick and ordinal of other series.", 1,
               labels + "," + ids);
  if (brick.is_replica)
    gauges.add("replica_info", "Always 1. Gives the names for the label replica of other series.", 1,
               labels + "," + ids + "," + label("replica", brick.id.uuid()));
  if (!map.started) return;
  gauges.add("brick_up", "Whether the brick of a started volume answers.", live.online, labels);
  gauges.add("brick_slow", "Whether the brick holds up clients, or is far slower than the other replicas.",
             std::ranges::count(delays_in(*map.brick(brick.brick_id), bricks), brick.id, &Delay::instance), labels);
  const auto add_number = [&](const char* name, const char* help, const status::Optional<uint64_t>& value) {
    if (value.has_value()) gauges.add(name, help, *value, labels);
  };
  add_number("brick_size_bytes", "Size of the brick's file system.", live.total_bytes);
  add_number("brick_free_bytes", "Space of the brick's file system that is free for users.", live.free_bytes);
  add_number("brick_inodes", "Inodes of the brick's file system; 0 if it has no fixed number.", live.total_inodes);
  add_number("brick_free_inodes", "Inodes of the brick's file system that are free for users.", live.free_inodes);
  if (live.disk.has_value())
    gauges.add("brick_disk_faulty", "Whether the brick's disk is read-only or has failed.", live.has_faulty_disk(),
               labels);
  if (live.unreadable.has_value())
    gauges.add("brick_unreadable_paths", "Paths that the brick has failed to read since its start.",
               live.unreadable->size(), labels);
}

void add_set_gauges(const dht::VolumeMap& map, const dht::BrickEntry& brick, const status::Bricks& bricks,
                    Exposition& gauges) {
  const std::string labels = label("volume", map.name) + "," + label("ordinal", std::to_string(brick.ordinal));
  const SetStatus set = SetStatus::of(brick, bricks);
  const status::Replica& primary = set.primary;
  gauges.add("set_cut_off_hosts", "Hosts whose mounts reach the set, but not its primary.",
             hosts_without_primary(set).size(), labels);
  gauges.add("set_serving", "Whether the replica set of a started volume serves its files.", primary.serves, labels);
  gauges.add("set_in_sync", "Replicas that are in sync; 0 without a primary.", primary.view->in_sync.size(), labels);
  gauges.add("set_data_replicas", "Replicas that should be in sync.", dht::ReplicaShape::of(brick).data, labels);
}

// A volume that has never had a task has zeros, so that the start of its first one shows as a change.
void add_task_gauges(const Volume& volume, const status::Bricks& bricks, Exposition& gauges) {
  const TaskStatus status = volume.map.task ? TaskStatus::of(volume.map, volume.task_notes, bricks) : TaskStatus{};
  const bool running = volume.map.task && status.task.running;
  const std::string labels = label("volume", volume.map.name);

  gauges.add("task_in_progress", "Whether a rebalance or a removal of bricks has work left.",
             running && !status.is_complete(), labels);
  gauges.add("task_awaits_commit", "Whether a removal of bricks is complete and not yet committed.",
             running && status.is_complete() && !leaving_names(volume.map).empty(), labels);
  gauges.add("task_moved_bytes", "Data that the volume's last task has moved.", status.sum(&MoverStatus::bytes),
             labels);
  gauges.add("task_failures", "Moves that have failed in the volume's last task.", status.sum(&MoverStatus::failures),
             labels);
  gauges.add("task_left_bytes", "Data that the running task has yet to move; an estimate.",
             running ? status.sum(&MoverStatus::bytes_left) : 0, labels);
  gauges.add("task_waiting_files", "Files that the running task cannot move at present.",
             running ? status.sum(&MoverStatus::waiting_count) : 0, labels);
}

void add_snapshot_gauges(const dht::VolumeMap& map, const status::Bricks& bricks, Exposition& gauges) {
  const auto health = SnapshotHealth::of(map, bricks, std::time(nullptr));
  if (!health) return;
  const std::string labels = label("volume", map.name);
  gauges.add("snapshots", "Snapshots of the volume, including broken ones.", health->count, labels);
  gauges.add("snapshots_broken", "Snapshots that have lost something, and cannot be read.", health->broken, labels);
  if (health->age_s.has_value())
    gauges.add("snapshot_age_seconds", "Age of the newest snapshot that is not broken.", *health->age_s, labels);
  gauges.add("snapshot_kept_bytes", "Space that snapshots hold, in one copy; an estimate.", health->bytes, labels);
  gauges.add("snapshot_kept_inodes", "Inodes that snapshots hold, in one copy; an estimate.", health->inodes, labels);
  gauges.add("snapshot_schedule_missed", "Whether a scheduled snapshot is overdue.", health->missed, labels);
}

void add_mirror_gauges(const dht::VolumeMap& map, const status::Bricks& bricks, Exposition& gauges) {
  using enum status::MirrorState;
  const MirrorHealth health = MirrorHealth::of(map, bricks, std::time(nullptr)).value_or(MirrorHealth());
  const std::string volume = label("volume", map.name);
  for (const MirrorStatus& mirror : health.mirrors) {
    for (const status::MirrorState state : {kStopped, kStarted, kPromoted})
      gauges.add("mirror_state", "Whether the mirror is in this state.", mirror.state == state,
                 volume + "," + label("state", to_string(state)));
    if (mirror.state == kPromoted) continue;
    if (mirror.lag_s.has_value())
      gauges.add("mirror_lag_seconds", "Age of the mirror's newest snapshot at its source.", *mirror.lag_s, volume);
    gauges.add("mirror_late", "Whether the mirror is more than three periods behind its source.", mirror.late, volume);
    gauges.add("mirror_failing", "Whether an error holds up the mirror.", !mirror.error.empty(), volume);
    gauges.add("mirror_left_bytes", "Data that the running round has yet to compare; an estimate.",
               mirror.round->bytes_left, volume);
  }
  for (const FollowerStatus& follower : health.followers) {
    const std::string labels = volume + "," + label("key", follower.key_name);
    if (follower.lag_s.has_value())
      gauges.add("follower_lag_seconds", "Age of the newest snapshot that a mirror of the volume has.", *follower.lag_s,
                 labels);
    gauges.add("follower_late", "Whether a mirror of the volume is more than three periods behind.", follower.late,
               labels);
    gauges.add("follower_failing", "Whether a mirror of the volume has reported an error.", !follower.error.empty(),
               labels);
    // A mirror can report any number.
    gauges.add("follower_left_bytes", "Data that a mirror of the volume has yet to compare; its own estimate.",
               std::min<uint64_t>(follower.bytes_left, INT64_MAX), labels);
  }
}

// Only a mount in trouble has series of its own. Mounts with the same labels share them.
void add_mount_gauges(const dht::VolumeMap& map, const status::Bricks& bricks, Exposition& gauges) {
  const std::vector<status::MountReport> mounts = troubled_mounts(map, bricks);
  const std::string volume = label("volume", map.name);
  gauges.add("troubled_mounts", "Mounts that report calls which hang or fail.", mounts.size(), volume);
  std::map<std::string, status::MountReport> by_labels;
  for (const status::MountReport& mount : mounts) {
    status::MountReport& sum =
        by_labels[volume + "," + label("host", mount.host) + "," + label("directory", mount.directory)];
    sum.stuck_ms = std::max(sum.stuck_ms, mount.stuck_ms);
    sum.failures += mount.failures;
  }
  for (const auto& [labels, mount] : by_labels) {
    gauges.add("mount_stuck_seconds", "For how long a call has hung on a troubled mount; 0 if none hangs.",
               mount.stuck_ms / 1000, labels);
    gauges.add("mount_failures", "Recent calls that have failed on a troubled mount, through no fault of the caller.",
               mount.failures, labels);
  }
}

}  // namespace

std::string cluster_metrics(const ClusterState& state, const status::Cluster& status) {
  Exposition gauges("voldfs_cluster_", "");
  for (const auto& [id, peer] : state.peers) {
    gauges.add("peer_up", "Whether the peer's voldmgmt answers this node.", status.is_connected(id.uuid()),
               label("host", peer.name));
  }
  const status::Bricks& bricks = status.bricks;
  for (const auto& [name, volume] : state.volumes) {
    gauges.add("volume_started", "Whether the volume is started.", volume->map.started, label("volume", name));
    for (const BrickInstance& brick : instances_of(volume->map)) add_brick_gauges(volume->map, brick, bricks, gauges);
    for (const dht::BrickEntry& brick : volume->map.bricks) {
      if (volume->map.started && !brick.replicas.empty()) add_set_gauges(volume->map, brick, bricks, gauges);
    }
    add_task_gauges(*volume, bricks, gauges);
    add_snapshot_gauges(volume->map, bricks, gauges);
    add_mirror_gauges(volume->map, bricks, gauges);
    add_mount_gauges(volume->map, bricks, gauges);
  }
  return gauges.take();
}

// Gauges, because each task begins at 0.
std::string task_metrics(const ClusterState& state, const status::Bricks& bricks) {
  Exposition text("voldfs_mgmt_task_", "");
  for (const auto& [name, volume] : state.volumes) {
    if (!volume->map.task) continue;
    for (const MoverStatus& mover : TaskStatus::of(volume->map, volume->task_notes, bricks).movers) {
      if (mover.state == TaskState::kDown) continue;  // or of another node
      const std::string labels = label("brick", mover.id.uuid()) + "," + label("volume", volume->map.volume.uuid());
      const bool has_work = mover.state == TaskState::kInProgress || mover.state == TaskState::kNotStarted;
      text.add("in_progress", "Whether the brick has work left in its volume's task.", has_work, labels);
      text.add("leaving", "Whether the brick is leaving its volume.", mover.leaving, labels);
      text.add("directories", "Directories whose layout the task has changed.", mover.directories, labels);
      text.add("scanned_files", "Files that the task has looked at.", mover.scanned, labels);
      text.add("moved_files", "Files that the task has moved off the brick.", mover.files, labels);
      text.add("moved_bytes", "Bytes that the task has moved off the brick.", mover.bytes, labels);
      text.add("left_bytes", "Bytes that are still to move off the brick; an estimate.", mover.bytes_left, labels);
      text.add("failures", "Moves that have failed in the task.", mover.failures, labels);
      text.add("skipped_files", "Files that the task has skipped.", mover.skipped, labels);
      text.add("waiting_files", "Files that cannot move at present.", mover.waiting_count, labels);
    }
  }
  return text.take();
}

std::string webhook_metrics(const ClusterState& state, const std::map<std::string, uint64_t>& failures) {
  std::map<std::string, uint64_t> by_server;
  for (const std::string& url : state.webhooks) {
    const auto parsed = parse_webhook_url(url);  // an earlier release has accepted URLs that fail here
    by_server[parsed ? parsed->authority : "invalid"] += failures.contains(url) ? failures.at(url) : 0;
  }
  Exposition text("voldfs_mgmt_", "");
  text.family("webhook_failures_total", "Events that this node has given up posting to the webhook.");
  for (const auto& [server, count] : by_server) text.sample(label("webhook", server), count);
  return text.take();
}

}  // namespace voldfs::mgmt
