#pragma once

#include <string>
#include <vector>

#include "mgmt/member/local_state.h"
#include "mgmt/member/log_handle.h"
#include "mgmt/member/peer_client.h"
#include "mgmt/member/recovery_intent.h"

namespace voldfs::mgmt {

// How fresh the answer to a read is.
struct Knowledge {
  // This node follows a leader that has a majority, and it has replayed its log.
  bool led = false;
  // The time since `led` was last true or, after a start, since the state was written. -1: not known.
  int64_t age_ms = 0;
};

// Reports whether the cluster has a leader with a majority, and explains to the administrator why it has none.
// Any thread; it has no state of its own.
class Quorum {
 public:
  Quorum(const LocalState& local, const LogHandle& log, const RecoveryIntent& intent, const PeerClient& peers)
      : local_(local), log_(log), intent_(intent), peers_(peers) {}

  Knowledge knowledge() const;
  // Waits for an election that can succeed. Call it before a step that has effects ahead of its commit.
  Explained<void> await_leader() const;
  // Until when, by CLOCK_BOOTTIME, a change that begins now waits for an election.
  int64_t election_deadline_ms() const;

  // Returns the end of a sentence, followed by the remedy. `missing` names the peers that are known not to answer.
  std::string why_nobody_leads(const std::vector<std::string>& missing) const;
  // Returns the whole error of a change that was refused for lack of a majority.
  std::string no_majority_error(const std::vector<std::string>& missing) const;

 private:
  const LocalState& local_;
  const LogHandle& log_;
  const RecoveryIntent& intent_;
  const PeerClient& peers_;
};

// Whether the voters of `state` can elect a leader without the peers named in `missing`.
bool is_majority_without(const std::vector<std::string>& missing, const ClusterState& state);

}  // namespace voldfs::mgmt
