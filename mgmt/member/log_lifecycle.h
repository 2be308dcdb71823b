#pragma once

#include <sys/types.h>

#include <mutex>
#include <set>
#include <string>

#include "brick/base/mutex.h"
#include "mgmt/member/applier.h"
#include "mgmt/member/listeners.h"
#include "mgmt/member/local_state.h"
#include "mgmt/member/log_handle.h"
#include "mgmt/raft/foreign_hands.h"

namespace voldfs::mgmt {

// Opens, closes and replaces the Raft log, and changes the node's identity with it. These are all transitions:
//
//                     log                             voter number  known state  cause
//   open(), reopen()  kept; new for a new node        kept          kept         start; the log has closed itself
//   open_alone()      kept, with no other member      kept          kept         the other voters are lost
//   replace_lost()    new; the old one in log.lost    new           kept         lost, damaged or tampered with
//   renumber()        new; the old one in log.former  new           kept         the cluster refuses the number
//   seed()            new; the old one in log.former  new           as given     restore; recovery without any log
//   leave()           new; the old one in log.former  new           dropped      the cluster went on without the node
//   join()            new; the old one in log.former  new           dropped      another cluster has probed the node
//
// Any thread. The transition lock serializes the transitions and is the outermost lock of a node. A caller whose
// decision must still hold during the transition takes the lock first and passes it in. The other methods take it.
class LogLifecycle {
 public:
  using Lock = std::unique_lock<NativeMutex<LockLevel::kUnordered>>;

  LogLifecycle(LocalState& local, Listeners& listeners, Applier& applier, LogHandle& log)
      : local_(local), listeners_(listeners), applier_(applier), log_(log) {}
  // Closes the log. REQUIRES: no other thread uses this object.
  ~LogLifecycle() { log_.close(); }
  LogLifecycle(const LogLifecycle&) = delete;
  LogLifecycle& operator=(const LogLifecycle&) = delete;

  [[nodiscard]] Lock lock() { return Lock(transition_mutex_); }
  [[nodiscard]] Lock try_lock() { return Lock(transition_mutex_, std::try_to_lock); }

  Explained<void> open();
  // Opens the log if it is closed: its disk failed or was full, or another program had its port.
  void reopen();
  // Replaces a log that another process has changed, and closes one that has failed. It does nothing during another
  // transition.
  void check();
  // Begins an empty log under a new voter number, unless the node has given up `refused_voter` already.
  void renumber(uint64_t refused_voter);

  Explained<void> open_alone(const Lock& held);
  // Begins a cluster from `state`, with this node as the peer `self` and as the only voter. Reconfigurer commits the
  // first entry, under the id `command_id`, when the node has elected itself.
  Explained<void> seed(const Lock& held, ClusterState state, const Peer& self, const std::string& command_id);
  // Makes the node a cluster of one, without volumes.
  void leave(const Lock& held);
  // Begins an empty log in the cluster of `identity`. REQUIRES: `secret` is on disk already.
  Explained<void> join(const Lock& held, const Identity& identity, const std::string& secret);

 private:
  // REQUIRES, for all of these: the transition lock is held.
  Explained<void> start_log(bool alone = false);
  Explained<void> replace_lost(const std::string& reason);
  Explained<void> move_aside(const char* suffix) const;
  bool was_tampered_with();
  ConsensusOptions consensus_options() const;

  std::string directory() const { return local_.options().state_dir + "/log"; }

  LocalState& local_;
  Listeners& listeners_;
  Applier& applier_;
  LogHandle& log_;

  // Guards the members below. Any other lock of the node may be taken while it is held. The members have no GUARDED_BY,
  // because the thread safety analysis cannot follow a Lock that is returned to the caller.
  Mutex<LockLevel::kUnordered> transition_mutex_;
  ino_t directory_inode_ = 0;
  ForeignHands directory_watch_;
};

// Takes the vote from every peer that is not in `keep`, and retires its voter number.
void retire_peers_except(ClusterState& state, const std::set<Id>& keep);

}  // namespace voldfs::mgmt
