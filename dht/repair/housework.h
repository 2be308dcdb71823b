#pragma once

#include <atomic>
#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "dht/names/volume_lookup.h"

// Work that no client waits for but that has to be done, each piece for one brick: blocking, slow on purpose, and ended
// early by `stop`. Doing it twice, or on two threads at once, does no harm. dht/repair/maintenance.h decides when.
namespace voldfs::dht {

class Housework {
 public:
  // `own`: ordinal of the brick that is looked after.
  Housework(const Namespace& ns, uint16_t own, const std::atomic<bool>& stop);

  // Gives the brick's root the record, owner, mode and extended attributes of the volume's root.
  Result<void> refresh_root();

  // Ends the transactions that the brick decides and whose drivers are dead, and frees the files that they have replaced.
  Result<void> settle();

  // Finds what lies on the brick without a name that leads to it: files whose stub is gone (an unlink that was cut),
  // and copies of a directory that its home does not have. Touches none of them, for they may be a client's work in
  // progress. On the way it makes the backups' missing copies of directories whose client left before it had told the
  // backup, and ends renames that have marked a name and were never decided. EHOSTDOWN: a backup has not got its
  // copies.
  struct Orphan {
    Id dir;            // that it lies in; of a copy: its own id
    std::string name;  // empty: it is a directory's copy
    Id object;
    friend bool operator==(const Orphan&, const Orphan&) = default;
  };
  Result<std::vector<Orphan>> find_orphans();
  // Parks the files and removes the copies that are still orphans, except files that a transaction is about to name.
  // Returns how many. Call it when every client that had a hand in them when they were found has finished or is dead.
  Result<size_t> park_orphans(const std::vector<Orphan>& orphans);

  // Whether work that asks every brick could be completed now.
  enum class Attendance {
    kAll,
    kAllButAway,  // the missing ones are not waited for (Topology::is_away())
    kIncomplete,
  };
  Attendance attendance();

  // After the brick's host went down while it served (scrub.cc): restores what the brick has lost and other bricks
  // know. True: nothing is missing any more. False: bricks that are away were left out; call it once more when they are
  // back. `unnamed` is set if it fails after it has been everywhere: the files that may still lack one of their names.
  Result<bool> scrub(std::optional<std::vector<Id>>* unnamed = nullptr);
  // Has scrub() keep the stubs of files that this brick has lost. After damage by hand they tell users of the loss, and
  // lead to the files again when those are restored.
  void keep_names_of_lost_files() { keeps_lost_names_ = true; }

  // Takes in the directories from before voldfs whose home is this brick (adoption.h). True: there are no more.
  // EHOSTDOWN: a brick went down.
  Result<bool> adopt();

 private:
  using VisitDirectory = std::function<Result<void>(const NodePtr& dir, const wire::EntryBody& here)>;
  using VisitEntry =
      std::function<Result<void>(const NodePtr& dir, const wire::DirentHeader& header, std::string_view name)>;
  Result<void> each_directory(uint16_t ordinal, const VisitDirectory& visit);
  Result<void> each_entry(uint16_t ordinal, const NodePtr& dir, const VisitEntry& visit);
  Result<void> each_name(uint16_t ordinal, const VisitEntry& visit);
  Result<void> complete_backup(const NodePtr& dir, const wire::EntryBody& home);
  Result<bool> is_orphan(const Orphan& orphan);
  Result<bool> is_spoken_for(const Orphan& orphan);
  // True: the copy was removed.
  bool remove_copy(const Orphan& orphan);
  bool park_file(const Orphan& orphan);
  static bool is_new(const wire::EntryBody& dir);
  Result<void> make_home_again(const NodePtr& dir, bool has_names);
  Result<void> mend_home(uint16_t ordinal, const NodePtr& dir, const wire::EntryBody& copy);
  Result<void> end_transactions(uint16_t ordinal);
  enum class Pass { kObjects, kStubs, kHomes };
  bool is_in_order(uint16_t ordinal, const NodePtr& dir, const wire::DirentHeader& entry, std::string_view name);
  Result<void> mend_entry(Pass pass, uint16_t ordinal, const NodePtr& dir, const wire::DirentHeader& entry,
                          std::string_view name);
  Result<void> pause();
  Result<void> rest(std::chrono::steady_clock::duration duration);

  const Namespace& ns_;
  const uint16_t own_;
  const std::atomic<bool>& stop_;
  Caller caller_;
  bool keeps_lost_names_ = false;
  Result<void> unfinished_;  // why scrub() could not do something; it may succeed another time
  int rests_ = 0;            // rests so many times as long as it works; 0: users wait for its end
  std::chrono::steady_clock::time_point resumed_ = std::chrono::steady_clock::now();
};

}  // namespace voldfs::dht
