#pragma once

#include <optional>
#include <string>

#include "mgmt/net/http.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// A request that has passed the checks of its route.
struct ApiRequest {
  const HttpRequest& http;
  Json body;         // of a POST; an object
  std::string name;  // the part of the path that matches {name}

  std::optional<std::string> query(const std::string& key) const {
    const auto found = http.query.find(key);
    return found == http.query.end() ? std::nullopt : std::optional(found->second);
  }
};

}  // namespace voldfs::mgmt
