#pragma once

#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

#include "dht/restore/restore.h"
#include "dht/restore/tree_match.h"

namespace voldfs::dht {

// The names that a restore makes for its own use begin with this. Only an interrupted one leaves any behind.
inline constexpr std::string_view kTemporaryPrefix = ".restore-";

// How the regular files of the older tree get their data. All keys are older ids. A file that has no twin and is not in
// `revivable` is copied.
struct FilePlan {
  struct RetainedFile {
    SubvolumeId brick = 0;
    wire::RemovedFile inode{};              // with layer 0, this is a guess
    uint64_t differing_bytes = UINT64_MAX;  // at most; it is known only for a file that has moved to `brick`
  };
  // The twins that are written, and not only truncated, with the size of the pieces that differ within both files.
  std::unordered_map<Id, uint64_t> rewritten{};
  std::unordered_map<Id, RetainedFile> retained{};
  // Where space or inodes are short, the files whose records are trimmed after their revival.
  std::unordered_map<Id, wire::TrimRequest> trimmed{};
};

// What the parts of a restore share. The newer snapshot has just been taken, and stands for the live volume. It may be
// deleted before the first change, so the writers do not read it. One thread.
struct RestoreJob {
  Volume& volume;
  const SnapshotPair& pair;
  ProgressCounter& steps;
  RestoreReport& report;
  ChangedTrees trees{PartialTree(), PartialTree()};
  TreeMatch match{};
  FilePlan files{};

  bool is_leaving(SubvolumeId brick) const;
  std::string describe_brick(SubvolumeId brick) const;
  tl::unexpected<std::string> brick_error(SubvolumeId brick, Error error) const;
  Result<wire::Reply> send_step(SubvolumeId brick, const wire::SnapshotControlBody& body,
                                std::span<const std::byte> data = {}) const;
  Result<wire::StatfsReply> statfs_of(SubvolumeId brick) const;
  // The live directory with this id. None stands for the one above the path.
  Result<NodePtr> live_directory(const Id& id) const;
  // The regular files of the older tree that have no twin, each once.
  std::vector<Id> files_without_counterpart() const;
};

// file_plan.cc. Sets the job's trees, match and files.
Explained<void> plan_restore(RestoreJob& job, const std::optional<ComparedPath>& path);
// The bricks that may keep a removed file, and may revive it.
std::vector<SubvolumeId> bricks_for_undelete(const RestoreJob& job, const Id& file);

// refusals.cc
Explained<void> check_no_writers(const RestoreJob& job);
Explained<void> check_not_protected(const RestoreJob& job);

// restore_room.cc
struct SpaceCheckResult {
  std::string shortage{};  // a sentence on the space or the inodes that are lacking. Empty: the restore fits.
  std::unordered_map<Id, wire::TrimRequest> trimmed{};  // for FilePlan
};
// Fails only if it cannot find out. `recent` is null if the newer snapshot stays. Otherwise it pairs the snapshot
// before that with it.
Explained<SpaceCheckResult> check_restore_space(const RestoreJob& job, const SnapshotPair* recent);

// restore_quotas.cc
Explained<void> check_restore_quotas(const RestoreJob& job);
// Sets the report's ended_quotas and missing_quotas.
Result<void> report_quota_changes(const RestoreJob& job);

// tree_writer.cc. Makes the live tree like the older one, and durable.
Explained<void> write_older_tree(const RestoreJob& job);

// object_writer.cc. `object` is of the older snapshot.
// Gives it its data and attributes, and a name. A directory is empty and only root's.
Result<NodePtr> recreate_object(const RestoreJob& job, const SnapshotObject& object, const NodePtr& dir,
                                const std::string& name);
// Gives its data and attributes to a live object. `file` is an open of a regular file for writing, and otherwise null.
Result<void> overwrite_object(const RestoreJob& job, const SnapshotObject& object, const Entry& live,
                              const OpenFilePtr& file);

}  // namespace voldfs::dht
