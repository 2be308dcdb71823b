#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

// Reads fields of what another node or a replica has answered. A field of the wrong type counts as absent.
namespace voldfs::mgmt {

inline const nlohmann::json& member_of(const nlohmann::json& object, const char* key) {
  static const nlohmann::json none;
  const auto found = object.find(key);
  return found == object.end() ? none : *found;
}

inline std::optional<uint64_t> count_in(const nlohmann::json& object, const char* key) {
  const nlohmann::json& value = member_of(object, key);
  if (!value.is_number() || value.get<double>() < 0 || value.get<double>() > static_cast<double>(INT64_MAX))
    return std::nullopt;
  return value.get<uint64_t>();
}

inline std::string text_in(const nlohmann::json& object, const char* key) {
  const nlohmann::json& value = member_of(object, key);
  return value.is_string() ? value.get<std::string>() : "";
}

}  // namespace voldfs::mgmt
