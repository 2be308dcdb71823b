#pragma once

#include <string>

#include "brick/base/id.h"
#include "dht/node/location.h"

namespace voldfs::dht {

// What it takes to find an object again when its node has ended. All but the id and the type may be out of date.
struct Trace {
  Id id;
  wire::ObjectType type{};
  Location location;
  Id parent;  // none: it has no name
  std::string name;
};

}  // namespace voldfs::dht
