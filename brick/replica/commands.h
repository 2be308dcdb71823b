#pragma once

#include <string>
#include <string_view>

#include "brick/replica/parts.h"

namespace voldfs::replica {

// Carries out an administrator's kReplicaCommand. Returns an object, or `{"error": SENTENCE}`. It does not wait for the
// effect, which the status shows.
std::string run_command(const ReplicaParts& parts, std::string_view json);

}  // namespace voldfs::replica
