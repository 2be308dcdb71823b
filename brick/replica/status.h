#pragma once

#include <string>

#include "brick/replica/parts.h"

// What a replica tells people and monitors. A primary's documents include those of its server.
namespace voldfs::replica {

std::string status_document(const ReplicaParts& parts);
std::string prometheus_document(const ReplicaParts& parts);

// The id by which people know a voter. One that the map does not list keeps its own.
Id id_in_map(const SetGoal& goal, const Id& voter);

}  // namespace voldfs::replica
