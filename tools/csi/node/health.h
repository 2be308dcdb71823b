#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "tools/csi/call/deadline.h"

// What a claim's mount says of itself.
namespace voldfs::csi {

struct DaemonStatus {
  std::vector<int> bricks_down;  // ordinals
  bool has_object_limit = false;
};

// The daemon answers this by itself, also while all bricks are down. It has kProbeMs.
Result<DaemonStatus> ask_daemon(const std::string& directory, const Deadline& deadline);

// Whether an error of a mount says that its daemon has gone. One that is silent may be only slow.
inline bool is_dead(Error error) { return error.code == ENOTCONN || error.code == ECONNABORTED; }

// Whether the root of the mount on `path` has been removed, or its snapshot deleted. Such a mount never works again.
// False also if the mount does not tell within kStaleProbeMs.
bool is_stale(const std::string& path, const Deadline& deadline);

struct Usage {
  int64_t total = 0, used = 0, available = 0;
};

struct Health {
  std::optional<Usage> bytes, inodes;  // inodes only under a limit: otherwise they would be the whole volume's
  std::string trouble;                 // a sentence; empty: none
};

Health examine_mount(const std::string& directory, const Deadline& deadline);

}  // namespace voldfs::csi
