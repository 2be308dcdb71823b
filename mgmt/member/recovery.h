#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "mgmt/member/log_lifecycle.h"
#include "mgmt/member/proposer.h"
#include "mgmt/member/recovery_intent.h"

namespace voldfs::mgmt {

// Continues the cluster after a majority of its voters, or of their logs, is lost.
//
// No node can then know what was committed last, so a recovery keeps all that any node still knows. The newest log
// continues; if none is left, a new one begins. A newer state from any node's state.json replaces the log's. The result
// may still lack entries, so the maps begin a new incarnation.
//
//   1. begin() writes the intent record, and reopens the log with this node as its only member.
//   2. The node elects itself.
//   3. finish() commits the record's command and removes the record.
//
// A daemon that restarts in between continues from the record, because the log alone does not show that entries may
// be missing. The surviving voters get their votes back from Reconfigurer.
//
// recover() may run on any thread. All other public methods, and the data, belong to the driver's thread.
class Recovery {
 public:
  Recovery(LocalState& local, const Applier& applier, const LogHandle& log, LogLifecycle& lifecycle,
           RecoveryIntent& intent, const PeerClient& peers, const Proposer& proposer)
      : local_(local),
        applier_(applier),
        log_(log),
        lifecycle_(lifecycle),
        intent_(intent),
        peers_(peers),
        proposer_(proposer) {}

  // `voldctl peer recover`: gives up the named peers, and the votes of all peers that have lost their logs. A retry
  // with the same `command_id` returns the first result.
  Explained<Json> recover(const std::vector<std::string>& lost_names, const std::string& command_id);
  // Recovers without an administrator, if every voter answers and this node knows most.
  void try_automatic();

  bool is_in_progress() const { return intent_.exists(); }
  // Tries step 3. REQUIRES: is_in_progress().
  void finish();

 private:
  struct Survey {
    std::shared_ptr<const ClusterState> newest;  // of all that answered; it says who the peers are
    std::map<Id, Explained<Json>> pings;         // of every other peer
  };

  Survey survey_peers() const;
  Explained<void> check_survivors(const Survey& survey, const Id& me, const ConsensusStatus& status,
                                  std::set<Id>& lost) const;
  Explained<void> begin(const std::weak_ptr<Consensus>& examined, const ClusterState& newest, const std::set<Id>& lost,
                        const std::string& command_id);
  std::optional<Json> command_if_ready();
  void end();

  LocalState& local_;
  const Applier& applier_;
  const LogHandle& log_;
  LogLifecycle& lifecycle_;
  RecoveryIntent& intent_;
  const PeerClient& peers_;
  const Proposer& proposer_;
  std::string last_error_;        // of finish(), so that it is logged once
  int64_t waiting_since_ms_ = 0;  // for the replayed state to be published; 0: not waiting
};

}  // namespace voldfs::mgmt
