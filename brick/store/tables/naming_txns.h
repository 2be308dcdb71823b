#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <mutex>
#include <string_view>

#include "brick/base/id.h"
#include "brick/base/result.h"
#include "brick/store/disk/mapping/mapped_writer.h"

namespace voldfs::store {

// Remembers which transaction gave a file its name here last, if the name's authority is another brick. The stub there
// carries the same transaction. A client that removes such a name removes the stub first and the file's own name after
// it. Meanwhile the same file may have been given the same name once more, which must stay.
//
// `.voldfs/named` (disk-format.md), mapped. Of a bucket's entries the newest are kept: tens of thousands of names are made
// before one is forgotten. Any thread.
class NamingTxns {
 public:
  // `boot`: of the host. Entries of an earlier boot do not count, for the newest of them may be lost.
  static Result<std::unique_ptr<NamingTxns>> open(int dot, const Id& boot);
  ~NamingTxns();
  NamingTxns(const NamingTxns&) = delete;
  NamingTxns& operator=(const NamingTxns&) = delete;

  // Call before the name is made, so that no kill comes in between.
  void note(const Id& dir, std::string_view name, const Id& file, const Id& txn);
  // None: by none, or too long ago.
  Id find(const Id& dir, std::string_view name, const Id& file) const;

 private:
  struct Entry {
    Id name, txn;  // name: a hash of directory, name, file and boot; none: not used yet
  };
  static constexpr size_t kBuckets = 8'192, kEntries = 4, kStripes = 64;
  using Bucket = std::array<Entry, kEntries>;  // newest first
  static constexpr size_t kBytes = kBuckets * sizeof(Bucket);

  NamingTxns(void* memory, const Id& boot) : buckets_(static_cast<Bucket*>(memory)), boot_(boot) {}
  Id hash(const Id& dir, std::string_view name, const Id& file) const;

  mutable std::array<std::mutex, kStripes> mutexes_;
  MappedWriter writer_;
  Bucket* const buckets_;  // each guarded by its number's mutex
  const Id boot_;
};

}  // namespace voldfs::store
