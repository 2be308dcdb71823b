#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

inline constexpr const char* kQuarantineFolder = "quarantine";  // in .voldfs

// A damage that this replica has met, or a file that a heal would have destroyed, or both.
struct QuarantineEntry {
  enum class Content : uint8_t { kNone, kRanges, kWhole };

  std::string id{};          // also the name of the content's file
  bool is_disputed = false;  // otherwise a crash may explain the difference, and the entry expires
  std::string path{};        // from the brick's root; empty: not known
  std::string reason{};
  int64_t time = 0;  // seconds since 1970
  InodeKey inode{};
  std::string name{};    // it is about this entry of the directory `inode`; escaped as `path` is
  bool is_open = false;  // no heal has ended since
  Content content = Content::kNone;
  uint64_t bytes = 0;  // that the content takes on the disk
};

// `.voldfs/quarantine/` (docs/reference/disk-format.md): its entries, and the bounds on them. Salvage fills it.
// Any thread; open entries are changed only by the thread that may change the tree.
class Quarantine {
 public:
  struct Usage {
    uint64_t entries = 0, bytes = 0;
  };
  struct Summary {
    Usage disputed, unexplained;
    uint64_t limit_bytes = 0;  // of the disputed entries
    std::optional<QuarantineEntry> newest_disputed;
  };

  // `dot` is borrowed.
  static Result<std::unique_ptr<Quarantine>> open(int dot);

  // Adds the entry or replaces it, and fills in a missing id and time. It does not sync. After an error an open
  // dispute holds all the same, until the process ends.
  Result<void> save(QuarantineEntry& entry);
  // For the content of entries. It is made if it is absent.
  Result<unique_fd> open_folder() const;
  // ENOENT. EBUSY: it is open, and `also_open` is not set.
  Result<void> discard(const std::string& id, bool also_open = false);
  // A heal has ended. One that has failed leaves the disputes open.
  Result<void> close_entries(bool also_disputed);
  // Discards undisputed entries: the old ones, those beyond their bounds, and all if the disk is short of room.
  void expire();

  // An open entry about the inode itself, or about that name in it, or without `name` about either. A disputed one
  // wins.
  std::optional<QuarantineEntry> find_open(const InodeKey& inode, const std::optional<std::string>& name = "") const;
  bool has_open_dispute() const;
  // Whether the bounds allow so much more. A first disputed file may have any size.
  bool has_room(bool is_disputed, Usage more) const;
  // Up to `count` entries with ids after `after`: the disputed ones first, and the oldest first.
  std::vector<QuarantineEntry> list(const std::string& after, size_t count) const;
  Summary summary() const;  // never waits for the disk

 private:
  Quarantine(int dot, uint64_t disk_bytes) : dot_(dot), disk_bytes_(disk_bytes) {}

  Result<void> load();
  bool is_disk_short() const;
  // REQUIRES: mutex_ is held
  void remember(const QuarantineEntry& entry);
  void forget(const std::string& id);

  const int dot_;
  const uint64_t disk_bytes_;

  mutable std::mutex mutex_;                        // a leaf; never held across a system call
  std::map<std::string, QuarantineEntry> entries_;  // guarded by mutex_, as all below
  std::multimap<InodeKey, std::string> open_;       // the ids of the open entries
  Usage disputed_, unexplained_;
  uint64_t last_number_ = 0;
};

}  // namespace voldfs::replica
