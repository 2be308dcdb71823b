#pragma once

#include <optional>
#include <string>

#include "tools/csi/call/access.h"
#include "tools/csi/call/volume_session.h"
#include "tools/csi/node/claim_folder.h"
#include "tools/csi/node/daemon.h"
#include "tools/csi/node/failed_lookups.h"
#include "tools/csi/node/log_relay.h"
#include "tools/csi/node/mounts.h"

namespace voldfs::csi {

// What all claims of a node share.
struct NodeContext {
  DaemonOptions daemon;
  // kubelet repeats Stage and Publish with whatever the PersistentVolume and the Secret hold by then. If such a call
  // fails, the claim's containers do not start again. So for kubelet, a mount in use stays as it is, and the call
  // succeeds with a warning. Other callers get the specification's errors.
  bool is_for_kubelet = false;
  LogRelay logs{};
  FailedLookups failed_lookups{};
};

// Of a call to stage or to publish. The parts that may be wrong are judged late, so that a dead mount is renewed
// anyway.
struct MountRequest {
  std::string staging;
  Answer<Access> access;
  std::optional<Answer<Credentials>> credentials;  // nothing: the call has no secrets
  std::string target{};
  bool is_read_only = false;
};

// One claim on this node, during one call: a daemon's mount on the staging path, and a bind of it on each target.
// Each method looks at what is there and makes what is missing, so it also finishes what a killed plugin has begun.
// The caller holds the claim's lock.
class StagedClaim {
 public:
  StagedClaim(NodeContext& node, ClaimId id, ClaimFolder folder, std::optional<ClaimRecord> record,
              const Deadline& deadline)
      : node_(node), id_(std::move(id)), folder_(std::move(folder)), record_(std::move(record)), deadline_(deadline) {}

  Answer<void> stage(const MountRequest& request);  // REQUIRES: it has credentials
  Answer<void> unstage(const std::string& staging);
  Answer<void> publish(const MountRequest& request);
  Answer<void> unpublish(const std::string& target);
  // Returns the daemon's mount, if there is one that works. One that is dead or stale is unmounted.
  Answer<std::optional<Staging>> clear_dead_staging();

 private:
  Answer<void> stage_first(const MountRequest& request);
  Answer<void> stage_again(const MountRequest& request);
  Answer<void> publish_first(const MountRequest& request);
  Answer<void> publish_again(const MountRequest& request, const MountEntry& target);
  Answer<void> renew_target(const MountRequest& request, const MountEntry& target);
  void renew_root_group(const Staging& staging, const MountEntry& target, const Publication& publication);
  Answer<Staging> staging_for_new_target();
  Answer<Staging> staging_for_old_target();
  Answer<Staging> make_writable_for(const Publication& publication, const Answer<Access>& access,
                                    const Staging& staging);
  Answer<FoundDirectory> look_up(const Staging& staging, int64_t timeout_ms);
  Answer<Staging> follow_directory(const Staging& staging, const FoundDirectory& named);
  Answer<Staging> ensure_daemon();
  Answer<void> retire_daemon(const char* reason);

  Answer<std::optional<MountEntry>> own_mount_on(const std::string& directory, const std::string& source) const;
  Answer<void> begin_record(const std::string& staging, const Access& access, const Credentials& credentials);
  Answer<void> recall_staging(const MountRequest& request);
  Answer<void> renew_credentials(const MountRequest& request);
  Answer<void> store(const Credentials& credentials);
  Answer<void> object_to_change(Answer<void> objection) const;
  void forget_unmounted_targets();

  NodeContext& node_;
  const ClaimId id_;
  const ClaimFolder folder_;
  std::optional<ClaimRecord> record_;
  const Deadline deadline_;
};

}  // namespace voldfs::csi
