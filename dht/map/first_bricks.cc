#include "dht/map/first_bricks.h"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace voldfs::dht {

bool has_only_first_bricks(std::string_view map_json) {
  const auto map = nlohmann::json::parse(map_json, nullptr, false);
  if (!map.contains("layouts") || !map.contains("bricks") || map.contains("task")) return false;
  const auto is_stand_in = [](const nlohmann::json& brick) { return brick.contains("generation"); };
  return map["layouts"].size() == 1 && std::none_of(map["bricks"].begin(), map["bricks"].end(), is_stand_in);
}

}  // namespace voldfs::dht
