#pragma once

#include <cstdint>
#include <string>
#include <string_view>

// Releases of voldfs as numbers that can be compared: 0x010203 is 1.2.3. Programs before 0.4.0 do not tell theirs,
// which then counts as 0.
namespace voldfs {

uint32_t own_release();
// "1.2.3", or an empty string for 0.
std::string release_text(uint32_t release);
// 0 for anything that release_text() does not write.
uint32_t parse_release(std::string_view text);

}  // namespace voldfs
