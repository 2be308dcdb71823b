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

// Detects that a replica's directory was restored from a backup or copied (docs/design/views.md, "Restored replicas").
// Such a replica has forgotten votes and changes that the others rely on, so it must not start.
//
// The guard keeps one empty marker file, whose name contains a hash of the file's own kernel handle and a random
// suffix. It renames the marker whenever the replica's state changes. A restore therefore has to create a new file for
// the old name, even if it overwrites all other files in place, and the handle of that file does not match the name.
// The guard cannot detect the rollback of a whole file system, which preserves the handles.
//
// The Replica calls open() before it reads its other state, and watch() once its Voter runs. Both must be called on one
// thread, with root privileges.
class RestoreGuard {
 public:
  // The state that a restore would roll back: the highest term that the replica has promised in an election, its newest
  // view, and the state of its files.
  struct Progress {
    uint64_t promised = 0;
    ViewStamp view;
    TreeState tree;

    bool operator==(const Progress&) const = default;
  };

  // Checks the marker and renames it, or creates one if the replica has none yet. Fails with ESTALE if the replica was
  // restored. `folder` is a descriptor of .voldfs/replica, and must stay open while the guard exists.
  static Result<std::unique_ptr<RestoreGuard>> open(int folder);

  // Starts a thread that calls `progress` every kMarkerLookMs until the guard is destroyed, and renames the marker when
  // the result has changed.
  void watch(std::function<Progress()> progress);

 private:
  explicit RestoreGuard(int folder) : folder_(folder) {}

  Result<void> find_marker();
  Result<void> make_marker();
  Result<void> rename_marker();
  // Creates or renames the marker. A failure is only logged, and the thread tries again.
  void advance();

  const int folder_;
  std::string marker_;  // The marker's path relative to `folder_`. It is empty if there is no marker yet.
  bool has_failed_ = false;
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
