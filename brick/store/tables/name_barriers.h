#pragma once

#include <deque>
#include <string_view>
#include <unordered_map>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/store/tables/journal_sync.h"
#include "brick/wire/barriers.h"

namespace voldfs::store {

class BrickDirectory;

struct NameKey {
  NameKey(const Id& dir_id, std::string_view name);
  Id dir;
  Id hash;  // of both
};

// Decides when a change of names must wait for a sync, so that no brick keeps it through a power cut while another
// loses the change that it depends on (docs/design/power-cuts.md). A volume of one brick never waits.
//
// Any thread; the mutex is a leaf. Report a change under the name's lock.
class NameBarriers {
 public:
  // As JournalSync. `brick` outlives this.
  NameBarriers(const BrickDirectory& brick, int folder, bool is_synced);

  // What has happened

  // The file has got a name here, by a link or a rename.
  void file_placed(const Id& file);
  // A file of this brick has been renamed away, to a name in `to_dir`.
  void file_left(const NameKey& name, const Id& to_dir);
  // A file of this brick, which had so many links, has been removed or replaced.
  void file_unlinked(const NameKey& name, const Id& file, uint32_t links);
  // A stub has gone whose file lives on.
  void stub_left(const NameKey& name, const wire::Link& stub);
  // A free name has become a stub.
  void stub_made(const NameKey& name);
  void name_removed(const NameKey& name);
  void vacated(const wire::VacatedBody& body);

  // What may have to wait

  // Before the name is given to an object of that brick. kUnsynced, explained in `met`.
  Result<void> before_reuse(const NameKey& name, const Id& brick, wire::EntryBody& met);
  // Before a transaction replaces the entry.
  Result<void> before_replace(const NameKey& name, const wire::EntryBody& entry);
  void directory_made(const NameKey& name);
  // Before another brick learns of a directory.
  Result<void> before_export();
  // Before the reply to a step of the directory's removal.
  Result<void> after_rmdir(const Id& dir);
  // As wire::SyncNamesBody says.
  Result<void> sync(const Id& file = {});

  uint64_t syncs() const { return journal_.count(); }

 private:
  enum class Change : uint8_t { kPlaced, kLeft, kRemoved, kStubMade, kEmptied, kReusedByMkdir };
  // A file of another brick has left a name.
  struct Departure {
    Id brick, file;
    int64_t at_ms = 0;
  };
  // That brick has synced by then.
  static constexpr int64_t kDepartureMs = 3 * std::chrono::milliseconds(JournalSync::kPeriod).count();
  static constexpr size_t kDeparturesMax = 1 << 18;  // then the oldest is forgotten

  static uint64_t key_of(Change change, const Id& id) { return IdHash{}(id) + static_cast<uint8_t>(change); }
  void note(Change change, const Id& id);
  void expire(int64_t now_ms) REQUIRES(mutex_);

  const BrickDirectory& brick_;
  const Id own_;
  JournalSync journal_;
  Mutex<LockLevel::kUnordered> mutex_;
  std::unordered_map<Id, Departure> departures_ GUARDED_BY(mutex_);  // by name
  std::deque<std::pair<Id, int64_t>> by_age_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::store
