#include "mgmt/state/interim_replica.h"

#include <algorithm>
#include <array>

namespace voldfs::mgmt {

namespace {

constexpr std::array<uint8_t, 6> kInterimMark = {0x80, 'r', 'e', 's', 'e', 't'};
constexpr size_t kKeptPortAt = kReplicaPrefixBytes + kInterimMark.size();

}  // namespace

Id interim_id(Id random, uint16_t kept_port) {
  std::ranges::copy(kInterimMark, random.bytes.begin() + kReplicaPrefixBytes);
  random.bytes[kKeptPortAt] = static_cast<uint8_t>(kept_port);
  random.bytes[kKeptPortAt + 1] = static_cast<uint8_t>(kept_port >> 8U);
  return random;
}

std::optional<uint16_t> port_kept_by(const Id& replica) {
  const auto port = static_cast<uint16_t>(replica.bytes[kKeptPortAt] | replica.bytes[kKeptPortAt + 1] << 8U);
  return replica == interim_id(replica, port) ? std::optional(port) : std::nullopt;
}

bool is_interim(const Volume& volume, const Id& replica) {
  return port_kept_by(replica).has_value() && !volume.ready.contains(replica);
}

}  // namespace voldfs::mgmt
