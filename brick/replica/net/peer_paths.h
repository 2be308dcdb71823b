#pragma once

#include <functional>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/server/state/access_control.h"
#include "brick/store/disk/state/brick_directory.h"

namespace voldfs::replica {

// Tests whether large network frames pass between this replica and the others of its set. A port with too small an MTU
// passes heartbeats but drops transfers, so the heartbeats alone do not reveal it. A test has 9 KiB echoed on a new
// connection (brick/client/path_probe.h). What is tested depends on the replica's role:
//
//   - A secondary tests its paths to the other secondaries every few seconds, because these paths may carry only
//     heartbeats until the primary fails. The result is only shown in the status.
//   - A primary with one secondary and an arbiter (a replica that only votes) tests its paths to both when its stream
//     stalls, to find out whose port is broken. A primary with two secondaries uses LinkProbe instead.
//
// Each replica with data creates one PeerPaths at startup. The tests run on a background thread, and the accessors
// return the latest results without waiting. Any thread may call any method.
class PeerPaths {
 public:
  // `primary` returns the voter id (the id in elections) of the current primary, or the null id if no primary is known.
  // That function, `directory` and `access` must remain usable until stop() has returned. `source_address` is the local
  // address to connect from, and may be empty.
  PeerPaths(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address,
            std::function<Id()> primary);

  void stop() { thread_.join(); }

  // Returns the secondaries whose paths dropped large frames in the last test, by their ids in the volume map. The list
  // is empty on a primary.
  std::vector<Id> losing_frames() const;

  // Requests a test because the primary's stream has stalled. The call does not wait, and at most one request per
  // second takes effect.
  void note_stall();

  // Returns the replica whose network port the primary's test has found to be broken. That is this replica if both
  // paths drop large frames, and the secondary if only its path does. Otherwise the result is the null id.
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
  int64_t stalled_ms_ GUARDED_BY(mutex_) = 0;  // The boottime_ms() at which note_stall() last requested a test.
  BackgroundThread thread_;
};

}  // namespace voldfs::replica
