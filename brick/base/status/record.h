#pragma once

#include <nlohmann/json.hpp>

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/enum_words.h"
#include "brick/base/id.h"

// Ends a struct and makes it a record: a JSON object whose keys are the names of these members. The second form is for
// a struct that is derived from a record. It does not compile unless each member is listed once: an aggregate takes
// as many initializers as it has members, and no more.
#define VOLDFS_FIELDS(...) VOLDFS_RECORD(VOLDFS_EACH(VOLDFS_VISIT, __VA_ARGS__), VOLDFS_EACH(VOLDFS_BLANK, __VA_ARGS__))
#define VOLDFS_FIELDS_AFTER(Base, ...)           \
  VOLDFS_RECORD(Base::each_field(record, visit); \
                VOLDFS_EACH(VOLDFS_VISIT, __VA_ARGS__), {}, VOLDFS_EACH(VOLDFS_BLANK, __VA_ARGS__))
#define VOLDFS_EACH(macro, ...) __VA_OPT__(NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(macro, __VA_ARGS__)))
#define VOLDFS_VISIT(name)              \
  const char* const key_##name = #name; \
  visit(key_##name, record.name);
#define VOLDFS_BLANK(name) {},
// clang-format off
#define VOLDFS_RECORD(visits, ...)                                                                          \
  static void each_field(auto& record, const auto& visit) { visits }                                        \
  template <class T>                                                                                        \
  static constexpr bool kListsAll = requires { T{__VA_ARGS__ {}}; } && !requires { T{__VA_ARGS__ {}, {}}; }; \
  void check_fields() { static_assert(kListsAll<std::decay_t<decltype(*this)>>, "a member is not listed"); } \
  ::voldfs::status::Origin origin {}
// clang-format on

// The one mapping between the status and JSON. Releases differ, so it refuses nothing: a field that is missing or has
// another type keeps its default, and is not written again until it has another value. Unknown fields are passed on.
namespace voldfs::status {

using Json = nlohmann::json;

// A field that may have no value, and then reads as T{}. In JSON it is then left out, or with kIsNullable null.
template <class T, bool kIsNullable = false>
struct Optional {
  Optional() = default;
  Optional(T given) : held(std::move(given)) {}
  bool has_value() const { return held.has_value(); }
  const T& operator*() const {
    static const T none{};
    return held ? *held : none;
  }
  const T* operator->() const { return &**this; }

  std::optional<T> held;
};
template <class T>
using Nullable = Optional<T, true>;

// How the JSON that a record was read from differs from this release's.
struct Origin {
  uint64_t absent = 0;  // a bit for each field
  Json::object_t unknown{};
};
template <class T>
concept Record = requires(T record) {
  record.origin;
};
template <class T>
concept List = std::derived_from<T, std::vector<typename T::value_type>>;

// False: `json` has another type. `value` then stays as it is.
template <class T>
bool read_value(const Json& json, T& value) {
  if constexpr (Record<T>) {
    if (!json.is_object()) return false;
    uint64_t bit = 1;
    std::vector<std::string_view> known;
    T::each_field(value, [&](const char* key, auto& field) {
      const auto found = json.find(key);
      if (found != json.end()) known.emplace_back(key);
      if (found == json.end() || !read_value(*found, field)) value.origin.absent |= bit;
      bit <<= 1U;
    });
    for (auto at = json.begin(); known.size() < json.size() && at != json.end(); ++at)
      if (std::ranges::count(known, at.key()) == 0) value.origin.unknown[at.key()] = *at;
  } else if constexpr (requires { value.held; }) {
    if (!read_value(json, value.held.emplace())) value.held.reset();
    return value.has_value() || json.is_null();
  } else if constexpr (requires { value.word; }) {
    return read_value(json, value.word);
  } else if constexpr (std::is_same_v<T, Id>) {
    if (!json.is_string()) return false;
    value = Id::parse(json.get<std::string>()).value_or(Id{});
  } else if constexpr (std::is_same_v<T, std::string> || std::is_enum_v<T> || std::is_same_v<T, bool>) {
    if (std::is_same_v<T, bool> ? !json.is_boolean() : !json.is_string()) return false;
    json.get_to(value);
  } else if constexpr (std::is_arithmetic_v<T>) {
    if (std::is_integral_v<T> ? !json.is_number_integer() : !json.is_number()) return false;
    if (std::is_unsigned_v<T> && json.get<double>() < 0) return false;
    json.get_to(value);
  } else if constexpr (requires { typename T::mapped_type; }) {
    if (!json.is_object()) return false;
    for (auto at = json.begin(); at != json.end(); ++at)
      if (!read_value(*at, value[at.key()])) value.erase(at.key());
  } else {
    if (!json.is_array()) return false;
    for (const Json& each : json)
      if (!read_value(each, value.emplace_back())) value.pop_back();
  }
  return true;
}

template <class T>
Json written(const T& value) {
  if constexpr (Record<T>) {
    Json json = value.origin.unknown;
    uint64_t absent = value.origin.absent;
    const Json defaults = absent != 0 ? written(T{}) : Json();
    T::each_field(value, [&]<class Field>(const char* key, const Field& field) {
      bool is_there = (std::exchange(absent, absent >> 1U) & 1U) == 0;
      if constexpr (requires { field.held; })
        is_there = field.has_value() || (is_there && std::is_same_v<Field, Nullable<std::decay_t<decltype(*field)>>>);
      else is_there = is_there || written(field) != defaults.at(key);
      if (is_there) json[key] = written(field);
    });
    return json;
  } else if constexpr (requires { value.held; }) {
    return value.has_value() ? written(*value) : Json();
  } else if constexpr (requires { value.word; }) {
    return value.word;
  } else if constexpr (std::is_enum_v<T>) {
    return to_string(value);
  } else if constexpr (std::is_same_v<T, Id>) {
    return value.uuid();
  } else if constexpr (requires { typename T::mapped_type; }) {
    Json json = Json::object();
    for (const auto& [key, each] : value) json[key] = written(each);
    return json;
  } else if constexpr (List<T>) {
    Json json = Json::array();
    for (const auto& each : value) json.push_back(written(each));
    return json;
  } else {
    return value;
  }
}

// nlohmann::json converts by these.
void to_json(Json& json, const Record auto& record) { json = written(record); }
void from_json(const Json& json, Record auto& record) { read_value(json, record = {}); }

}  // namespace voldfs::status
