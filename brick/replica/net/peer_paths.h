#pragma once

#include <functional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::replica {

// Tests whether large frames pass between this replica and the others. Any thread.
//
// A secondary tests its paths to the other secondaries every few seconds, because these carry only heartbeats until the
// primary fails. That result serves the status alone.
//
// A primary with two secondaries compares its links to them (LinkProbe). One with a single secondary and a witness
// cannot, so it tests the paths to those two when its stream stalls.
class PeerPaths {
 public:
  // `primary` returns the primary's voter id, or none. It and the references must work until stop() has returned.
  PeerPaths(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address,
            std::function<Id()> primary);

  void stop() { thread_.join(); }
  // The replicas, by their ids in the map, whose paths have failed the last test.
  std::vector<Id> losing_frames() const;

  // Has a primary test its paths, at most once a second. Does not wait.
  void note_stall();
  // The replica whose network port has lost large frames in that test, or none. It may be this one.
  Id broken_port() const;

 private:
  bool loses_frames_to(const ReplicaEntry& peer) const;
  std::vector<Id> test_secondaries(const Id& primary) const;
  Id find_broken_port() const;

  store::BrickDirectory& directory_;
  server::AccessControl& access_;
  const std::string source_address_;
  const std::function<Id()> primary_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::vector<Id> losing_frames_ GUARDED_BY(mutex_);
  Id broken_port_ GUARDED_BY(mutex_);
  int64_t stalled_ms_ GUARDED_BY(mutex_) = 0;  // when note_stall() last asked for a test
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
