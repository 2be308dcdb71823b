#pragma once

#include <filesystem>
#include <fstream>

#include "brick/base/config/secret_text.h"
#include "brick/base/config/servers_key.h"

namespace voldfs::test {

// That of every Cluster and MountedVolume.
inline Secret servers_key() {
  Secret key(32, 0x5e);
  return key;
}

// For the bricks that are started with this map file.
inline void write_servers_key(const std::filesystem::path& map_file, const Id& volume) {
  const std::string path = servers_key_path(map_file, volume);
  std::ofstream(path) << secret_digits(servers_key()) << '\n';
  std::filesystem::permissions(path, std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
}

}  // namespace voldfs::test
