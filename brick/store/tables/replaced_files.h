#pragma once

#include <list>
#include <set>
#include <string>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/wire/barriers.h"

namespace voldfs::store {

class OpenFiles;

// The files that a rename across bricks has replaced. Each counts as open until the name's authority and the new
// file's brick have synced, because a power cut there may leave the name without the new file. An empty file in
// `.voldfs/open` records that (disk-format.md). Any thread; the mutex is a leaf.
class ReplacedFiles {
 public:
  // The name of that empty file, in hexadecimal.
  struct Record {
    wire::ObjectRef file{};
    Id name;                                // NameKey::hash
    uint16_t authority = 0, successor = 0;  // ordinals
    uint32_t serial = 0;                    // tells equal records apart
    uint64_t reserved = 0;
  };
  static_assert(sizeof(Record) == 96);

  // Both outlive this.
  ReplacedFiles(int open_dir, OpenFiles& open_files) : open_dir_(open_dir), open_files_(open_files) {}

  // Call before OpenFiles::load().
  Result<void> load();

  // Call before the file loses the name. On a full disk the file is kept only as long as this process runs.
  Result<void> keep(Record record);
  std::vector<wire::ObjectRef> under(const Id& name) const;
  bool has(const Id& file) const;
  bool has_older(int64_t age_ms) const;

  // As wire::Op::kReplacedFree. `only`: unless empty, other files stay.
  wire::ReplacedBody release(const wire::ReplacedBody& synced, const std::set<Id>& only);

 private:
  static constexpr int64_t kLongAgoMs = INT64_MIN / 2;
  static constexpr size_t kFilesMax = 1 << 16;  // then the oldest is freed
  struct Kept {
    Record record;
    uint64_t ticket = 0;
    int64_t since_ms = 0;
  };

  Result<void> hold(const Record& record, int64_t since_ms);
  void discard(const std::list<Kept>& files);

  const int open_dir_;
  OpenFiles& open_files_;
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::list<Kept> kept_ GUARDED_BY(mutex_);  // oldest first
  // The counter starts at a random value, so that a ticket of an earlier process frees nothing.
  uint64_t ticket_ GUARDED_BY(mutex_) = IdHash{}(Id::random()) / 2;
};

}  // namespace voldfs::store
