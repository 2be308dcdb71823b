#pragma once

#include <string>

#include "mgmt/member/applier.h"
#include "mgmt/member/quorum.h"

namespace voldfs::mgmt {

// Returns the result of a command that was refused.
Json refused_command(std::string sentence);

// Commits commands of the state machine (commands.h) and returns their results.
// Any thread but the log's; it has no state of its own. The caller must not hold the transition lock (LogLifecycle).
class Proposer {
 public:
  Proposer(const LocalState& local, const Applier& applier, const LogHandle& log, const RecoveryIntent& intent,
           const PeerClient& peers, const Quorum& quorum)
      : local_(local), applier_(applier), log_(log), intent_(intent), peers_(peers), quorum_(quorum) {}

  // Commits the command here, or forwards it to the leader. Without a majority it is refused at once, and the result
  // lists the "missing" peers. The outcome is uncertain only if the result has "in_doubt".
  Json commit(const Json& command) const;
  // Commits the command only if this node leads. Otherwise the result has "not_leading", unless no log is open.
  Json commit_here(const Json& command) const;

 private:
  std::string voters_without_space() const;

  const LocalState& local_;
  const Applier& applier_;
  const LogHandle& log_;
  const RecoveryIntent& intent_;
  const PeerClient& peers_;
  const Quorum& quorum_;
};

}  // namespace voldfs::mgmt
