#pragma once

#include <cstdint>
#include <optional>

namespace voldfs::fuse {

// Requests over io_uring: kAuto where kernel and setting allow it.
enum class OverIoUring : uint8_t { kAuto, kOff };
enum class DirectIo : uint8_t { kAuto, kOn, kOff };

// How the volume is mounted, as far as the operations need to know.
struct MountBehaviour {
  // Seconds, when the user has fixed them; otherwise what the bricks' leases allow. Those of names only shorten that.
  std::optional<double> attribute_timeout_s, entry_timeout_s, negative_timeout_s;
  DirectIo direct_io = DirectIo::kAuto;
  OverIoUring over_io_uring = OverIoUring::kAuto;
  bool idle_wait = true;    // of the rings' workers, where it is possible (idle_wait.h)
  bool passthrough = true;  // of files on this host's bricks, where kernel and privileges allow it
  // -o sync, and -o dirsync or sync. The kernel heeds them neither for names nor for what it passes through.
  bool sync_data = false, sync_names = false;
  // How many nodes the kernel is to have, about; 0: as many as it likes. None: what costs nobody anything (NodeLimit).
  std::optional<uint32_t> nodes_max;
  bool is_exported = false;  // all file handles are kept from the start (HandleTable)

  // The kernel may keep a name, or that it is missing, without asking each time.
  bool keeps_names() const { return entry_timeout_s != 0.0 || negative_timeout_s != 0.0; }
};

}  // namespace voldfs::fuse
