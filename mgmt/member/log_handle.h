#pragma once

#include <memory>
#include <string>

#include "brick/base/mutex.h"
#include "mgmt/member/local_state.h"
#include "mgmt/raft/consensus.h"

namespace voldfs::mgmt {

// Gives access to the Raft log that is open now, if there is one. Only LogLifecycle changes it.
//
// Any thread. mutex_ is a leaf lock.
class LogHandle {
 public:
  explicit LogHandle(const LocalState& local) : local_(local) {}

  // Returns null while no log is open. close() waits for every holder of the pointer, so a holder must not take the
  // transition lock (LogLifecycle). Keep a weak pointer for that, and check it with is_still_open().
  std::shared_ptr<Consensus> get() const;
  bool is_open() const { return get() != nullptr; }
  bool is_still_open(const std::weak_ptr<Consensus>& log) const;

  // Call it before a read, so that the read shows a change that another node has just answered.
  void await_applied() const;
  // Returns the default status while no log is open.
  ConsensusStatus status() const;
  // A sentence that says why the log is closed. It is empty if the log is open or is only being replaced.
  std::string trouble() const;
  // Whether a log is open and has no entry: the old one was lost, or the leader has sent nothing yet.
  bool is_empty() const;
  // Whether the log's file system has no room for another segment.
  bool is_disk_full() const;
  // Whether the log's configuration has this node as a voter.
  bool is_voter() const;
  // Whether the configuration consists of two voters: this node and `peer`. Then each of them holds every committed
  // entry. A third member spoils that even if it has no vote. libraft commits its promotion with the new majority, so
  // it and `peer` may have gone on without this node.
  bool is_pair_with(const Peer& peer) const;

  void set(std::unique_ptr<Consensus> log);
  // Returns when the log's thread has ended.
  void close();
  void set_trouble(std::string trouble);

 private:
  const LocalState& local_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::shared_ptr<Consensus> log_ GUARDED_BY(mutex_);
  std::string trouble_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::mgmt
