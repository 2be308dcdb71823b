#pragma once

#include <exception>

#include "brick/base/status/record.h"
#include "brick/base/text/json_input.h"
#include "mgmt/state/cluster_state.h"

// Reads commands and requests from JSON; status::written() writes them. Unlike a status, a command is refused if a
// field is missing or has another type: these functions throw what cause_of() explains. Unknown fields are ignored.
namespace voldfs::mgmt {

// A field that may be left out. A fault in it is thrown only when it is used, because logs hold accepted commands with
// nonsense in a field that did not matter.
template <class T>
struct Maybe {
  Maybe() = default;
  Maybe(T given) : held(std::move(given)) {}

  bool has_value() const { return held.has_value(); }
  const T& operator*() const {
    if (fault) std::rethrow_exception(fault);
    return held ? *held : throw BadField(std::string("the field \"") + key + "\" is missing");
  }
  const T* operator->() const { return &**this; }
  T value_or(T otherwise) const { return held ? **this : otherwise; }
  T& ensure() { return held ? *held : held.emplace(); }

  std::optional<T> held;
  const char* key = "";
  std::exception_ptr fault;
};

// The text is a whole sentence.
struct Refusal : std::runtime_error {
  using std::runtime_error::runtime_error;
};
template <class T>
T value_or_refusal(Explained<T> result) {
  return result ? std::move(*result) : throw Refusal(result.error());
}

template <class T>
T decode(const Json& json);

template <class T>
void decode_field(const Json& object, const char* key, T& field) {
  field = decode<T>(object.at(key));
}
template <class T>
void decode_field(const Json& object, const char* key, Maybe<T>& field) try {
  field.key = key;
  if (object.contains(key)) decode_field(object, key, field.ensure());
} catch (const std::bad_alloc&) {
  throw;
} catch (const std::exception&) {
  field.fault = std::current_exception();
}

template <class T>
T decode(const Json& json) {
  T value = T();
  if constexpr (status::Record<T>) {
    T::each_field(value, [&](const char* key, auto& field) { decode_field(json, key, field); });
  } else if constexpr (std::is_same_v<T, Id>) {
    value = Id::parse(json.get<std::string>()).value_or(Id{});  // each command refuses "none" in its own words
  } else if constexpr (std::is_same_v<T, Peer>) {
    value = value_or_refusal(peer_from_json(json));
  } else if constexpr (std::is_same_v<T, ClusterState>) {
    value = value_or_refusal(ClusterState::from_json(json));
  } else if constexpr (requires { value.word; }) {
    json.get_to(value.word);
  } else if constexpr (requires { typename T::mapped_type; }) {
    for (const auto& [key, each] : json.get_ref<const Json::object_t&>())
      value[key] = decode<typename T::mapped_type>(each);
  } else if constexpr (std::is_same_v<T, std::vector<std::string>>) {
    for (const Json& each : json) value.push_back(each);  // logs may have null or one string for a list of keys
  } else if constexpr (status::List<T>) {
    for (const Json& each : json.get_ref<const Json::array_t&>()) value.push_back(decode<typename T::value_type>(each));
  } else {
    if (std::is_integral_v<T> && !std::is_same_v<T, bool> && !json.is_number_integer())
      throw BadField("a field is not a whole number");
    value = json.get<T>();
  }
  return value;
}

inline void to_json(Json& json, const Peer& peer) { json = peer_to_json(peer); }
inline void to_json(Json& json, const ClusterState& state) { json = state.to_json(); }

}  // namespace voldfs::mgmt
