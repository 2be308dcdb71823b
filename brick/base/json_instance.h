#pragma once

// This header is part of every precompiled header. Each source that uses JSON would compile the same functions of the
// library again. json_instance.cc compiles them once, and optimized.

#include <nlohmann/json.hpp>

extern template class nlohmann::basic_json<>;

#if NLOHMANN_JSON_VERSION_MAJOR == 3 && NLOHMANN_JSON_VERSION_MINOR == 11
extern template class nlohmann::detail::serializer<nlohmann::json>;
extern template class nlohmann::detail::parser<nlohmann::json, nlohmann::detail::iterator_input_adapter<const char*>>;
extern template class nlohmann::detail::parser<nlohmann::json,
                                               nlohmann::detail::iterator_input_adapter<std::string::const_iterator>>;
#endif
