#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "mgmt/host/left_files.h"
#include "mgmt/member/admission.h"
#include "mgmt/member/applier.h"
#include "mgmt/member/backup_service.h"
#include "mgmt/member/driver.h"
#include "mgmt/member/joiner.h"
#include "mgmt/member/listeners.h"
#include "mgmt/member/local_state.h"
#include "mgmt/member/log_handle.h"
#include "mgmt/member/log_lifecycle.h"
#include "mgmt/member/node_options.h"
#include "mgmt/member/peer_client.h"
#include "mgmt/member/proposer.h"
#include "mgmt/member/quorum.h"
#include "mgmt/member/reconfigurer.h"
#include "mgmt/member/recovery.h"
#include "mgmt/member/recovery_intent.h"
#include "mgmt/member/relocator.h"

namespace voldfs::mgmt {

// One node of the cluster, as the rooms above see it. This facade owns the classes of this room and forwards to them;
// their headers state the contracts. Any thread.
class Node {
 public:
  // Reads the node's files, opens its log and starts its threads. A cluster of one is ready when this returns.
  static Explained<std::unique_ptr<Node>> start(NodeOptions options);
  ~Node();

  // What the node knows.
  const NodeOptions& options() const { return local_.options(); }
  Identity identity() const { return local_.identity(); }
  std::string secret() const { return local_.secret(); }
  HttpServer::Credentials credentials() const { return local_.credentials(); }
  std::shared_ptr<const ClusterState> state() const { return local_.state(); }
  bool state_is_current() const { return local_.is_current(); }
  std::optional<Json> result_of(const std::string& command_id) const { return local_.result_of(command_id); }
  std::string take_disk(const Id& brick) { return applier_.take_disk(brick); }
  void on_change(Listeners::OnChange callback) { listeners_.set_on_change(std::move(callback)); }
  void on_event(Listeners::OnEvent callback) { listeners_.set_on_event(std::move(callback)); }

  // The log and the majority.
  const LogHandle& log() const { return log_; }
  bool leading() const { return log_.status().leading; }
  Knowledge knowledge() const { return quorum_.knowledge(); }
  std::string why_nobody_leads() const { return quorum_.why_nobody_leads({}); }

  // Requests to other nodes.
  const PeerClient& peers() const { return peers_; }

  // Changes.
  Json commit(const Json& command) { return proposer_.commit(command); }
  Json commit_here(const Json& command) { return proposer_.commit_here(command); }
  LeftFileSearch& left_files() { return left_files_; }

  // Membership.
  Explained<Json> probe(const Probe& probe) { return admission_.probe(probe); }
  Explained<Json> renew_peer(const Json& request) { return admission_.renew(request); }
  Explained<Json> answer_probe(const Json& request) { return joiner_.answer_probe(request); }
  Json set_peer_address(const Json& command) { return relocator_.set_address(command); }
  void learn_addresses(const Json& peers) { relocator_.learn_addresses(peers); }

  // Disaster recovery.
  Explained<Json> recover(const std::vector<std::string>& lost_names, const std::string& command_id) {
    return recovery_.recover(lost_names, command_id);
  }
  Explained<Json> backup() const { return backups_.backup(); }
  Explained<Json> restore_backup(const Json& document, const std::string& as, const std::string& command_id) {
    return backups_.restore(document, as, command_id);
  }

 private:
  explicit Node(NodeOptions options) : local_(std::move(options)) {}

  // Each member uses only those above it. Destruction runs upwards, so the driver stops before the log is closed.
  LocalState local_;
  Listeners listeners_;
  LeftFileSearch left_files_;
  RecoveryIntent intent_{local_.options().conf_dir};
  PeerClient peers_{local_};
  Applier applier_{local_, listeners_};
  LogHandle log_{local_};
  LogLifecycle lifecycle_{local_, listeners_, applier_, log_};
  Quorum quorum_{local_, log_, intent_, peers_};
  Proposer proposer_{local_, applier_, log_, intent_, peers_, quorum_};
  Reconfigurer reconfigurer_{local_, applier_, log_, proposer_};
  Relocator relocator_{local_, peers_, quorum_, proposer_};
  Joiner joiner_{local_, lifecycle_, peers_};
  Admission admission_{local_, log_, lifecycle_, peers_, quorum_, proposer_, joiner_};
  Recovery recovery_{local_, applier_, log_, lifecycle_, intent_, peers_, proposer_};
  BackupService backups_{local_, log_, lifecycle_, peers_, quorum_, proposer_};
  Driver driver_{local_, log_, lifecycle_, peers_, reconfigurer_, joiner_, recovery_, relocator_};
};

}  // namespace voldfs::mgmt
