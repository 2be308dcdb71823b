#pragma once

#include <nlohmann/json.hpp>

#include "brick/base/result.h"

namespace voldfs::mgmt {

// Checks the types of the fields that openapi.json gives to the requests of administrators. A name has the same type
// in all requests. Unknown fields pass. The error names the field. REQUIRES: `body` is an object.
Explained<void> check_request_fields(const nlohmann::json& body);

}  // namespace voldfs::mgmt
