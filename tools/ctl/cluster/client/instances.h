#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "brick/base/status/status.h"
#include "dht/map/replica_shape.h"
#include "mgmt/host/set_status.h"

// The instances (mgmt/state/brick_instance.h) of a map in its JSON form. Each has id, node, host, port, unix and
// path. The results point into the arguments.
namespace voldfs::ctl {

using Json = nlohmann::json;

// The brick's replicas, or else the brick itself. A gone brick has none.
std::span<const Json> instances_of(const Json& brick);
std::vector<std::reference_wrapper<const Json>> instances_in(const Json& map);
Id instance_id(const Json& instance);
std::vector<Id> instance_ids(const Json& brick);
// The status of an instance, or that of a replicated brick's primary.
const status::Brick& live_in(const status::Bricks& bricks, const Json& brick);
// The instance that has given `live`, which is the brick's from Reading::live(); otherwise the brick.
const Json& serving_instance(const Json& brick, const status::Brick& live);
// Whether HOST:/PATH names the instance.
bool is_named(const Json& instance, const std::string& text);

dht::ReplicaShape shape_in(const Json& map);
std::string type_text(const Json& map);         // "Distributed-Replicate"
std::string brick_count_text(const Json& map);  // "2 x 3 = 6"
// "primary", "in sync", "healing, 12 items left", "arbiter" and so on.
std::string role_text(const Json& brick, const Json& replica, const status::Bricks& bricks);

}  // namespace voldfs::ctl
