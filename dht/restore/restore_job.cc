#include "dht/restore/restore_job.h"

#include <fmt/format.h>

#include "dht/components.h"

namespace voldfs::dht {

bool RestoreJob::is_leaving(SubvolumeId brick) const {
  const auto map = volume.map();
  const BrickEntry* entry = map->brick(brick);
  return entry != nullptr && entry->state != BrickState::kActive;
}

std::string RestoreJob::describe_brick(SubvolumeId brick) const {
  const auto map = volume.map();
  const BrickEntry* entry = map->brick(brick);
  return entry ? fmt::format("brick {}:{}", entry->node, entry->path) : fmt::format("brick {}", brick);
}

tl::unexpected<std::string> RestoreJob::brick_error(SubvolumeId brick, Error error) const {
  return explain(fmt::format("A request to {} failed: {}.", describe_brick(brick), errno_message(error)));
}

Result<wire::Reply> RestoreJob::send_step(SubvolumeId brick, const wire::SnapshotControlBody& body,
                                          std::span<const std::byte> data) const {
  return volume.components().rpc.call(brick, wire::Request(wire::Op::kSnapshotControl, body, {}, {}, data), kAsRoot);
}

Result<wire::StatfsReply> RestoreJob::statfs_of(SubvolumeId brick) const {
  const auto reply = volume.components().rpc.call(brick, wire::Request(wire::Op::kStatfs), kAsRoot);
  return reply ? reply->body<wire::StatfsReply>() : fail(reply.error());
}

Result<NodePtr> RestoreJob::live_directory(const Id& id) const {
  return volume.retrace({id.is_none() ? trees.parent_dir : id, wire::ObjectType::kDirectory, {}, {}, {}}, kAsRoot);
}

std::vector<Id> RestoreJob::files_without_counterpart() const {
  std::vector<Id> ids;
  std::unordered_set<Id> seen;
  for (const TreeName& name : match.missing) {
    const SnapshotObject& file = trees.older.at(name);
    if (file.type == wire::ObjectType::kFile && !match.counterparts.contains(file.id()) &&
        seen.insert(file.id()).second)
      ids.push_back(file.id());
  }
  return ids;
}

}  // namespace voldfs::dht
