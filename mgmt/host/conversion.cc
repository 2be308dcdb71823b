#include "mgmt/host/conversion.h"

#include <fmt/format.h>

#include <algorithm>

#include "brick/wire/ops.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/status_fields.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {

std::map<Id, std::string> mounts_of(const Json& live) {
  std::map<Id, std::string> mounts;
  for (const Json& client : member_of(live, "clients")) {
    const Id id = Id::parse(text_in(client, "client")).value_or(Id{});
    if (wire::caches_nothing(id)) continue;  // a brick's own client; an older brick does not say "internal"
    const std::string peer = text_in(client, "host");
    const std::string endpoint = peer.starts_with("pid:") ? text_in(live, "listen") : peer;
    const std::string host = endpoint.empty() ? "an unknown host" : printable(endpoint.substr(0, endpoint.rfind(':')));
    mounts[id] = fmt::format("{} (client {:.8})", host, id.hex());
  }
  return mounts;
}

std::string list_mounts(const dht::VolumeMap& map, const Json& bricks) {
  std::map<Id, std::string> mounts;
  for (const dht::BrickEntry& brick : map.bricks) mounts.merge(mounts_of(serving_entry(brick, bricks)));
  std::string text;
  for (const auto& [id, name] : mounts) text += (text.empty() ? "" : ", ") + name;
  return text;
}

bool is_brick_in_use(const Json& live) {
  return !mounts_of(live).empty() || count_in(live, "pinned_files").value_or(0) != 0;
}

bool is_becoming_plain(const dht::BrickEntry& brick) {
  return std::ranges::count(brick.replicas, false, &ReplicaEntry::is_leaving) == 1;
}

}  // namespace voldfs::mgmt
