#pragma once

#include <cstdint>
#include <string_view>

#include "brick/base/result.h"

namespace voldfs::ctl {

// Amounts as people type them. Each is above zero. An error is a sentence with the cause.

// "10GB", "10 GiB", "1.5t", "8192". As in GlusterFS, every unit is a power of 1024.
Explained<uint64_t> parse_size(std::string_view text);
Explained<uint64_t> parse_count(std::string_view text);
// "80" or "80%".
Explained<uint64_t> parse_percent(std::string_view text);

}  // namespace voldfs::ctl
