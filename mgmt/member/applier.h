#pragma once

#include <atomic>
#include <map>
#include <string>

#include "brick/base/mutex.h"
#include "mgmt/member/listeners.h"
#include "mgmt/member/local_state.h"
#include "mgmt/raft/consensus.h"
#include "mgmt/state/commands.h"

namespace voldfs::mgmt {

// The Raft state machine. It applies committed commands to a private ClusterState and publishes copies of it to
// LocalState. It publishes nothing during a replay, because the private state is then older than what the node knows.
//
// The StateMachine methods run on the log's thread. The others may run on any thread. disks_mutex_ is a leaf lock.
class Applier : public StateMachine {
 public:
  Applier(LocalState& local, Listeners& listeners) : local_(local), listeners_(listeners) {}

  // Prepares for a replay. REQUIRES: the transition lock (LogLifecycle) is held, and no log is open.
  void reset();

  // Whether the whole log has been applied at least once since reset().
  bool has_replayed() const { return has_replayed_; }
  // Whether the commands applied so far have created a cluster.
  bool has_cluster() const { return has_cluster_; }
  // Returns, once, the validated mount point under which a new brick of this node is to be made. Returns an empty
  // string if it is not known.
  std::string take_disk(const Id& brick);

  void apply(uint64_t index, std::string_view text) override;
  void caught_up() override;
  std::string snapshot() override;
  Explained<void> restore(std::string_view snapshot) override;

 private:
  void publish(bool has_changed);
  void record_disks(const std::vector<NewBrick>& bricks);

  LocalState& local_;
  Listeners& listeners_;

  // The log's thread only, and reset().
  ClusterState machine_;
  int64_t first_caught_up_ms_ = 0;  // when caught_up() first found this node in machine_; 0: not yet

  std::atomic<bool> has_replayed_ = false;
  std::atomic<bool> has_cluster_ = false;

  Mutex<LockLevel::kLeaf> disks_mutex_;
  std::map<Id, std::string> disks_ GUARDED_BY(disks_mutex_);  // by brick
};

}  // namespace voldfs::mgmt
