#pragma once

#include "mgmt/state/commands.h"

// Tests spell out a command's JSON, so that they hold the structs to the bytes.
namespace voldfs::mgmt {

inline Json new_command(const std::string& op, Json fields = Json::object()) {
  fields.update({{"id", Id::random().uuid()}, {"op", op}});
  return fields;
}

inline Json event_of(ClusterState before, const Json& command) {
  Effects effects;
  before.apply(command, &effects);
  return effects.event;
}

}  // namespace voldfs::mgmt
