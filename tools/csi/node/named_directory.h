#pragma once

#include <memory>
#include <string>

#include "tools/csi/call/volume_session.h"
#include "tools/csi/node/claim_folder.h"
#include "tools/csi/node/mounts.h"

// A mount stays on its directory when that is renamed, but a claim's id names a path. These compare the two.
namespace voldfs::csi {

// If the servers are down, this uses the daemons' copy of the map in the directory `maps`, as a daemon does.
Answer<std::unique_ptr<VolumeSession>> open_volume_of(const ClaimId& id, const Credentials& credentials,
                                                      const std::string& maps, const Deadline& deadline);

// Asks the bricks which directory the claim's path leads to now, with the servers and the secret of the claim's daemon.
Answer<FoundDirectory> look_up_claim(const ClaimId& id, const ClaimRecord& record, const ClaimFolder& folder,
                                     const std::string& maps, const Deadline& deadline);

// Whether that directory is the root of the claim's mount. Neither the daemon nor a brick is asked.
Result<bool> is_mounted_at(const FoundDirectory& directory, const Staging& staging, const ClaimRecord& record,
                           const Deadline& deadline);

}  // namespace voldfs::csi
