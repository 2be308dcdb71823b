#pragma once

#include <cstdint>
#include <string>

// Addresses of this host, and whether another one can be reached at its own. All are literals.
namespace voldfs::mgmt {

// This host's address in packets to other hosts; empty: there is no route.
std::string route_address();
// Whether this host has it now.
bool has_address(const std::string& address);
// Whether a connection to that address and port succeeds.
bool can_connect(const std::string& address, uint16_t port, int timeout_ms);

}  // namespace voldfs::mgmt
