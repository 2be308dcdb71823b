#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/disk/file_system_trials.h"
#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/state/identity.h"
#include "brick/store/disk/state/map_document.h"
#include "brick/store/disk/space/room.h"
#include "brick/store/disk/state/store_options.h"
#include "brick/wire/types.h"

// One brick's directory, as disk-format.md describes it. The operations on it are in files of their own
// (names_*.cc, directory_*.cc, object_*.cc, txn_*.cc), as free functions that take a Store.
namespace voldfs::store {

class BrickDirectory;  // brick_directory.h: lock, identity, secrets and map
class NameBarriers;    // name_barriers.h: which changes of names wait for a sync
class ReplacedFiles;   // replaced_files.h: kept until their successors are durable
class NameSnapshots;   // name_snapshots.h: the order in which a replicated brick lists
class Directories;  // directories.h: from id to open directory and record; index; cache
class Handles;      // handle.h: file handles with their MAC; opening by handle
class NameLocks;    // name_lock.h: striped locks of (directory, name) and of objects
class NamingTxns;   // naming_txns.h: whose name a file has here
class OpenFiles;    // open_files.h: opens of all sessions; who holds an id open; unlinked files
class QuotaLedger;  // quota_ledger.h: what each quota has on this brick
class SettledTxns;  // settled_txns.h: repeated cleanups
class VolumeLock;   // volume_lock.h: the lease that serializes renames of directories

// What the store of a primary takes from its replica.
struct PrimaryStore {
  std::shared_ptr<BrickDirectory> directory;
  Id boot;                  // the view's
  bool owes_scrub = false;  // likewise
  std::function<std::optional<Room>()> least_room;  // of the secondaries that are in sync
};

// Lives as long as the process serves the brick. Any thread.
class Store {
 public:
  // Makes the directory a brick: `.voldfs/` and the root's attributes. Refuses, with a sentence that says what to do:
  // not a directory, another volume's or brick's, read-only, full, no extended attributes or file handles.
  static Explained<void> init(const StoreOptions& options);
  // Called when the directory is locked, before the store changes anything in it.
  using BeforeChanges = std::function<Explained<void>(std::shared_ptr<BrickDirectory>)>;
  // Locks and opens a brick; requests that an earlier run left undone are not looked at yet. Refuses as init does, and
  // a brick that another process serves, and one that is or is to be replicated.
  static Explained<std::unique_ptr<Store>> open(const StoreOptions& options, const BeforeChanges& before = {});
  // The same for a primary. Every thread that makes, uses or destroys it needs a DiskScope.
  static Explained<std::unique_ptr<Store>> open(const StoreOptions& options, PrimaryStore primary,
                                                const BeforeChanges& before = {});
  ~Store();
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;

  BrickDirectory& directory() const;
  bool is_replicated() const;
  const Identity& identity() const;
  const std::vector<uint8_t>& secret() const;  // as it was at the start
  int root() const;      // O_RDONLY descriptor of the brick's directory
  int dot() const;       // of .voldfs
  int tmp() const;       // of .voldfs/tmp
  int open_dir() const;  // of .voldfs/open
  int parked() const;    // of .voldfs/parked
  int backups() const;   // of .voldfs/backup
  int txn() const;       // of .voldfs/txn
  // By how much this file system's directory positions are shifted to fit into 53 bits (readdir.h).
  unsigned position_shift() const;
  // ENOSPC when the file system has less than min_free_percent left: no new files then.
  // Also while the brick is leaving. `bytes`: that are about to be written.
  Result<void> check_room(uint64_t bytes = 0);
  // Whether that many bytes fit above min-free, whatever the inodes.
  bool has_room_for_data(uint64_t bytes) const;
  // Of a replicated brick, this and the checks above go by the fullest replica that is in sync.
  Result<struct statvfs> space() const;
  uint32_t min_free_percent() const;
  Id file_system_id() const;  // the same for all bricks that share a file system (boot.h)
  bool unclean() const;  // its host or disk went down while it served, and no scrub has been completed since
  bool owes_scrub() const;  // unclean, or the last scrub had to leave a brick out
  // Whether the transaction's record was there when the brick started unclean. It may have been finished long before.
  bool is_recovered(const Id& txn) const;
  // A scrub begins; has ended. Not `is_whole`: a brick was away, and the scrub has to be repeated.
  void set_unclean();
  void set_clean(bool is_whole);
  // The transactions from before the scrub have ended on all bricks. From then on a removed file is freed at once,
  // unless it may have lost a second name.
  void scrub_settled();
  // The scrub has visited everything but could not write some of it (full or read-only disk), and will be repeated.
  // Until then removed files are deleted as usual, except `unnamed`, which may still get their names back.
  void scrub_unfinished(std::vector<Id> unnamed);
  // Whether this brick may have lost a directory that was made then (seconds since 1970): the brick is unclean, and its
  // disk was lost, or the host went down before the directory was safely on it.
  bool may_have_lost(int64_t made_s) const;
  // Records that the brick serves, and removes old tombstones. Called 256 times an hour, by one thread. Does nothing
  // while a scrub is owed, which relies on both.
  void age();
  void abandon();          // for tests: the store ends as if the process had been killed
  const Id& boot() const;  // of the host, or the file system's mount (boot.h)
  // Whether clients may still reclaim: unlinked files are kept, and no new locks are granted. From the start until the
  // server calls end_grace(), when all clients have reclaimed or the grace period is over.
  bool in_grace() const;
  void end_grace();
  // After that: deletes unlinked files that nobody has reclaimed. Takes long if they are large.
  void remove_unclaimed();
  uint64_t verifier() const;  // boot() in short: differs when unsynced writes may be lost
  std::string map() const;    // the newest map document
  // Takes a map document if it is newer and of this volume (version and incarnation rules of docs/design/placement.md). EINVAL,
  // ESTALE.
  Result<void> put_map(std::string_view document);
  uint64_t map_version() const;
  std::map<std::string, std::string> map_options() const;
  MapDocument map_document() const;
  MapDocument::Moves moves() const;
  bool has_moves() const;  // moves().are_on, without a lock

  // Protects the places of directories outside of the tree, which have no parent to lock. Hold it from looking at a
  // place until the directory is moved or removed. A leaf, but for the directory cache's own locks.
  std::mutex& outside();

  Directories& directories();
  Handles& handles();
  NameLocks& name_locks();
  OpenFiles& open_files();
  VolumeLock& volume_lock();
  SettledTxns& settled_txns();
  NamingTxns& naming_txns();
  NameSnapshots& name_snapshots();
  NameBarriers& barriers();
  ReplacedFiles& replaced_files();
  QuotaLedger& quotas();

 private:
  struct Impl;
  explicit Store(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::store
