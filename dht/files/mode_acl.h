#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

namespace voldfs::dht {

// Returns the nine permission bits of a value of system.posix_acl_access that has only the entries of the owner, the
// group and the others. A file system stores such an ACL as the mode. Returns nothing for any other value.
std::optional<uint32_t> permissions_of_acl(std::span<const std::byte> value);

}  // namespace voldfs::dht
