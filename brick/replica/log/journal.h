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
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/item.h"
#include "brick/replica/view/position.h"

// This folder contains the logs with which a replica tracks what has changed in its tree. (A replica is one of several
// servers' copies of the same files, and its tree is that copy. One replica, the primary, streams its updates to the
// others.) The logs let a heal, which brings an outdated replica up to date, compare only what may differ. They contain
// no file data. This file is the entry point, and docs/design/heal.md has the full design.
//
// A position is a point in the stream of updates, and two replicas that are exactly at the same position have equal
// trees. A replica's history lists the positions at which it has been exactly. The logs record regions, which are
// names, attributes, byte ranges or ranges of inodes. They maintain one invariant: for each position in a replica's
// history, its tree differs from the tree of that position only in what its change log lists after the position. So two
// replicas differ at most in the union of their change logs since the newest position that they have in common.
//
// A crash is either a kill, in which only the process ends and the page cache survives, or a power loss, which also
// loses unsynced changes to the tree. The change log is not synced with each change, so a crash of either kind loses
// its end. A second, much coarser log closes that gap: the dirty-region log is synced before a region first changes.
// After a crash, its regions are appended to the change log, which restores the invariant.
//
//   the logs        change_log.h, dirty_log.h, dirty_cell.h
//   stored state    journal_file.h, history.h
//   after a crash   index_repair.h, note_recovery.h
//   shared          region.h, varint.h, limits.h
namespace voldfs::replica {

class ChangeLog;
class DirtyLog;
class JournalFile;
class Tree;
struct Region;

// The folder in `.voldfs/replica` in which a heal keeps inodes that have no name (see heal/staging.h). It is created
// together with the logs, because a heal must work on a full disk.
inline constexpr const char* kStagingFolder = "staging";

// A checkpoint that has started and is not complete yet. It carries the state from Journal::begin_checkpoint() to
// Journal::complete_checkpoint(). Callers should use only `position`.
struct Checkpoint {
  Position position;
  InodeKey first_new;  // Inodes from this key (id) on are newer than the checkpoint. Keys only increase.
  History history;
  // The number of the epoch that started with the checkpoint. An epoch lasts until the next checkpoint starts.
  uint64_t epoch = 0;
  // The value of Journal::breaks_ when the checkpoint started. If the value has changed by the time the checkpoint
  // completes, the checkpoint is discarded.
  uint64_t breaks = 0;
  // The progress of a full heal (one that compares all inodes), if the checkpoint is taken during such a heal.
  std::optional<Bookmark> bookmark{};
};

// Tracks what a replica knows about its tree: its condition (how far the tree can be trusted), the positions at which
// it has been, and what may have changed since each of them. Elections use the condition and the position to choose a
// primary, and a heal uses the rest. The conditions are, from the worst to the best:
//
//   - kUnusable: The tree is blank or partly healed. The replica cannot become primary.
//   - kLostCache: A power loss or a failed sync may have lost unsynced changes.
//   - kInexact: The tree has every change that the replica has acknowledged, and possibly more, as after a kill.
//   - kExact: The tree is exactly at its position. The only exception is a provisional copy (see end_heal()).
//
// LocalCopy opens one Journal when the replica starts. The primary and the secondaries then make every change in three
// steps, and no checkpoint may start between them:
//
//   1. Call is_covered() with the items (names, attributes, byte ranges) that will change, and cover() if needed.
//   2. Make the system call.
//   3. Call append() with the new position.
//
// From time to time they take a checkpoint, which syncs the file system and stores the history. A power loss sets the
// journal back to the last completed checkpoint. Destroying a Journal without calling close() has the same effect as
// killing the process. Any thread may call any method, unless its comment says otherwise.
class Journal {
 public:
  // Creates the journal's files in `folder`, which is `.voldfs/replica`. The first replica of a set starts as kInexact,
  // so that it can become primary. Any other replica starts as kUnusable, and needs a heal.
  static Result<void> create(int folder, bool is_first);
  // Opens the journal and recovers from an unclean stop. `host_boot` identifies the boot of the server, and must change
  // whenever unsynced changes may have been lost. A missing or damaged journal is created again as kUnusable. `tree`
  // must outlive the journal.
  static Explained<std::unique_ptr<Journal>> open(Tree& tree, const Id& host_boot);
  // Returns the state that is stored in the journal's file, as open() would interpret it. It writes nothing.
  static Explained<TreeState> peek(int folder, const Id& host_boot);
  ~Journal();

  // Records on the disk that the journal is open, so that the next start can detect a crash. Later calls do nothing.
  // open() normally does this, but cannot on a full btrfs. Nothing may change the tree until this method has succeeded.
  Result<void> note_start();

  // Returns the condition and the newest position. It never waits for the disk.
  TreeState state() const;
  // Works like state(), but reports a provisional copy as kInexact, at the newest position in its history. Elections
  // use this state, because a provisional copy counts as exact only under the current primary.
  TreeState lasting_state() const;
  // Turns a provisional copy (see end_heal()) into a kInexact one, and does nothing to any other copy. Call it before
  // this replica takes part in another term (the period of one primary) or in a heal.
  void end_provisional();
  // Returns the inodes whose names or attributes may have been changing when the power failed. The list exists only if
  // this start follows a power loss, and the stored condition was kInexact or better. A completed heal or begin_term()
  // discards the list. Returns nothing if there is no list.
  std::optional<RangeSet<InodeKey>> dirty_at_power_cut() const;
  // Returns the position behind which no crash can set the replica back. It never waits for the disk.
  Position durable_position() const;

  // Returns true if the dirty-region log covers the items, so that they may be changed before the next checkpoint
  // starts. The call has side effects: it keeps the covering records from being discarded, and counts the items as
  // changed, which can make later records wider. It never waits for the disk.
  bool is_covered(std::span<const Item> items);
  // Works like is_covered(), for a caller that is not about to change the items. They are not counted as changed.
  bool has_records(std::span<const Item> items);
  // Writes and syncs the dirty-region records that make is_covered() true. Concurrent calls share a sync.
  Result<void> cover(std::span<const Item> items);
  // Returns the items, followed by the ranges that a sequential writer will change next. Covering these saves syncs.
  std::vector<Item> widen(std::span<const Item> items);
  // Logs that the update at `position` has changed the items, and the ctimes of the inodes in `ctimes`. Call it for
  // every position in order, even for a position without items.
  void append(Position position, std::span<const Item> items, std::span<const InodeCtime> ctimes = {});

  // Call this when the replica becomes primary. Its tree, as it is now, defines the term's first position.
  Result<void> begin_term(Position first);
  // Starts a checkpoint. `next_key` is the key that the primary will assign to the next new inode.
  // REQUIRES: the last call of append() was for `position`, and no change is in progress.
  Checkpoint begin_checkpoint(Position position, InodeKey next_key);
  // Syncs the file system and stores the checkpoint, while changes may continue. If the sync fails, the condition drops
  // to kLostCache. Only one thread may complete checkpoints, in the order in which they started.
  Result<void> complete_checkpoint(const Checkpoint& checkpoint);

  // Records that the tree may differ from its position, in `suspects` and in everything that has changed since the last
  // checkpoint. The condition becomes the worst of its current value, `at_best` and kInexact, and stays so until a heal
  // or begin_term(). The history goes back to the last checkpoint. The method syncs the journal. If the sync fails, the
  // error is logged and not returned.
  void invalidate(Condition at_best, std::span<const Item> suspects);
  // Records that this replica needs a heal because of damage in `suspects`, or in the inodes that its Quarantine lists
  // as damaged. Unlike invalidate(), it keeps the history, and casts no doubt on other recent changes. The condition is
  // at best kInexact until a heal or begin_term(). The method syncs the journal.
  void demand_heal(std::span<const Item> suspects);
  // Forgets all positions, so that a heal from or to this replica compares everything. Changes that are made directly
  // in the brick before the next start are not reported as the work of another program, which lets voldcheck repair the
  // tree. The method syncs the journal.
  void demand_full_heal();
  // Frees the part of the change log before `position`, which no replica will need any more.
  void release_before(Position position);
  // Returns the number of items that were logged since `position`, including repeats. It reads a few blocks of the log.
  uint64_t items_since(Position position) const;
  // Stops in an orderly way. It syncs the file system, so the condition survives a reboot.
  // REQUIRES: no change is in progress.
  Result<void> close();

  // The remaining methods are used by a heal.
  History history() const;
  // Returns the progress of an interrupted full heal of this replica, if there is one.
  std::optional<Bookmark> bookmark() const;
  ChangeLog& changes() { return *changes_; }
  // Returns true if the key was assigned after the last completed checkpoint.
  bool is_new(const InodeKey& key) const;
  // Returns true if a sync has failed since the last heal. The page cache may then show data that the disk will never
  // get.
  bool has_failed_sync() const;
  // Makes the replica kUnusable, on the disk too, so that a partly healed copy is never elected.
  Result<void> begin_heal();
  // Takes a checkpoint between two changes of a heal. If `bookmark` is set, it is stored, with its `block` filled in.
  Result<void> checkpoint_heal(std::optional<Bookmark> bookmark);
  // Records that the heal has brought the tree exactly to `position`. On the disk, the replica stays kUnusable until a
  // checkpoint completes.
  //
  // `is_provisional` means that the heal has deferred the comparison of some file data, which it may do after all
  // replicas have lost power. Such a provisional copy applies the stream's updates, and state() reports it as kExact,
  // although the deferred bytes may differ from the primary's. It therefore adds nothing to its history, so the next
  // heal compares the same regions again.
  void end_heal(Position position, bool is_provisional);

 private:
  Journal(Tree& tree, const Id& host_boot);

  Result<void> recover();
  // After a kill, recovers the last position and the interrupted changes from the memory-mapped file `in-flight`, in
  // which the previous process kept them (see InFlight).
  Result<void> recover_in_flight() REQUIRES(commit_mutex_);
  Result<void> sync_tree();
  // Completes a checkpoint, and discards the dirty-region records that were last used before `oldest_epoch_kept`.
  Result<void> complete(const Checkpoint& checkpoint, uint64_t oldest_epoch_kept, bool is_closed);
  // Makes the condition kExact at `position`. `is_healed` is true after a heal, and false at the start of a term.
  void become_exact(const Position& position, bool is_healed);
  bool is_provisional() const REQUIRES(mutex_) { return condition_ == Condition::kExact && provisional_position_; }
  // Returns what may have changed since the last checkpoint: the dirty regions and all new inodes.
  std::vector<Region> uncertain_regions() const REQUIRES(commit_mutex_);
  // Appends these regions to the change log, and returns them.
  std::vector<Region> log_uncertain_regions() REQUIRES(commit_mutex_);
  // Syncs the change log, and then stores the JournalHeader. `is_closed` records an orderly stop.
  Result<void> commit(bool is_closed = false) REQUIRES(commit_mutex_);
  void commit_suspects(std::span<const Item> suspects) REQUIRES(commit_mutex_);

  Tree& tree_;
  const Id host_boot_;
  std::unique_ptr<ChangeLog> changes_;
  std::unique_ptr<DirtyLog> dirty_;

  std::atomic<bool> is_start_noted_ = false;
  Mutex<LockLevel::kLog> commit_mutex_;  // This lock is held across syncs, and is taken before mutex_.
  std::unique_ptr<JournalFile> file_ GUARDED_BY(commit_mutex_);

  mutable Mutex<LockLevel::kLeaf> mutex_;  // This lock is never held across a system call.
  Condition condition_ GUARDED_BY(mutex_) = Condition::kUnusable;
  // True if the start after a kill has found a change that another program made directly in the brick.
  bool is_modified_out_of_band_ GUARDED_BY(mutex_) = false;
  bool is_heal_unsynced_ GUARDED_BY(mutex_) = false;  // A heal has ended, and no checkpoint has completed since.
  bool has_failed_sync_ GUARDED_BY(mutex_) = false;
  History history_ GUARDED_BY(mutex_);
  History synced_history_ GUARDED_BY(mutex_);  // The history at the last completed checkpoint.
  InodeKey first_new_ GUARDED_BY(mutex_);      // The first key that was assigned after that checkpoint.
  std::optional<Position> provisional_position_ GUARDED_BY(mutex_);  // The position of a provisional copy.
  std::optional<RangeSet<InodeKey>> dirty_at_power_cut_ GUARDED_BY(mutex_);
  Position durable_position_ GUARDED_BY(mutex_);
  // The time from which an unexpected ctime counts as a change by another program.
  std::optional<Timestamp> watched_from_ GUARDED_BY(mutex_);
  std::optional<Bookmark> bookmark_ GUARDED_BY(mutex_);
  // This counts the events, such as invalidations and heals, that cancel the checkpoints in progress.
  uint64_t breaks_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::replica
