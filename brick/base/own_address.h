#pragma once

#include <string>

namespace voldfs {

// Whether the address literal is one of this host's, in the calling thread's network namespace. Sends nothing.
bool is_own_address(const std::string& address);

}  // namespace voldfs
