#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/config/ports.h"
#include "brick/base/result.h"
#include "brick/client/brick_client.h"
#include "fuse/options/mount_behaviour.h"

namespace voldfs::fuse {

// What the `-o` of a mount says. The names are mount.glusterfs' where the meaning is the same.
struct MountOptions {
  MountBehaviour behaviour;
  unsigned long mount_flags = 0;  // MS_*
  bool allow_other = true;
  bool auto_unmount = false;  // also when this process is killed
  bool remount = false;
  bool ino32 = false;                     // inode numbers and directory offsets fit 32-bit programs
  std::optional<int> oom_score_adj;       // of the daemon
  std::vector<std::string> volume_names;  // each must be the name or the id of the volume
  std::string log_file;  // empty: /var/log/voldfs/ and the mount point's name
  uint32_t log_file_mib = 0;  // at which the log is rotated; 0: never
  // When the user has fixed them; otherwise what the volume's options say (client.*).
  std::optional<std::string> log_level;  // of spdlog
  std::optional<client::OnBrickDown> on_brick_down;
  std::optional<uint32_t> brick_timeout_s;  // of a wait for a brick that is down; 0: without end
  std::optional<bool> write_behind;
  std::optional<uint32_t> write_behind_mib;
  bool unix_sockets = true;                 // of bricks on this host
  uint32_t connections = 16;                // to one brick
  std::string secret;                       // file; empty: see find_volume()
  std::string map_cache;                    // directory of the maps that mounts have met; empty: /var/lib/voldfs/mounts
  std::string subdirectory;                 // of the volume, to be mounted as the root
  std::string snapshot;                     // to be mounted; empty: the live volume
  std::vector<std::string> servers;         // further ones to ask for the map
  uint16_t map_port = kMapPort;
  std::string contexts;  // security contexts, handed to the kernel
};

// Parses "ro,log-level=debug,..." into `options`. Fails with a sentence if an option is unknown, which names the
// nearest one, if it is not supported, or if its value is wrong. `sloppy`: unknown and unsupported options are passed
// over (mount -s).
Explained<void> parse_mount_options(std::string_view text, bool sloppy, MountOptions& options);

// A remount is between mount(8) and the kernel, and does not reach voldfs. Returns the options for voldfs in `text`
// that therefore have no effect, separated by commas: all but those that it was mounted with (`has`).
std::string without_effect(std::string_view text, std::string_view has);

}  // namespace voldfs::fuse
