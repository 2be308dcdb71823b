#pragma once

#include <nlohmann/json_fwd.hpp>

#include <string>

#include "brick/base/status/status.h"
#include "brick/replica/parts.h"

// What a replica tells people and monitors. A primary's documents include those of its server.
namespace voldfs::replica {

std::string status_document(const ReplicaParts& parts);
std::string prometheus_document(const ReplicaParts& parts);

status::QuarantineEntry describe_entry(const QuarantineEntry& entry);

// The id by which people know a voter. One that the map does not list keeps its own.
Id id_in_map(const SetGoal& goal, const Id& voter);

}  // namespace voldfs::replica
