#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

#include "dht/restore/restore.h"
#include "dht/restore/tree_match.h"

// The internal interface between the stages of a snapshot restore. The public interface is restore.h.
//
// A restore compares two snapshots. The "older" one is the snapshot to restore. The "newer" one has just been taken,
// and represents the live volume. The "counterpart" of an older file or directory is the object that corresponds to it
// in the newer snapshot, usually the one with the same id (see TreeMatch).
//
// The volume is stored on bricks (storage directories, each served by a process). Before a brick changes something that
// a snapshot needs, it saves the old state in small files called "records". When a user deletes a file that a snapshot
// contains, the brick retains its inode, and a restore can "undelete" the file by linking that inode back into the
// tree.
namespace voldfs::dht {

// The prefix of the temporary names that a restore creates. Only an interrupted restore leaves such names behind.
inline constexpr std::string_view kTemporaryPrefix = ".restore-";

// Says how each regular file of the older tree gets its data back. A file with a counterpart is modified in place. A
// file without one is undeleted if it is in `retained`, and is otherwise copied from the snapshot. All keys are ids in
// the older snapshot.
struct FilePlan {
  // A deleted file whose inode a brick still retains.
  struct RetainedFile {
    SubvolumeId brick = 0;
    // The brick's description of the inode. `inode.layer` is the number of the snapshot for which the inode is
    // retained. If that is 0, no brick has described it, and the values are a conservative guess.
    wire::RemovedFile inode{};
    // An upper bound on the data that differs from the older snapshot. It is computed only for a file that a rebalance
    // has moved to `brick`, because no brick can report the changed ranges of such a file.
    uint64_t differing_bytes = UINT64_MAX;
  };
  // The files whose counterparts must be written to, and not merely truncated. The value is the total size in bytes of
  // the chunks (blocks of kSnapshotChunkBytes) that differ, up to the length of the shorter file.
  std::unordered_map<Id, uint64_t> rewritten{};
  // The files that are expected to be undeleted.
  std::unordered_map<Id, RetainedFile> retained{};
  // The undeleted files that are "trimmed" afterwards, which means that the brick removes their redundant records. The
  // map is empty unless disk space or inodes are scarce.
  std::unordered_map<Id, wire::TrimRequest> trimmed{};
};

// Holds the state that the stages of one restore share. restore.cc creates it, and passes it to the functions below in
// this order:
//
// 1. plan_restore() compares the snapshots, and fills in `trees`, `match` and `files`.
// 2. report_quota_changes() and the check_...() functions examine the plan. Any check can refuse the restore.
// 3. write_older_tree() changes the live volume.
//
// The whole plan is computed first so that a refusal changes nothing. The newer snapshot may be deleted before stage 3
// to save space, so that stage must not read it from the bricks. A job is used by one thread, all functions block, and
// the referenced objects must outlive the job.
struct RestoreJob {
  Volume& volume;
  const SnapshotPair& pair;
  // The stages report their progress here, and learn from it that the user has interrupted the restore.
  ProgressCounter& steps;
  // The stages add their results to this report.
  RestoreReport& report;
  // The parts of the two snapshots that may differ.
  ChangedTrees trees{PartialTree(), PartialTree()};
  // The differences between the two trees.
  TreeMatch match{};
  FilePlan files{};

  // Returns true if the brick is being removed from the volume, so that the restore must not place files on it.
  bool is_leaving(SubvolumeId brick) const;
  // Returns the brick's name for a message, such as "brick server1:/data".
  std::string describe_brick(SubvolumeId brick) const;
  // Returns the error message for a request to `brick` that has failed with `error`.
  tl::unexpected<std::string> brick_error(SubvolumeId brick, Error error) const;
  // Sends a snapshot control request (wire::SnapshotStep) to one brick, and returns the reply.
  Result<wire::Reply> send_step(SubvolumeId brick, const wire::SnapshotControlBody& body,
                                std::span<const std::byte> data = {}) const;
  // Returns the free space and the free inodes of the brick's file system.
  Result<wire::StatfsReply> statfs_of(SubvolumeId brick) const;
  // Finds a directory of the live volume by its id. The null id means the parent directory of the restored path.
  Result<NodePtr> live_directory(const Id& id) const;
  // Returns the regular files of the older tree that have no counterpart, and must therefore be undeleted or copied. A
  // file with several hard links is listed once.
  std::vector<Id> files_without_counterpart() const;
};

// Planning (file_plan.cc).

// Compares the snapshots at and below `path`, and sets `job.trees`, `job.match` and `job.files`. An empty `path` means
// the whole volume.
Explained<void> plan_restore(RestoreJob& job, const std::optional<ComparedPath>& path);
// Returns the bricks that may retain the inode of a deleted file, except for bricks that are being removed from the
// volume. There can be several, because a rebalance may have moved the file before it was deleted.
std::vector<SubvolumeId> bricks_for_undelete(const RestoreJob& job, const Id& file);

// Checks of the files to change (preconditions.cc).

// Fails if a file that the restore would change is open for writing. It retries for about a second first, because a
// client reports a close with a short delay.
Explained<void> check_no_writers(const RestoreJob& job);
// Fails if a file or directory that the restore would change is immutable or append-only (see chattr(1)).
Explained<void> check_not_protected(const RestoreJob& job);

// The check of disk space (space_check.cc).

struct SpaceCheckResult {
  // An error message that says where disk space or inodes are insufficient. It is empty if the restore fits.
  std::string shortage{};
  // If the restore fits, this is the value for FilePlan::trimmed that the check has assumed.
  std::unordered_map<Id, wire::TrimRequest> trimmed{};
};
// Estimates whether the restore fits on the bricks. A shortage is reported in the result, and an error means that the
// check could not be completed.
//
// Pass null for `recent` if the newer snapshot is kept for undoing the restore. If it will be deleted, pass the pair
// that consists of its predecessor (the last snapshot before it) and the newer snapshot. The restore then needs less
// space, because the bricks do not save again what they have already saved for the predecessor.
Explained<SpaceCheckResult> check_restore_space(const RestoreJob& job, const SnapshotPair* recent);

// Quotas (restore_quotas.cc).

// Fails if the result of the restore would exceed a quota. The check is skipped if the temporary names of an
// interrupted restore are found, because that restore has passed the check and must be able to finish.
Explained<void> check_restore_quotas(const RestoreJob& job);
// Finds the quotas that disappear with removed directories, and those that must be set again on recreated ones. Stores
// them in `ended_quotas` and `missing_quotas` of `job.report`.
Result<void> report_quota_changes(const RestoreJob& job);

// Writing the tree (tree_writer.cc).

// Changes the live volume to match the older tree, and syncs all bricks. After an error the tree is partly restored,
// and another restore can finish the work.
Explained<void> write_older_tree(const RestoreJob& job);

// An error, and the path in the volume at which it has occurred.
struct PathError {
  Error error{};
  std::string path{};
};
template <class T>
using PathResult = tl::expected<T, PathError>;

// Creates an object like `object` as `name` in the live directory `dir`, and returns its node.
using CreateObject =
    std::function<Result<NodePtr>(const SnapshotObject& object, const NodePtr& dir, const std::string& name)>;
// Like write_older_tree(), but it only removes, renames, links and creates names, and does not sync. This is for a
// mirror, which writes data and attributes itself. It does not use `job.pair`.
PathResult<void> write_older_names(const RestoreJob& job, const CreateObject& create);

// Writing single objects (object_writer.cc). In both functions, `object` belongs to the older snapshot.

// Recreates `object` as `name` in the live directory `dir`, with its data and attributes, and returns the live node. A
// regular file is undeleted if possible and copied otherwise, and it gets its name only when its data is complete. A
// directory is created empty, owned by root and with mode 0700, so the caller must fill it and then call
// overwrite_object().
Result<NodePtr> recreate_object(const RestoreJob& job, const SnapshotObject& object, const NodePtr& dir,
                                const std::string& name);
// Gives the existing object `live` the data and attributes of `object`. Only data that differs is written. For a
// regular file, `file` must be `live` opened for reading and writing. For any other type, it must be null.
Result<void> overwrite_object(const RestoreJob& job, const SnapshotObject& object, const Entry& live,
                              const OpenFilePtr& file);

}  // namespace voldfs::dht
