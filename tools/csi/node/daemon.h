#pragma once

#include <string>

#include "tools/csi/call/claim_id.h"
#include "tools/csi/call/deadline.h"
#include "tools/csi/node/claim_folder.h"

// Starts a claim's voldfs outside of the plugin's pod, so that it outlives the plugin.
//
// A start is never cut short, neither by a deadline nor by the plugin's end. Two locks of fcntl(2) on the claim's start
// file tell any plugin what runs. The first is the starting process's, and the daemon that it forks does not inherit
// it. So two starts cannot overlap. The second is of an open file, which the daemon keeps for its life.
namespace voldfs::csi {

struct DaemonOptions {
  std::string program;  // voldfs
  std::string cgroup;   // a directory of cgroup2, made when it is missing; empty: daemons stay in the plugin's
  std::string maps;     // a directory for their copies of maps
};

// Fails if daemons could not be started, or would end with the plugin's pod.
Explained<void> check_daemons_can_run(const DaemonOptions& options);

// Returns when the claim is mounted at the record's staging path. The folder has its secret.
Answer<void> start_daemon(const DaemonOptions& options, const ClaimId& id, const ClaimRecord& record,
                          const ClaimFolder& folder, const Deadline& deadline);

// Whether a daemon of this folder surely runs, or is starting. It costs far less than asking the mount.
bool has_daemon(const ClaimFolder& folder);

// Makes has_daemon() disregard the daemon that runs now, which may go on serving the pods that it has.
Result<void> disown_daemon(const ClaimFolder& folder);

// Waits until an earlier start has ended, or has mounted on `staging`.
Answer<void> await_start(const ClaimFolder& folder, const std::string& staging, const Deadline& deadline);

}  // namespace voldfs::csi
