#pragma once

#include <nlohmann/json_fwd.hpp>

#include <string>

#include "brick/base/status/status.h"
#include "brick/replica/parts.h"

// These functions describe a running replica for voldctl, the management service and monitoring systems.
namespace voldfs::replica {

// Returns the replica's status as JSON, which is the reply to a kStatus request. It describes the replica's role, the
// newest view of its set (who is primary and who is in sync), and its quarantine. On the primary it also includes the
// state of each other replica and the status of the brick server. It may be called on any thread.
std::string status_document(const ReplicaParts& parts);

// Returns the replica's metrics in the Prometheus text format. On the primary they include the metrics of the whole set
// and of the brick server. It may be called on any thread.
std::string prometheus_document(const ReplicaParts& parts);

// Converts a quarantine entry to the form in which the status and the commands report it.
status::QuarantineEntry describe_entry(const QuarantineEntry& entry);

// Translates a voter id to the replica's id in the volume map, which is the id that administrators see. The two differ
// because a replica gets a new voter id whenever its directory is initialized. If the map does not list the replica,
// the voter id is returned.
Id id_in_map(const SetGoal& goal, const Id& voter);

}  // namespace voldfs::replica
