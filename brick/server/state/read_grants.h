#pragma once

#include <array>
#include <atomic>
#include <cstdint>

#include "brick/server/state/lease_table.h"

namespace voldfs::server {

// No byte of a file changes while any session has a read grant for it (docs/design/local-reads.md). The grants are
// entries of the LeaseTable, which bounds their number and their term. This class keeps grants and changes apart: each
// announces itself before it looks for the other. Any thread.
class ReadGrants {
  // Of all files with one hash.
  struct Bucket {
    std::atomic<uint32_t> changes = 0;  // under way
    std::atomic<bool> was_granted = false;
  };

 public:
  explicit ReadGrants(LeaseTable& leases) : leases_(leases) {}

  // As LeaseTable::grant(). Look at the file only afterwards.
  uint32_t grant(uint64_t session, uint64_t since, const Id& file);
  // Takes the files' grants from all sessions, and waits. The caller keeps new ones from being given, by a Change or a
  // mover's hold. False: the brick stops.
  bool recall(std::span<const Id> files);

  // Lives while a request may change the file's bytes. Nothing is granted meanwhile.
  class [[nodiscard]] Change {
   public:
    Change(ReadGrants& grants, const Id& file) : bucket_(grants.bucket_of(file)) { ++bucket_.changes; }
    ~Change() { --bucket_.changes; }
    Change(const Change&) = delete;
    Change& operator=(const Change&) = delete;

   private:
    Bucket& bucket_;
  };

 private:
  static constexpr size_t kBuckets = 1024;

  Bucket& bucket_of(const Id& file) { return buckets_.at(IdHash{}(file) % kBuckets); }

  LeaseTable& leases_;
  std::array<Bucket, kBuckets> buckets_;
};

}  // namespace voldfs::server
