#pragma once

#include <string>

#include "brick/base/mutex.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The intent record of a recovery in progress, in memory and in recovery.json. It holds the command that completes the
// recovery. The node accepts no other change while the record exists.
//
// Any thread. mutex_ is a leaf lock.
class RecoveryIntent {
 public:
  explicit RecoveryIntent(const std::string& conf_dir) : path_(conf_dir + "/recovery.json") {}

  // Reads the record that an earlier daemon has left. A damaged one is logged and ignored.
  void load();
  // The record is on disk when this returns. `voter` is the number of the log that is being recovered.
  Explained<void> write(uint64_t voter, Json command);
  void remove();

  bool exists() const;
  // REQUIRES, for both: exists().
  uint64_t voter() const;
  Json command() const;

 private:
  void set(Json record);

  const std::string path_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  Json record_ GUARDED_BY(mutex_);  // Null if no recovery is in progress.
};

}  // namespace voldfs::mgmt
