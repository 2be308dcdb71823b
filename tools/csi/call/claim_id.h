#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "dht/map/volume_map.h"
#include "tools/csi/call/answer.h"

namespace voldfs::csi {

// VOLUME[@SNAPSHOT]/PATH, which CSI calls a volume's id. PersistentVolumes store it, so an id that has named a
// directory in one release must name that directory in all later ones.
struct ClaimId {
  // INVALID_ARGUMENT: it is empty or malformed. NOT_FOUND: it has no slash, and so is nothing of this driver's.
  static Answer<ClaimId> parse(const std::string& text);

  std::string text() const { return volume + (snapshot.empty() ? "" : "@") + snapshot + "/" + path; }
  // The id without a "#SUFFIX" at the end of its path; nothing if there is none. A suffix lets several
  // PersistentVolumes name one directory. But "#" is also valid in a name, so only the volume can tell which is meant.
  std::optional<ClaimId> without_suffix() const;
  Answer<void> check_is_in(const dht::VolumeMap& map) const;  // NOT_FOUND
  // 32 hexadecimal digits, for the name of a file.
  std::string digest() const;

  std::string volume;      // its id; of a static volume also its name
  std::string path;        // without slashes at its ends, "." and ".."; empty: the root
  std::string snapshot{};  // its name; empty: the live volume
};

// The directory for the name that CreateVolume is given. No two names get the same, and this never changes.
Answer<std::string> directory_name_for(const std::string& requested);

// Whether the text has only letters, digits and ._-, and no dot at its start.
bool is_plain_name(std::string_view text);

// The parts between slashes, empty ones too. An empty path has none.
std::vector<std::string> names_of(std::string_view path);

}  // namespace voldfs::csi
