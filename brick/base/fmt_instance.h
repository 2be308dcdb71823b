#pragma once

// This header is part of every precompiled header. With fmt 9, each source that logs would compile fmt's whole
// formatter again, which takes about four seconds. fmt_instance.cc compiles it once.

#include <fmt/core.h>

#if FMT_VERSION / 10000 == 9
extern template void fmt::detail::vformat_to<char>(fmt::detail::buffer<char>&, fmt::string_view, fmt::format_args,
                                                   fmt::detail::locale_ref);
#endif
