#pragma once

#include <optional>
#include <string>

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs::store {

// What brick.json says: which brick a directory is, and the file system it was made on.
struct Identity {
  Id volume, brick;
  uint16_t ordinal = 0;
  std::string file_system;
  uint32_t generation = 0;  // the brick's in the map, when this directory was made
  bool has_moves = false;   // bit 1 of `incompat`
  Id replica{};             // its voter id (brick/base/config/replica_entry.h); none: the brick is not replicated
  bool is_witness = false;
  bool has_quotas = false;         // bit 4 of `incompat`
  bool has_nested_quotas = false;  // bit 8
  bool has_snapshots = false;      // bit 16
  bool may_be_mirror = false;      // bit 32
  bool has_keys = false;           // bit 64
};

// Reads brick.json. `dot`: a descriptor of `.voldfs`. Nothing: it is not a brick. Refuses formats and features that
// this program does not know.
Explained<std::optional<Identity>> read_identity(int dot, const std::string& path);
Result<void> write_identity(int dot, const Identity& identity);

// UUID of a file system, or else its fsid: what shows that a brick was copied elsewhere.
std::string file_system_of(int fd);
// Whether `fd` is on that file system. Also compares the fsid, which was noted if the kernel could not tell the UUID
// then.
bool is_on(int fd, const std::string& file_system);

}  // namespace voldfs::store
