#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/fair_shared_mutex.h"
#include "brick/store/tables/tombstones.h"
#include "brick/store/tables/unreadable_paths.h"
#include "brick/wire/types.h"

namespace voldfs::store {

class DamageWatch;
class Handles;
class QuotaLedger;
class RetiredEntries;

// A directory that is on this brick: an open descriptor and its record, decoded. Found by id through
// Directories; lives as long as somebody holds it, also when it has been removed meanwhile (system calls on
// it then answer ENOENT, admit() kDirRemoved). Any thread.
class Directory {
 public:
  Directory(const Id& id, unique_fd fd, const wire::DirRecord& record, QuotaLedger* quotas);

  const Id& id() const { return id_; }
  bool is_root() const { return id_ == kRootId; }
  int fd() const { return fd_.get(); }  // O_RDONLY | O_DIRECTORY
  // Whether the entry of this name is the brick's own, which clients neither see nor change.
  bool is_own_name(std::string_view name) const { return is_root() && name == ".voldfs"; }

  wire::DirRecord record() const;

  // Checks whether a request may go on whose client knows the directory as `ref` says. kDirBehind: this copy is older;
  // kEpochOld: the client's layout is older; kDirRemoved; and unless `reading`, kDirRemoved also during a removal, and
  // kDirAbsent if this brick may have no names of it.
  Result<void> admit(const wire::DirRef& ref, bool reading = false) const;

  // Changes the record: `edit` gets a copy and may refuse; what it leaves is written to the disk, then becomes what
  // record() tells. The directory's times stay as they are. DirRecord::grown is increased by grow_set(), and begins
  // anew with any other change; it is not on the disk.
  Result<wire::DirRecord> update(const std::function<Result<void>(wire::DirRecord&)>& edit);
  // The number of names that lead to directories and whose authority this brick is.
  Result<void> count_subdirectory(int difference);

  // Held shared by what adds or changes names in this directory or sets its times, exclusively by what ends it or
  // moves its times back (EntriesGuard; name_lock.h has the order).
  FairSharedMutex& entries() { return entries_; }

  // Marks the directory as removed: admit() refuses from now on.
  void set_removed();
  bool removed() const;

 private:
  const Id id_;
  const unique_fd fd_;
  QuotaLedger* const quotas_;  // may be null
  FairSharedMutex entries_;
  mutable std::mutex mutex_;
  wire::DirRecord record_;  // guarded by mutex_
  bool removed_ = false;    // guarded by mutex_
};
using DirectoryPtr = std::shared_ptr<Directory>;

// Locks Directory::entries() of several directories in the order of their ids. One that is given twice is
// locked once, exclusively if either wants that. Null pointers are left out.
class [[nodiscard]] EntriesGuard {
 public:
  struct Want {
    DirectoryPtr directory;
    bool exclusive = false;
  };
  EntriesGuard(std::initializer_list<Want> wants);
  ~EntriesGuard();
  EntriesGuard(const EntriesGuard&) = delete;
  EntriesGuard& operator=(const EntriesGuard&) = delete;

 private:
  std::vector<Want> held_;
};

// All directories of the brick by id: a bounded cache of open ones over the index in `.voldfs/index`
// (disk-format.md). Any thread.
class Directories {
 public:
  struct Options {
    Id volume;
    uint16_t ordinal = 0;
    size_t open_max = 4096;  // descriptors held; least recently used ones go first
    QuotaLedger* quotas = nullptr;
  };
  // Borrows handles and descriptors: of the brick's directory and of `.voldfs`.
  Directories(int root_fd, int dot_fd, const Handles& handles, const Options& options);
  ~Directories();
  // Opens the root, which stays open; before any other call.
  Result<DirectoryPtr> load_root();

  // The directory. kDirAbsent: it is not here. kDirRemoved: it never will be again. EIO: it may be unreadable.
  Result<DirectoryPtr> find(const Id& id);
  // As find(), but kDirAbsent also for a mere backup, which can have nothing below it (backups.h).
  Result<DirectoryPtr> find_in_tree(const Id& id);
  // As find(), for a directory whose name in `parent` is known: it is found by that if the index has lost it, as a
  // restored brick's may have. Under the name's lock.
  Result<DirectoryPtr> find_at(const Id& id, const Directory& parent, const std::string& name);
  // As find(), and admitted (Directory::admit).
  Result<DirectoryPtr> find(const wire::DirRef& ref, bool reading = false);
  // The directory if it is open now, which one that was just used is; null otherwise.
  DirectoryPtr cached(const Id& id);

  // Registers the directory that lies under `name` in `parent`: reads its id and record, gives it both if it has none
  // (adoption, disk-format.md rule 3), and writes its index entry. Under the name's lock.
  Result<DirectoryPtr> take(const Id& parent, int parent_fd, const std::string& name);
  // Gives a new directory its record and id, in this order, and puts it into the index. If that fails, it is in neither
  // index nor cache. `is_fresh`: the id is new, and an index entry that has it is not replaced but an error, EEXIST.
  Result<DirectoryPtr> establish(unique_fd fd, const wire::DirRecord& record, bool is_fresh = false);

  // The directory is gone from the disk: removes it from cache and index. `tombstone`: its id never comes back.
  // With a tombstone, a replica may only retire the index entry, and unlink it later (retired_entries.h).
  Result<void> forget(const Id& id, bool tombstone);
  // Unlinks the index entry if it is the retired entry of a removed directory. Call it before the tombstone goes.
  void drop_retired(const Id& id);
  // Unlinks the retired entries and the old tombstones of the next bucket. One thread calls it 256 times an hour.
  void sweep();
  Tombstones& tombstones() { return tombstones_; }
  UnreadablePaths& unreadable() { return unreadable_; }

  // Reads the whole tree and writes the index anew: after a restore, when handles lead nowhere.
  Result<void> rebuild_index();
  Result<void> index_root();  // of a brick that has nothing else to index

  // The ids of this brick's directories above `after`, in order, at most `max`. Empty: there are no more.
  Result<std::vector<Id>> list(const Id& after, size_t max) const;

  size_t open_count() const;
  int index_fd() const { return index_.fd(); }

  // Has every directory inspected when it is found (damage_watch.h). Call before the first request.
  void set_watch(std::shared_ptr<DamageWatch> watch) { watch_ = std::move(watch); }
  DamageWatch* watch() const { return watch_.get(); }  // null: none
  bool is_damaged() const;                             // as the watch says

  // After the host went down while the brick served, at `served_s` or up to an hour later (seconds since 1970): a
  // directory's number of subdirectories may be wrong if it was changed then. From now on it is counted anew whenever
  // such a directory is opened, except for the largest, where that takes minutes on a cold disk. Nothing: ends that,
  // after a scrub.
  void count_changed_since(std::optional<int64_t> served_s);

  // Whether a directory of epoch 0 whose home this brick is, or that it found, was opened since forget_adopted().
  bool has_adopted() const { return has_adopted_.load(std::memory_order_relaxed); }
  void forget_adopted() { has_adopted_.store(false, std::memory_order_relaxed); }

 private:
  struct Cached {
    DirectoryPtr directory;
    std::list<Id>::iterator used;
  };
  DirectoryPtr insert(DirectoryPtr directory);
  Result<DirectoryPtr> find_uninspected(const Id& id);
  void evict(const DirectoryPtr& directory);
  Result<DirectoryPtr> open_indexed(const Id& id);
  bool retire(const Id& id);
  void unlink_retired(const std::vector<Id>& ids);
  bool is_retired(const Id& id) const;
  Result<void> write_index(const Id& id, int fd, bool may_replace = true);
  Result<DirectoryPtr> load(unique_fd fd, const Id& expected);
  Result<void> adopt(int fd, const Id& id, const Id& parent);
  bool may_be_miscounted(int fd) const;

  const int root_fd_;
  const Handles& handles_;
  const Options options_;
  const IdFolder index_;
  Tombstones tombstones_;
  const std::unique_ptr<RetiredEntries> retired_;
  UnreadablePaths unreadable_{root_fd_};
  std::shared_ptr<DamageWatch> watch_;
  DirectoryPtr root_;                   // keeps it from being evicted
  std::array<std::mutex, 64> loading_;  // by id: outside of mutex_, held while a directory is opened
  mutable std::mutex mutex_;
  std::unordered_map<Id, Cached> cache_;  // guarded by mutex_
  std::list<Id> used_;                    // guarded by mutex_; most recently used first
  std::atomic<bool> has_adopted_ = false;
  std::atomic<int64_t> miscounted_from_s_ = 0, miscounted_to_s_ = 0;  // times of change of directories; 0: none
};

}  // namespace voldfs::store
