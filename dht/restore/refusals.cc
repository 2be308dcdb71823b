#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <system_error>
#include <thread>

#include "dht/components.h"
#include "dht/restore/restore_job.h"

namespace voldfs::dht {
namespace {

// Mounts tell a brick of a close a little late.
constexpr int kWriterLooksMax = 10;
constexpr std::chrono::milliseconds kWriterPause{100};

struct NeededRoom {
  std::map<SubvolumeId, uint64_t> by_brick{};  // bytes, for files that are written over
  uint64_t anywhere = 0;                       // for copies
};

// Whether a file without a twin cannot be revived, because it lives on outside the path.
Result<bool> needs_copy(const RestoreJob& job, const Id& id) {
  if (job.trees.is_whole_volume()) return false;
  if (job.trees.newer.find(id)) return job.trees.newer.has_other_names(id);
  const auto changed = job.pair.changed.find(id);
  if (changed == job.pair.changed.end() || job.trees.outside.contains(id)) return true;
  return stat_by_id(job.pair.newer, id, changed->second).map([](const auto& found) { return found.has_value(); });
}

Result<NeededRoom> needed_room(const RestoreJob& job) {
  NeededRoom room;
  for (const Id& id : job.match.modified) {
    const SnapshotObject& twin = job.trees.newer.at(job.match.twins.at(id));
    if (twin.type != wire::ObjectType::kFile) continue;
    // A piece that differs is either kept for the newer snapshot, or allocated.
    const auto bytes = job.pair.differing_bytes(job.trees.older.at(id), twin, UINT64_MAX, job.steps);
    if (!bytes) return fail(bytes.error());
    room.by_brick[twin.brick] += *bytes;
  }
  for (const TreeName& name : job.match.missing) {
    const SnapshotObject& file = job.trees.older.at(name);
    if (file.type != wire::ObjectType::kFile || job.match.twins.contains(file.id())) continue;
    if (name != job.trees.older.names_of(file.id()).front()) continue;
    const auto is_copied = needs_copy(job, file.id());
    if (!is_copied) return fail(is_copied.error());
    if (*is_copied) room.anywhere += file.attr.blocks * S_BLKSIZE;
  }
  return room;
}

std::string brick_in_words(const RestoreJob& job, SubvolumeId ordinal) {
  const auto map = job.volume.map();
  const BrickEntry* brick = map->brick(ordinal);
  return brick ? fmt::format("brick {}:{}", brick->node, brick->path) : fmt::format("brick {}", ordinal);
}

tl::unexpected<std::string> no_answer_from(const RestoreJob& job, SubvolumeId brick, Error error) {
  return explain(
      fmt::format("Cannot ask {}: {}.", brick_in_words(job, brick), std::generic_category().message(error.code)));
}

tl::unexpected<std::string> too_little_room(const std::string& where, uint64_t needed, uint64_t available) {
  constexpr uint64_t kMib = 1 << 20;
  return explain(
      fmt::format("The restore needs {} MiB on {}, which has {} MiB free. Delete other snapshots, or restore "
                  "a smaller path.",
                  (needed + kMib - 1) / kMib, where, available / kMib));
}

Explained<std::vector<Id>> open_for_writing(const RestoreJob& job, const std::unordered_set<Id>& among) {
  std::vector<Id> open;
  const wire::SnapshotControlBody body{.step = wire::SnapshotStep::kWriters};
  for (const SubvolumeId brick : job.pair.newer.bricks()) {
    const auto reply =
        job.volume.components().rpc.call(brick, wire::Request(wire::Op::kSnapshotControl, body), kAsRoot);
    const auto ids = reply ? wire::parse_array<Id>(reply->data) : fail(reply.error());
    if (!ids) return no_answer_from(job, brick, ids.error());
    std::ranges::copy_if(*ids, std::back_inserter(open), [&](const Id& id) { return among.contains(id); });
  }
  return open;
}

}  // namespace

Explained<void> check_restore_room(const RestoreJob& job) {
  auto room = needed_room(job);
  if (!room) return explain(job.pair.describe(room.error()));
  std::map<Id, uint64_t> by_file_system;  // which bricks may share
  uint64_t all_needed = room->anywhere, all_available = 0;
  for (const SubvolumeId brick : job.pair.newer.bricks()) {
    const auto reply = job.volume.components().rpc.call(brick, wire::Request(wire::Op::kStatfs), kAsRoot);
    const auto disk = reply ? reply->body<wire::StatfsReply>() : fail(reply.error());
    if (!disk) return no_answer_from(job, brick, disk.error());
    const uint64_t available =
        (disk->blocks_available - std::min(disk->blocks_available, disk->reserve_blocks)) * disk->block_size;
    if (!by_file_system.contains(disk->file_system)) all_available += available;
    all_needed += room->by_brick[brick];
    const uint64_t needed = by_file_system[disk->file_system] += room->by_brick[brick];
    if (needed > available) return too_little_room(brick_in_words(job, brick), needed, available);
  }
  if (all_needed > all_available) return too_little_room("the volume", all_needed, all_available);
  return {};
}

Explained<void> check_no_writers(const RestoreJob& job) {
  std::unordered_set<Id> to_change;
  for (const Id& id : job.match.modified) to_change.insert(job.match.twins.at(id));
  for (const TreeName& name : job.match.surplus) to_change.insert(job.trees.newer.at(name).id());
  for (int looks = 1;; ++looks) {
    const auto open = open_for_writing(job, to_change);
    if (!open) return explain(open.error());
    if (open->empty()) return {};
    if (looks == kWriterLooksMax)
      return explain(fmt::format("{} {} open for writing. Stop the programs that write there.",
                                 job.trees.newer.path_of(open->front()),
                                 open->size() == 1 ? "is" : fmt::format("and {} more are", open->size() - 1)));
    std::this_thread::sleep_for(kWriterPause);
  }
}

}  // namespace voldfs::dht
