#pragma once

#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "brick/base/config/replica_entry.h"
#include "brick/base/result.h"

// The `replicas` of a brick in the volume map (docs/design/placement.md). Bricks and clients read them alike.
namespace voldfs {

// Stands in the map's `requires` if a brick has replicas.
inline constexpr const char* kRequiresReplicas = "replicas";

// Validates the list as one set. The error is a clause, such as `replica 2: "port" is missing`.
Explained<std::vector<ReplicaEntry>> parse_replicas(const nlohmann::json& list);
nlohmann::json replicas_to_json(const std::vector<ReplicaEntry>& replicas);

}  // namespace voldfs
