#pragma once

#include "brick/base/id.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/key_table.h"

namespace voldfs::replica {

// What speaks for or against this replica's copy of each inode, when copies differ (docs/design/damage.md). Updates
// never write here. A full disk is no error, and loses the note. Any thread.
class DigestTable {
 public:
  struct Note {
    uint64_t ctime_ns = 0;                 // the inode's own; the digests hold until it moves; 0: there are none
    uint64_t attributes = 0, content = 0;  // as all copies had them
    uint64_t origin = 0;  // a heal has copied from this replica, and not all copies have matched since; 0: none has

    bool holds_at(const Timestamp& ctime) const { return ctime_ns != 0 && ctime_ns == in_ns(ctime); }
    bool operator==(const Note&) const = default;
  };
  static constexpr uint64_t kSeveralOrigins = 2;  // that of a voter is odd
  static uint64_t in_ns(const Timestamp& time);
  static uint64_t origin_of(const Id& voter);

  explicit DigestTable(unique_fd folder) : notes_(std::move(folder), ".digest") {}

  // A note that cannot be read is logged, and counts as empty.
  Note get(const InodeKey& key);
  Result<void> put(const InodeKey& key, const Note& note);
  Result<void> forget(const InodeKey& key);
  // After a crash, the data of these inodes need not fit their ctimes. The origins stay.
  Result<void> drop_digests(const InodeKey& first, const InodeKey& limit);

 private:
  KeyTable notes_;
};

}  // namespace voldfs::replica
