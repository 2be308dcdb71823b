#pragma once

#include "brick/replica/net/peer_paths.h"
#include "brick/replica/net/primary_searches.h"
#include "brick/replica/role/role_switch.h"
#include "brick/server/state/mount_reports.h"

namespace voldfs::replica {

// References to the components of a running Replica. The functions in status.h and commands.h take this struct, so that
// they do not depend on the Replica's private implementation. The Replica builds one for each call, on any thread. It
// owns nothing, and must not outlive the Replica.
//
// A witness (an arbiter) only votes and stores no files, so `copy`, `roles` and `paths` are null there.
struct ReplicaParts {
  store::BrickDirectory& directory;
  server::AccessControl& access;
  Voter& voter;
  LocalCopy* copy;    // This replica's files, journal and quarantine.
  RoleSwitch* roles;  // Owns the Primary and the Secondary.
  // The mounts that are asking this replica where the primary is.
  const PrimarySearches& searches;
  const server::MountReports& mount_reports;
  // Tests whether the network paths to the other replicas drop large frames.
  const PeerPaths* paths;
  DiskMeter& disk_meter;

  // Returns null unless this replica is the primary.
  std::shared_ptr<Primary> primary() const { return roles == nullptr ? nullptr : roles->primary(); }
  // Returns whether this replica is the primary and currently accepts clients.
  bool serves() const { return roles != nullptr && roles->serves(); }
};

}  // namespace voldfs::replica
