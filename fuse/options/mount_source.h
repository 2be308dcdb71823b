#pragma once

#include <memory>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/client/secret_source.h"
#include "dht/map/volume_map.h"
#include "fuse/options/mount_options.h"

namespace voldfs::fuse {

// What is to be mounted: MAPFILE, or SERVER[,SERVER..]:[/]VOLUME[/SUBDIRECTORY].
struct MountSource {
  std::string map_file;  // absolute; empty: the volume is named
  std::string map_link;  // the same as it was given, which may be a symbolic link
  std::vector<std::string> servers;
  std::string volume;
  std::string subdirectory;  // without slashes at its ends

  static Explained<MountSource> parse(const std::string& text);
};

struct FoundVolume {
  dht::VolumeMap map;
  std::vector<uint8_t> secret;
  std::string secret_file;
  std::string cached_map;  // where a newer map is to be kept; empty: nowhere
  bool from_copy = false;  // the map may be of a volume that has gone
  std::vector<std::string> servers;  // all that the user has named; none for a map file
};

enum class Copies { kWelcome, kNot };

// Reads the map and the secret. The secret of a map file is in the file beside it.
//
// The map of a named volume comes from a copy that belongs to one of the servers (map_copies.h), or from the first
// server on whose map port a brick of the volume answers, or else from a server's voldmgmt. The secret is voldmgmt's
// for a volume of this node's cluster, and otherwise /etc/voldfs/secrets/VOLUME. Copies::kNot: no copy will do, because
// one has turned out to be of no use.
Explained<FoundVolume> find_volume(const MountSource& source, const MountOptions& options,
                                   Copies copies = Copies::kWelcome);

// Reads SERVER:/snaps/NAME/VOLUME[/SUBDIRECTORY] as GlusterFS does: takes "snaps/NAME" out of the source, and returns
// NAME. Empty: the source has another form, or there is a volume called "snaps", for which the servers may be asked.
std::string take_snapshot_name(MountSource& source, const MountOptions& options);

// Lets a mount at `mount_point` follow its secret's file through a rotation. Null if the mount hides that file: reading
// it would wait for the mount itself.
std::shared_ptr<client::SecretSource> follow_secret(const FoundVolume& found, const std::string& mount_point);

// Keeps a newer map, by rename. A map that cannot be kept is a warning in the log.
void save_map(const std::string& path, std::string_view json);

}  // namespace voldfs::fuse
