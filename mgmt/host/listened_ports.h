#pragma once

#include <cstdint>
#include <set>
#include <string>

namespace voldfs::mgmt {

// The TCP ports of this host on which somebody listens at this address, a literal, or at all addresses.
std::set<uint16_t> listened_ports(const std::string& address);

// Whether a brick could listen there now. For one port this takes microseconds, where the above has the kernel go
// through its whole table of connections. It is in the way of no brick that is starting.
bool is_free_port(const std::string& address, uint16_t port);

}  // namespace voldfs::mgmt
