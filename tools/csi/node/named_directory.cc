#include "tools/csi/node/named_directory.h"

#include "brick/base/config/secret_text.h"
#include "dht/map/map_file.h"
#include "fuse/ops/ino32.h"

namespace voldfs::csi {
namespace {

Answer<Credentials> stored_credentials(const ClaimRecord& record, const ClaimFolder& folder) {
  const auto secret = read_secret_text(folder.secret_file());
  if (!secret) return refuse(Code::UNAVAILABLE, secret.error());
  return Credentials::parse(
      {{"source", record.source}, {"secret", secret_digits(*secret)}, {"port", std::to_string(record.port)}});
}

// The copy is not matched with the servers, because their names may not resolve in time. If it is another cluster's,
// its bricks refuse the secret.
Answer<FoundMap> map_or_copy(const Credentials& credentials, const std::string& copies, const Deadline& deadline) {
  auto copy = dht::read_map_file(copies + "/" + credentials.volume + ".json");
  auto found = search_map(credentials, copy ? deadline.at_most_ms(kMapSearchMs) : deadline);
  if (found || !copy || found.error().code != Code::UNAVAILABLE) return found;
  return FoundMap{std::move(*copy), credentials.servers.front()};
}

}  // namespace

Answer<std::unique_ptr<VolumeSession>> open_volume_of(const ClaimId& id, const Credentials& credentials,
                                                      const std::string& maps, const Deadline& deadline) {
  auto map = map_or_copy(credentials, maps + "/" + id.volume, deadline);
  return map ? VolumeSession::open(credentials, std::move(*map), deadline) : refuse(map.error());
}

Answer<FoundDirectory> look_up_claim(const ClaimId& id, const ClaimRecord& record, const ClaimFolder& folder,
                                     const std::string& maps, const Deadline& deadline) {
  const auto credentials = stored_credentials(record, folder);
  if (!credentials) return refuse(credentials.error());
  const auto session = open_volume_of(id, *credentials, maps, deadline);
  if (!session) return refuse(session.error());
  return (*session)->find_directory({id.volume, record.path_of(id), id.snapshot});
}

Result<bool> is_mounted_at(const FoundDirectory& directory, const Staging& staging, const ClaimRecord& record,
                           const Deadline& deadline) {
  if (record.tree.has_value() && *record.tree != directory.tree.hex()) return false;
  // With enable-ino32, the root is the first file to get a short number, so no collision has changed it.
  return root_inode(staging, deadline).map([&](uint64_t shown) {
    return shown == directory.inode || shown == fuse::Ino32Table().number_of(directory.inode);
  });
}

}  // namespace voldfs::csi
