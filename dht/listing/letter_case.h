#pragma once

#include <string>
#include <string_view>

namespace voldfs::dht {

// The same for two names exactly if Samba takes them for one. It compares character by character, and knows only the
// pairs of letters of the first versions of Unicode: "ß" is not "SS", and "ș" is not "Ș". Bytes that are no UTF-8 match
// only themselves.
std::u32string fold_case(std::string_view name);

}  // namespace voldfs::dht
