#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/server/state/lease_table.h"

namespace voldfs::server {

// While a session has a read grant for a file, no byte of it changes but by a write that this session keeps track of
// (docs/design/local-reads.md). The grants are entries of the LeaseTable, which bounds their number and their term.
// This class keeps grants and changes apart: each announces itself before it looks for the other. Any thread.
class ReadGrants {
 public:
  static constexpr uint64_t kNoSession = 0;

  explicit ReadGrants(LeaseTable& leases) : leases_(leases) {}

  // As LeaseTable::grant(). Look at the file only afterwards.
  uint32_t grant(uint64_t session, uint64_t since, const Id& file);
  // Takes the files' grants from all sessions but `spared`, and waits. The caller keeps new ones from being given, by a
  // Change or a mover's hold. False: the brick stops.
  bool recall(std::span<const Id> files, uint64_t spared = kNoSession);

  // Lives while a request may change the file's bytes. Meanwhile only the session `spared` gets a grant.
  class [[nodiscard]] Change {
   public:
    Change(ReadGrants& grants, const Id& file, uint64_t spared);
    ~Change();
    Change(const Change&) = delete;
    Change& operator=(const Change&) = delete;

    bool excludes(uint64_t session, const Id& file) const { return file == file_ && session != spared_; }

   private:
    ReadGrants& grants_;
    const Id file_;
    const uint64_t spared_;
  };

 private:
  static constexpr size_t kBuckets = 1024;

  bool is_excluded(uint64_t session, const Id& file) const;
  std::atomic<bool>& was_granted(const Id& file) { return was_granted_.at(IdHash{}(file) % kBuckets); }

  LeaseTable& leases_;
  std::array<std::atomic<bool>, kBuckets> was_granted_{};  // for any file with this hash
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::vector<const Change*> changes_ GUARDED_BY(mutex_);  // one for each lane at most
};

}  // namespace voldfs::server
