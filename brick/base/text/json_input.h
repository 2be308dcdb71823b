#pragma once

#include <exception>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <string>
#include <string_view>

#include "brick/base/result.h"
#include "brick/base/text/json_limits.h"

// Parses JSON that comes from a file, a socket or a person.
namespace voldfs {

// Takes linear time. A text beyond the limits is refused before any memory is allocated for it. The error names the
// cause and the line. `subject` begins the error, as in "The map".
Explained<nlohmann::json> parse_json(std::string_view text, const JsonLimits& limits, const std::string& subject);

// For a caller that has its own message: returns null instead of an error.
nlohmann::json parse_json_or_null(std::string_view text, const JsonLimits& limits);

// Writes compact JSON. Bytes that are not UTF-8 become U+FFFD, where dump() would throw.
std::string dump_json(const nlohmann::json& json);

// Code that takes a parsed document apart throws this for a wrong value. The text is a clause for users.
class BadField : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

// Says in a clause what an exception means, such as `the field "op" is missing`. Users get this instead of what().
std::string cause_of(const std::exception& error);

}  // namespace voldfs
