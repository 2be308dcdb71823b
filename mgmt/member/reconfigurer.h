#pragma once

#include "mgmt/member/applier.h"
#include "mgmt/member/local_state.h"
#include "mgmt/member/log_handle.h"
#include "mgmt/member/proposer.h"

namespace voldfs::mgmt {

// The leader's upkeep of the log. It commits the first entry of a new log, and then makes Raft's configuration match
// the peers of the cluster state. The driver's thread only.
class Reconfigurer {
 public:
  Reconfigurer(const LocalState& local, const Applier& applier, const LogHandle& log, const Proposer& proposer)
      : local_(local), applier_(applier), log_(log), proposer_(proposer) {}

  // Makes at most one change, because Raft allows one at a time. REQUIRES: status.leading.
  void step(const ConsensusStatus& status);

 private:
  void commit_first_entry(const ClusterState& known, const Identity& me) const;
  void change_configuration(Consensus& log, const ConsensusStatus& status, const ClusterState& known);

  const LocalState& local_;
  const Applier& applier_;
  const LogHandle& log_;
  const Proposer& proposer_;
  Id last_failed_;  // the peer whose change has failed last
};

}  // namespace voldfs::mgmt
