#pragma once

#include <string>
#include <string_view>

#include "brick/replica/parts.h"

namespace voldfs::replica {

// Runs an administrator's command on this replica. The Gateway calls it, on any of its threads, for a kReplicaCommand
// request. `json` is an object whose field "command" is one of these:
//
//   promote            Forces this replica to become the primary, after its set has permanently lost its quorum.
//   hand-over          Hands the primary role to the replica in "to", or to the best successor.
//   verify             Starts a comparison of all data. The copy of the replica in "source" wins a tie.
//   heal               Retries the heals of the secondaries at once.
//   min-in-sync        Lowers the number of replicas that must be in sync to "value".
//   list-quarantine    Lists this replica's quarantine, which records damaged files and contains saved copies.
//   discard            Removes the entry "id" from the quarantine. "force" overrides the safety checks.
//
// Only the primary accepts hand-over, verify, heal and min-in-sync. The function returns a JSON object, which is
// `{"error": MESSAGE}` after a failure. It does not wait for a hand-over, verification or heal to finish, so the
// caller has to watch the status.
std::string run_command(const ReplicaParts& parts, std::string_view json);

}  // namespace voldfs::replica
