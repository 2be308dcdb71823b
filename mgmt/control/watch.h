#pragma once

#include <map>

#include "brick/base/background_thread.h"
#include "brick/base/disk/disk_health.h"
#include "mgmt/control/events.h"
#include "mgmt/control/quota_watch.h"
#include "mgmt/control/reconciler.h"
#include "mgmt/control/replica_watch.h"
#include "mgmt/control/task_watch.h"

namespace voldfs::mgmt {

// Looks once a second at what no command tells of, and makes events of it: bricks of this node that came or went,
// their disks' health, the majority lost or back, peers that fell silent (the leader's word). The leader gives the
// place of a voter that stays silent to a stand-by, and runs the TaskWatch. Every node runs the ReplicaWatch.
class Watch {
 public:
  Watch(Node& node, Reconciler& reconciler, Events& events);

 private:
  struct Silence {
    int64_t since_ms = 0;
    std::string name;
  };
  void run();
  void look_at_bricks(const ClusterState& state);
  void look_at_majority();
  void look_at_place(const ClusterState& state);
  void look_at_peers(const ClusterState& state);
  void replace_lost_voter(const ClusterState& state);

  Node& node_;
  Reconciler& reconciler_;
  Events& events_;
  // The thread's.
  struct Brick {
    int64_t first_look_ms = 0;
    bool served = false, told = false;  // told: that it is down
    DiskHealth disk = DiskHealth::kOk;
  };
  std::map<Id, Brick> bricks_;
  int majority_ = -1;             // -1: not looked yet
  bool elsewhere_ = false;        // the cluster looks for this node where it does not listen
  std::map<Id, Silence> silent_;  // as the leader sees it
  int64_t peers_next_ms_ = 0;
  TaskWatch tasks_{node_, events_};
  ReplicaWatch replicas_{node_, events_};
  QuotaWatch quotas_{node_, events_};

  BackgroundThread thread_;
};

}  // namespace voldfs::mgmt
