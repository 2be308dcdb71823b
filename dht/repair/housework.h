#pragma once

#include <atomic>
#include <functional>
#include <string>
#include <vector>

#include "dht/names/volume_lookup.h"
#include "dht/repair/brick_walk.h"

// Work that no client waits for but that has to be done, each piece for one brick: blocking, and ended early by
// `stop`. Doing it twice, or on two threads at once, does no harm. dht/repair/maintenance.h decides when.
namespace voldfs::dht {

// Makes the backup's copy of a directory, if that is missing or behind. EHOSTDOWN: try again when the backup is back.
Result<void> complete_backup(const Namespace& ns, const NodePtr& dir, const wire::EntryBody& home,
                             const Caller& caller);

class Housework {
 public:
  // A walk calls this after each short step. False ends it with EINTR.
  struct Step {
    Id position;             // as BrickWalk's
    bool has_found = false;  // an orphan, so far
  };
  using AfterStep = std::function<bool(const Step&)>;

  // `own`: ordinal of the brick that is looked after.
  Housework(const Namespace& ns, uint16_t own, const std::atomic<bool>& stop);

  // Gives the brick's root the record, owner, mode and extended attributes of the volume's root.
  Result<void> refresh_root();

  // Ends the transactions that the brick decides and whose drivers are dead, and frees the files that they have
  // replaced.
  Result<void> settle();

  // Finds what lies on the brick without a name that leads to it: files whose stub is gone (an unlink that was cut),
  // and copies of a directory that its home does not have. Touches none of them, for they may be a client's work in
  // progress. On the way it makes the backups' missing copies of directories whose client left before it had told the
  // backup, and ends renames that have marked a name and were never decided. EHOSTDOWN: a backup has not got its
  // copies. It leaves out the directories up to `after`.
  struct Orphan {
    Id dir;            // that it lies in; of a copy: its own id
    std::string name;  // empty: it is a directory's copy
    Id object;
    friend bool operator==(const Orphan&, const Orphan&) = default;
  };
  Result<std::vector<Orphan>> find_orphans(const Id& after = {}, const AfterStep& after_step = {});
  // Parks the files and removes the copies that are still orphans, except files that a transaction is about to name.
  // Returns how many. Call it when every client that had a hand in them when they were found has finished or is dead.
  Result<size_t> park_orphans(const std::vector<Orphan>& orphans, const std::function<bool()>& goes_on = {});

  // Whether work that asks every brick could be completed now.
  enum class Attendance {
    kAll,
    kAllButAway,  // the missing ones are not waited for (Topology::is_away())
    kIncomplete,
  };
  Attendance attendance();

  // Takes in the directories from before voldfs whose home is this brick (adoption.h). True: there are no more.
  // EHOSTDOWN: a brick went down.
  Result<bool> adopt(const AfterStep& after_step = {});

 private:
  Result<void> walk(const Id& after, BrickWalk::Visitor visitor, const std::function<bool(const Id&)>& goes_on);
  Result<bool> is_orphan(const Orphan& orphan);
  Result<bool> is_spoken_for(const Orphan& orphan);
  // True: the copy was removed.
  bool remove_copy(const Orphan& orphan);
  bool park_file(const Orphan& orphan);
  static bool is_new(const wire::EntryBody& dir);

  const Namespace& ns_;
  const uint16_t own_;
  const std::atomic<bool>& stop_;
  Caller caller_;
};

}  // namespace voldfs::dht
