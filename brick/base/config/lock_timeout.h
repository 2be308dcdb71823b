#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "brick/base/config/volume_options.h"

// How long a silent mount keeps its locks (docs/options.md). In GlusterFS that follows from the timeouts of its
// connections, so their options count here too.
namespace voldfs {

inline constexpr const char* kTcpUserTimeoutKey = "server.tcp-user-timeout";
inline constexpr const char* kPingTimeoutKey = "network.ping-timeout";

struct KeepaliveOption {
  const char* key;
  const char* default_value;  // GlusterFS's
};
inline constexpr KeepaliveOption kKeepaliveTime{"server.keepalive-time", "20"};
inline constexpr KeepaliveOption kKeepaliveInterval{"server.keepalive-interval", "2"};
inline constexpr KeepaliveOption kKeepaliveCount{"server.keepalive-count", "9"};

// A time as GlusterFS takes it, such as "90", "5min" or "1w".
std::optional<uint32_t> parse_seconds(std::string_view text);

// Within the range of kLockTimeoutOption. Nothing: no option sets it, and the brick's session timeout applies.
std::optional<uint32_t> lock_timeout_s(const OptionValues& options);

}  // namespace voldfs
