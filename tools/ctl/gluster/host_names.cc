#include "tools/ctl/gluster/host_names.h"

#include <fmt/format.h>

#include <set>

#include "brick/base/host.h"
#include "mgmt/state/cluster_state.h"
#include "tools/ctl/cluster/client/peer_names.h"

namespace voldfs::ctl::gluster {

void adopt_host_names(Context& context, const Reading& cluster, const Arguments& hosts) {
  if (cluster.from_maps) return;
  std::set<std::string> settled;  // ids of peers
  for (const Json& volume : cluster.state.at("volumes")) {
    for (const Json& owner : volume.at("owners")) settled.insert(owner.get<std::string>());
  }
  for (const std::string& host : std::set<std::string>(hosts.begin(), hosts.end())) {
    if (!mgmt::valid_name(host) || host == "localhost" || is_localhost_address(host)) continue;
    const Json* const peer = peer_of(context.place, cluster, host);
    if (!peer) continue;
    const std::string id = peer->at("id"), name = peer->at("name");
    const bool is_free = settled.insert(id).second;
    if (host == name || host == id) continue;
    if (is_free) {
      const auto renamed = context.run("peer", "rename", {id, host});
      if (renamed) continue;
      context.note(renamed.error());
    }
    context.note(fmt::format("{0} is shown under another name. To change that: voldctl peer rename {0} {0}", host));
  }
}

}  // namespace voldfs::ctl::gluster
