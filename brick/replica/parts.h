#pragma once

#include "brick/replica/net/peer_paths.h"
#include "brick/replica/net/primary_searches.h"
#include "brick/replica/role/role_switch.h"
#include "brick/server/state/mount_reports.h"

namespace voldfs::replica {

// The parts of a running replica that its status and its commands reach.
struct ReplicaParts {
  store::BrickDirectory& directory;
  server::AccessControl& access;
  Voter& voter;
  LocalCopy* copy;    // null at a witness
  RoleSwitch* roles;  // likewise
  const PrimarySearches& searches;
  const server::MountReports& mount_reports;
  const PeerPaths* paths;  // null at a witness
  DiskMeter& disk_meter;

  std::shared_ptr<Primary> primary() const { return roles == nullptr ? nullptr : roles->primary(); }
  bool serves() const { return roles != nullptr && roles->serves(); }
};

}  // namespace voldfs::replica
