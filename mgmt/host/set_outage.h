#pragma once

#include <string>

#include "mgmt/host/set_status.h"

namespace voldfs::mgmt {

// Why a replica set does not serve, by the rules of docs/design/views.md. Pure.
struct SetOutage {
  std::string awaited;  // continues the words "It is waiting for"
  std::string mend;

  static SetOutage of(const std::string& volume, const dht::BrickEntry& brick, const status::Bricks& bricks);
};

}  // namespace voldfs::mgmt
