#pragma once

#include <cstdint>
#include <optional>

namespace voldfs {

// How long all CPUs together have been idle since the boot, in steps of 10 ms; waiting for I/O counts. Empty: /proc
// does not tell.
std::optional<int64_t> idle_time_us();

}  // namespace voldfs
