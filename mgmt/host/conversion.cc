#include "mgmt/host/conversion.h"

#include <fmt/format.h>

#include <algorithm>

#include "brick/wire/ops.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

std::map<Id, std::string> mounts_of(const status::Brick& live) {
  std::map<Id, std::string> mounts;
  for (const status::Client& client : *live.clients) {
    const Id id = Id::parse(client.client).value_or(Id{});
    if (wire::caches_nothing(id)) continue;  // a brick's own client; an older brick does not say "internal"
    const std::string peer = client.host;
    const std::string endpoint = peer.starts_with("pid:") ? *live.listen : peer;
    const std::string host = endpoint.empty() ? "an unknown host" : printable(endpoint.substr(0, endpoint.rfind(':')));
    mounts[id] = fmt::format("{} (client {:.8})", host, id.hex());
  }
  return mounts;
}

std::string list_mounts(const dht::VolumeMap& map, const status::Bricks& bricks) {
  std::map<Id, std::string> mounts;
  for (const dht::BrickEntry& brick : map.bricks) mounts.merge(mounts_of(serving_entry(brick, bricks)));
  std::string text;
  for (const auto& [id, name] : mounts) text += (text.empty() ? "" : ", ") + name;
  return text;
}

bool is_brick_in_use(const status::Brick& live) { return !mounts_of(live).empty() || *live.pinned_files != 0; }

bool is_becoming_plain(const dht::BrickEntry& brick) {
  return std::ranges::count(brick.replicas, false, &ReplicaEntry::is_leaving) == 1;
}

}  // namespace voldfs::mgmt
