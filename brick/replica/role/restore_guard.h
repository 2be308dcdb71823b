#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "brick/base/background_thread.h"
#include "brick/base/result.h"
#include "brick/replica/view/position.h"
#include "brick/replica/view/view.h"

namespace voldfs::replica {

// Detects that a replica's files were restored from a backup, also over the existing ones (docs/design/views.md).
// It keeps a marker file whose name holds a hash of its own file handle, and renames it as the replica moves on. So a
// restore has to make the marker anew, with a handle that does not fit the name. One thread, as root.
class RestoreGuard {
 public:
  // What a restore would take back.
  struct Progress {
    uint64_t promised = 0;
    ViewStamp view;
    TreeState tree;

    bool operator==(const Progress&) const = default;
  };

  // `folder`: .voldfs/replica; borrowed. ESTALE: the replica was restored.
  static Result<std::unique_ptr<RestoreGuard>> open(int folder);

  // Calls `progress` from a thread of its own, until the guard is destroyed.
  void watch(std::function<Progress()> progress);

 private:
  explicit RestoreGuard(int folder) : folder_(folder) {}

  Result<void> find_marker();
  Result<void> make_marker();
  Result<void> rename_marker();
  void advance();

  const int folder_;
  std::string marker_;  // its path in the folder; empty: there is none yet
  bool has_failed_ = false;
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
