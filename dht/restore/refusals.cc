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

using BytesByBrick = std::map<SubvolumeId, uint64_t>;

// A piece that differs is either kept for the newer snapshot, or allocated.
Result<BytesByBrick> room_for_rewrites(const RestoreJob& job) {
  BytesByBrick room;
  for (const Id& id : job.match.modified) {
    const SnapshotObject& twin = job.trees.newer.at(job.match.twins.at(id));
    if (twin.type != wire::ObjectType::kFile) continue;
    const auto bytes = job.pair.differing_bytes(job.trees.older.at(id), twin, UINT64_MAX, job.steps);
    if (!bytes) return fail(bytes.error());
    room[twin.brick] += *bytes;
  }
  return room;
}

std::unordered_set<Id> files_without_twin(const RestoreJob& job) {
  std::unordered_set<Id> files;
  for (const TreeName& name : job.match.missing) {
    const SnapshotObject& file = job.trees.older.at(name);
    if (file.type == wire::ObjectType::kFile && !job.match.twins.contains(file.id())) files.insert(file.id());
  }
  return files;
}

// Those of the files without a twin that live on outside the path, and so are copied instead of revived. That takes a
// look at all changes of the volume, so call it only to avert a refusal.
Explained<std::unordered_set<Id>> files_to_copy(const RestoreJob& job, std::unordered_set<Id> files) {
  if (job.trees.is_whole_volume() || files.empty()) return std::unordered_set<Id>();
  const auto all = changes_of_volume(job.pair, job.steps);
  if (!all) return explain(job.pair.describe(all.error()));
  std::erase_if(files, [&](const Id& id) {
    return job.trees.newer.find(id) ? !job.trees.newer.has_other_names(id)
                                    : all->older.find(id) && !all->newer.find(id);
  });
  return files;
}

uint64_t room_for_copies(const RestoreJob& job, const std::unordered_set<Id>& files) {
  uint64_t bytes = 0;
  for (const Id& id : files) bytes += job.trees.older.at(id).attr.blocks * S_BLKSIZE;
  return bytes;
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

Explained<std::unordered_set<Id>> open_for_writing(const RestoreJob& job, const std::unordered_set<Id>& among) {
  std::unordered_set<Id> open;
  const wire::SnapshotControlBody body{.step = wire::SnapshotStep::kWriters};
  for (const SubvolumeId brick : job.pair.newer.bricks()) {
    const auto reply =
        job.volume.components().rpc.call(brick, wire::Request(wire::Op::kSnapshotControl, body), kAsRoot);
    const auto ids = reply ? wire::parse_array<Id>(reply->data) : fail(reply.error());
    if (!ids) return no_answer_from(job, brick, ids.error());
    std::ranges::copy_if(*ids, std::inserter(open, open.end()), [&](const Id& id) { return among.contains(id); });
  }
  return open;
}

}  // namespace

Explained<void> check_restore_room(const RestoreJob& job) {
  auto room = room_for_rewrites(job);
  if (!room) return explain(job.pair.describe(room.error()));
  std::map<Id, uint64_t> by_file_system;  // which bricks may share
  uint64_t all_needed = 0, all_available = 0;
  for (const SubvolumeId brick : job.pair.newer.bricks()) {
    const auto reply = job.volume.components().rpc.call(brick, wire::Request(wire::Op::kStatfs), kAsRoot);
    const auto disk = reply ? reply->body<wire::StatfsReply>() : fail(reply.error());
    if (!disk) return no_answer_from(job, brick, disk.error());
    const uint64_t available =
        (disk->blocks_available - std::min(disk->blocks_available, disk->reserve_blocks)) * disk->block_size;
    if (!by_file_system.contains(disk->file_system)) all_available += available;
    all_needed += (*room)[brick];
    const uint64_t needed = by_file_system[disk->file_system] += (*room)[brick];
    if (needed > available) return too_little_room(brick_in_words(job, brick), needed, available);
  }
  const std::unordered_set<Id> files = files_without_twin(job);
  if (all_needed + room_for_copies(job, files) <= all_available) return {};
  const auto copied = files_to_copy(job, files);
  if (!copied) return explain(copied.error());
  all_needed += room_for_copies(job, *copied);
  if (all_needed > all_available) return too_little_room("the volume", all_needed, all_available);
  return {};
}

Explained<void> check_no_writers(const RestoreJob& job) {
  std::unordered_set<Id> to_change = files_without_twin(job);  // a removed file may still be open
  for (const Id& id : job.match.modified) to_change.insert(job.match.twins.at(id));
  for (const TreeName& name : job.match.surplus) to_change.insert(job.trees.newer.at(name).id());
  auto open = open_for_writing(job, to_change);
  for (int looks = 1; looks < kWriterLooksMax && open && !open->empty(); ++looks) {
    std::this_thread::sleep_for(kWriterPause);
    open = open_for_writing(job, to_change);
  }
  if (!open) return explain(open.error());
  std::unordered_set<Id> absent = *open;
  std::erase_if(absent, [&](const Id& id) { return job.trees.newer.find(id) != nullptr; });
  const auto copied = files_to_copy(job, std::move(absent));
  if (!copied) return explain(copied.error());
  for (const Id& id : *copied) open->erase(id);
  if (open->empty()) return {};
  const Id& first = *open->begin();
  return explain(fmt::format("{} {} open for writing. Stop the programs that write there.",
                             job.trees.newer.find(first) ? job.trees.newer.path_of(first)
                                                         : "The removed file " + job.trees.older.path_of(first),
                             open->size() == 1 ? "is" : fmt::format("and {} more are", open->size() - 1)));
}

}  // namespace voldfs::dht
