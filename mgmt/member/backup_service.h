#pragma once

#include <string>

#include "mgmt/member/log_lifecycle.h"
#include "mgmt/member/proposer.h"

namespace voldfs::mgmt {

// Makes backups of the cluster state (backup.h) and restores them. Any thread; it has no state of its own.
class BackupService {
 public:
  BackupService(LocalState& local, const LogHandle& log, LogLifecycle& lifecycle, const PeerClient& peers,
                const Quorum& quorum, const Proposer& proposer)
      : local_(local), log_(log), lifecycle_(lifecycle), peers_(peers), quorum_(quorum), proposer_(proposer) {}

  // Returns the whole state, with the secrets of the volumes. If a leader answers, the backup holds all that it had
  // committed. Fails if this node knows no state.
  Explained<Json> backup() const;

  // Restores a backup in one of three ways, each of which begins a new incarnation of its maps:
  //  - In the cluster that it was made of, it replaces the state of all nodes. The peers stay as they are.
  //  - In a cluster that is in use, a backup made from bricks adds its volumes.
  //  - On a single node without volumes, the cluster begins anew. The node becomes the peer named `as` or, if that is
  //    empty, the peer with its id or name. The other nodes return by themselves, or are replaced by a probe.
  // A volume keeps the bricks and layouts that it has gained since the backup, as far as this node or the bricks that
  // it reaches know them. A retry with the same `command_id` returns the first result.
  Explained<Json> restore(const Json& document, const std::string& as, const std::string& command_id);

 private:
  Explained<Json> compare_with_bricks(ClusterState& backup, int64_t made) const;
  Explained<Json> replace_state(const ClusterState& backup, const std::string& command_id) const;
  Explained<Json> add_volumes(const ClusterState& backup, const std::string& command_id) const;
  Explained<Json> begin_anew(ClusterState& backup, int64_t made, const std::string& as, const std::string& command_id);

  LocalState& local_;
  const LogHandle& log_;
  LogLifecycle& lifecycle_;
  const PeerClient& peers_;
  const Quorum& quorum_;
  const Proposer& proposer_;
};

}  // namespace voldfs::mgmt
