#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "brick/base/range_set.h"
#include "brick/base/result.h"
#include "brick/replica/log/history.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/view/position.h"

namespace voldfs::replica {

class ChangeLog;
class DirtyLog;
class JournalFile;
class Tree;
struct Region;

// Heal's folder beside the logs. It is made with them, because heal must work on a full disk.
inline constexpr const char* kStagingFolder = "staging";

// A checkpoint that has begun. Only `position` is for callers.
struct Checkpoint {
  Position position;
  InodeKey first_new;
  History history;
  uint64_t epoch = 0;
  uint64_t breaks = 0;
  std::optional<Bookmark> bookmark{};
};

// What a replica knows about its tree: its condition, the positions at which it has been, and what may have changed
// since each of them (docs/design/heal.md). A change is cover(), the system call, and append(), and no checkpoint may
// begin in between. Destroying a journal without close() has the effect of a kill. Any thread.
class Journal {
 public:
  // The first replica of a set starts as kInexact, any other as kUnusable.
  static Result<void> create(int folder, bool is_first);
  // Recovers from an unclean stop. `host_boot` must change whenever unsynced changes may have been lost.
  static Explained<std::unique_ptr<Journal>> open(Tree& tree, const Id& host_boot);
  // The state that open() would find. Writes nothing.
  static Explained<TreeState> peek(int folder, const Id& host_boot);
  ~Journal();

  // Notes on the disk that the tree may change, unless that is done. open() leaves it undone on a full btrfs, and
  // nothing may change until this has succeeded.
  Result<void> note_start();

  TreeState state() const;  // never waits for the disk
  // What is left of that after end_provisional().
  TreeState lasting_state() const;
  // Call before this replica takes part in another term or a heal. A provisional copy becomes kInexact.
  void end_provisional();
  // The inodes that were dirty when the power failed, if that has taken this tree's cache, and nothing has changed the
  // tree since.
  std::optional<RangeSet<InodeKey>> dirty_at_power_cut() const;
  // No crash takes the replica behind this position. Never waits for the disk.
  Position durable_position() const;

  // Whether the items may be changed before the next checkpoint begins. Never waits for the disk.
  bool is_covered(std::span<const Item> items);
  // The same, for who is not about to change them.
  bool has_records(std::span<const Item> items);
  // Makes is_covered() true. Concurrent calls share a sync.
  Result<void> cover(std::span<const Item> items);
  // The items, and what a sequential writer will change next.
  std::vector<Item> widen(std::span<const Item> items);
  // For every position in order, also for one without items.
  void append(Position position, std::span<const Item> items, std::span<const InodeCtime> ctimes = {});

  // This replica becomes primary, and its tree as it is defines `first`.
  Result<void> begin_term(Position first);
  // Follows append(position) while no change is under way. `next_key` is the primary's.
  Checkpoint begin_checkpoint(Position position, InodeKey next_key);
  // Syncs the file system. If that fails, the condition becomes kLostCache. One thread, in the order of their begin.
  Result<void> complete_checkpoint(const Checkpoint& checkpoint);

  // The tree may differ from its position, in `suspects` and in whatever has changed since the last checkpoint. This
  // lasts until a heal or begin_term(). Syncs.
  void invalidate(Condition at_best, std::span<const Item> suspects);
  // The tree is as its history says, but for damage in `suspects` or in marked inodes. It is kInexact until a heal or
  // begin_term(). Syncs.
  void demand_heal(std::span<const Item> suspects);
  // Forgets all positions, so that a heal from or to this replica compares everything. What is changed before the next
  // start counts as this replica's own work. Syncs.
  void demand_full_heal();
  // No replica will need what has changed before `position`.
  void release_before(Position position);
  // How many items were logged since `position`, with repeats. Reads a few blocks of the log.
  uint64_t items_since(Position position) const;
  // An orderly stop, while no change is under way. Syncs the file system.
  Result<void> close();

  // The rest is for heal.
  History history() const;
  std::optional<Bookmark> bookmark() const;
  ChangeLog& changes() { return *changes_; }
  // Whether the key was given after the last completed checkpoint.
  bool is_new(const InodeKey& key) const;
  // Whether a sync has failed since the last heal. The page cache may then show data that the disk will never get.
  bool has_failed_sync() const;
  // Makes the replica kUnusable, on the disk too.
  Result<void> begin_heal();
  // A checkpoint between two changes of a heal. It fills in the bookmark's `block`.
  Result<void> checkpoint_heal(std::optional<Bookmark> bookmark);
  // The tree is exactly at `position`. On the disk it stays kUnusable until a checkpoint completes.
  // A provisional copy follows the stream, but adds nothing to its history, so the next heal compares all again.
  void end_heal(Position position, bool is_provisional);

 private:
  Journal(Tree& tree, const Id& host_boot);

  Result<void> recover();
  Result<void> recover_in_flight() REQUIRES(commit_mutex_);
  Result<void> sync_tree();
  Result<void> complete(const Checkpoint& checkpoint, uint64_t oldest_epoch_kept, bool is_closed);
  void become_exact(const Position& position, bool is_healed);
  bool is_provisional() const REQUIRES(mutex_) { return condition_ == Condition::kExact && provisional_position_; }
  std::vector<Region> uncertain_regions() const REQUIRES(commit_mutex_);
  std::vector<Region> log_uncertain_regions() REQUIRES(commit_mutex_);
  Result<void> commit(bool is_closed = false) REQUIRES(commit_mutex_);
  void commit_suspects(std::span<const Item> suspects) REQUIRES(commit_mutex_);

  Tree& tree_;
  const Id host_boot_;
  std::unique_ptr<ChangeLog> changes_;
  std::unique_ptr<DirtyLog> dirty_;

  std::atomic<bool> is_start_noted_ = false;
  Mutex<LockLevel::kLog> commit_mutex_;  // held across syncs
  std::unique_ptr<JournalFile> file_ GUARDED_BY(commit_mutex_);

  mutable Mutex<LockLevel::kLeaf> mutex_;  // never held across a system call
  Condition condition_ GUARDED_BY(mutex_) = Condition::kUnusable;
  bool is_modified_out_of_band_ GUARDED_BY(mutex_) = false;
  bool is_heal_unsynced_ GUARDED_BY(mutex_) = false;
  bool has_failed_sync_ GUARDED_BY(mutex_) = false;
  History history_ GUARDED_BY(mutex_);
  History synced_history_ GUARDED_BY(mutex_);  // as of the last completed checkpoint
  InodeKey first_new_ GUARDED_BY(mutex_);      // likewise
  std::optional<Position> provisional_position_ GUARDED_BY(mutex_);
  std::optional<RangeSet<InodeKey>> dirty_at_power_cut_ GUARDED_BY(mutex_);
  Position durable_position_ GUARDED_BY(mutex_);
  std::optional<Timestamp> watched_from_ GUARDED_BY(mutex_);
  std::optional<Bookmark> bookmark_ GUARDED_BY(mutex_);
  uint64_t breaks_ GUARDED_BY(mutex_) = 0;  // counts invalidations and heals, which void the checkpoints under way
};

}  // namespace voldfs::replica
