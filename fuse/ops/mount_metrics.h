#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "brick/base/status/operation_metrics.h"
#include "dht/volume.h"

namespace voldfs::fuse {

class BackingFiles;

// Of the kernel's requests; an operation's place here is its index.
inline constexpr std::string_view kOperationNames[] = {
    "lookup",      "forget",  "forget_multi", "mknod",      "mkdir",    "symlink",   "unlink",   "rmdir",
    "rename",      "link",    "getattr",      "setattr",    "readlink", "open",      "create",   "tmpfile",
    "flush",       "release", "read",         "write",      "fsync",    "fallocate", "lseek",    "copy_file_range",
    "opendir",     "readdir", "readdirplus",  "releasedir", "fsyncdir", "setxattr",  "getxattr", "listxattr",
    "removexattr", "getlk",   "setlk",        "flock",      "statfs",   "ioctl"};

// Of a name in the list above; another does not compile.
consteval size_t operation_index(std::string_view name) {
  for (size_t i = 0; i < std::size(kOperationNames); ++i) {
    if (kOperationNames[i] == name) return i;
  }
  throw "no such operation";
}

// What a mount has done. Always on. Any thread.
struct MountMetrics {
  std::array<OperationMetrics, std::size(kOperationNames)> operations;
  std::atomic<uint64_t> bytes_read{0}, bytes_written{0};  // through this process: not the data of passthrough

  // `labels` of every sample, as Exposition takes them. `backings`: null without passthrough.
  std::string prometheus(const std::string& labels, const std::vector<dht::BrickUse>& bricks,
                         const BackingFiles* backings) const;
};

}  // namespace voldfs::fuse
