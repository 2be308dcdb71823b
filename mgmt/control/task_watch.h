#pragma once

#include <map>
#include <set>

#include "mgmt/control/events.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Asks the bricks about the running tasks. It reports a task that is complete as an event, and commits a removal that
// is to finish by itself. Only the leader calls it, so a new leader may repeat an event. One thread.
class TaskWatch {
 public:
  TaskWatch(Node& node, Events& events) : node_(node), events_(events) {}

  void look(const ClusterState& state);

 private:
  void commit_removal(const ClusterState& state, const Volume& volume);

  Node& node_;
  Events& events_;
  std::set<Id> reported_;                // running tasks that are known to be complete
  std::map<Id, int64_t> held_until_ms_;  // by task: removals that snapshots or files keep from being committed
};

}  // namespace voldfs::mgmt
