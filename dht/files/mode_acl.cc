#include "dht/files/mode_acl.h"

#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/stat.h>

#include <array>
#include <cstring>

namespace voldfs::dht {

std::optional<uint32_t> permissions_of_acl(std::span<const std::byte> value) {
  constexpr std::array<uint16_t, 3> kTags{ACL_USER_OBJ, ACL_GROUP_OBJ, ACL_OTHER};
  posix_acl_xattr_header header{};
  posix_acl_xattr_entry entry{};
  if (value.size() != sizeof header + kTags.size() * sizeof entry) return std::nullopt;
  std::memcpy(&header, value.data(), sizeof header);
  if (le32toh(header.a_version) != POSIX_ACL_XATTR_VERSION) return std::nullopt;
  value = value.subspan(sizeof header);
  uint32_t permissions = 0;
  for (const uint16_t tag : kTags) {
    std::memcpy(&entry, value.data(), sizeof entry);
    value = value.subspan(sizeof entry);
    if (le16toh(entry.e_tag) != tag || le16toh(entry.e_perm) > S_IRWXO) return std::nullopt;
    permissions = permissions << 3 | le16toh(entry.e_perm);
  }
  return permissions;
}

}  // namespace voldfs::dht
