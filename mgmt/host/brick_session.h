#pragma once

#include <memory>

#include "brick/client/brick_client.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// Opens a session with a brick, or with the primary of its set, that has a server's rights and caches nothing. Its
// requests fail instead of waiting for a brick that is down. Blocking; any thread.
Result<std::unique_ptr<client::BrickClient>> open_brick_session(const Volume& volume, const dht::BrickEntry& brick);

}  // namespace voldfs::mgmt
