#pragma once

#include <cstdint>
#include <optional>

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs::store {

// In `.voldfs` of a replicated brick (volume_lock.h).
inline constexpr const char* kVolumeLockFile = "volume-lock";

// Tells a brick's next life whether unsynced changes may be lost, and until when it has served. A plain brick keeps
// that in `state`. A replica set learns of losses from its view, and keeps the rest in `served`, which is replicated
// (disk-format.md). Any thread, as root.
class ServiceRecord {
 public:
  ServiceRecord() = default;
  // `dot` outlives the record. `host_boot`: of boot_of().
  static ServiceRecord of_plain_brick(int dot, const Id& host_boot);
  // The first primary of a set takes over what the plain brick has recorded.
  static ServiceRecord of_primary(int dot, const Id& host_boot, const Id& view_boot, bool owes_scrub);
  // The reverse, for the last replica of a set. `is_clean`: it has lost nothing, and its view owes no scrub. Syncs the
  // file system, and may be repeated.
  static Result<void> return_to_plain(int dot, bool is_clean);

  // As they were found at the start.
  const Id& boot() const { return boot_; }
  uint64_t verifier() const { return verifier_; }
  bool was_unclean() const { return was_unclean_; }
  int64_t served_until_s() const { return served_until_s_; }  // 0: never

  Result<void> note_start() const;
  Result<void> note_scrubbed() const;
  Result<void> note_serving() const;
  // A plain brick syncs its file system for this. REQUIRES: no scrub is owed
  Result<void> note_stop() const;

 private:
  const char* file_name() const;
  Result<void> write(const char* word, const Id& since) const;
  Result<void> write_with_former_time(const char* word, const Id& since) const;

  int dot_ = -1;
  std::optional<Id> view_boot_;  // at a primary
  bool is_taken_over_ = false;   // from `state`
  Id boot_;
  uint64_t verifier_ = 0;
  bool was_unclean_ = false;
  int64_t served_until_s_ = 0;
};

}  // namespace voldfs::store
