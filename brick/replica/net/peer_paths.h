#pragma once

#include <functional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/brick_directory.h"

namespace voldfs::replica {

// Tests every few seconds whether large frames pass between this secondary and the others. The primary probes its own
// links, but these carry only heartbeats until it fails. The result serves the status alone. Any thread.
class PeerPaths {
 public:
  // `primary` returns the primary's voter id, or none. It and the references must work until stop() has returned.
  PeerPaths(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address,
            std::function<Id()> primary);

  void stop() { thread_.join(); }
  // The replicas, by their ids in the map, whose paths have failed the last test.
  std::vector<Id> losing_frames() const;

 private:
  std::vector<Id> test_all() const;

  store::BrickDirectory& directory_;
  server::AccessControl& access_;
  const std::string source_address_;
  const std::function<Id()> primary_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::vector<Id> losing_frames_ GUARDED_BY(mutex_);
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
