#include "fuse/options/map_copies.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <strings.h>

#include <algorithm>
#include <array>
#include <memory>
#include <nlohmann/json.hpp>

#include "brick/base/host.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_input.h"
#include "dht/map/map_file.h"

namespace voldfs::fuse {
namespace {

enum class ServerMatch { kNone, kLikely, kCertain };

struct NamedHost {
  std::string name;
  std::vector<std::string> addresses;
};

ServerMatch match_of(const std::vector<NamedHost>& servers, const std::string& name, const std::string& address) {
  ServerMatch best = ServerMatch::kNone;
  for (const NamedHost& server : servers) {
    if (std::ranges::count(server.addresses, canonical_host(address)) > 0) return ServerMatch::kCertain;
    if (::strcasecmp(server.name.c_str(), name.c_str()) == 0) best = ServerMatch::kLikely;
  }
  return best;
}

ServerMatch match_bricks(const std::vector<NamedHost>& servers, const dht::VolumeMap& map) {
  ServerMatch best = ServerMatch::kNone;
  for (const dht::BrickEntry& brick : map.bricks) {
    for (const ReplicaEntry& each : brick.members()) best = std::max(best, match_of(servers, each.node, each.host));
  }
  return best;
}

// A peer need not hold a brick of the volume.
ServerMatch match_peers(const std::vector<NamedHost>& servers, const std::string& node_state) {
  const auto text = read_at_most(node_state + "/state.json", kStateJson.size_max);
  const auto document = text ? parse_json_or_null(*text, kStateJson) : nlohmann::json();
  const nlohmann::json::json_pointer peers("/state/peers");
  ServerMatch best = ServerMatch::kNone;
  if (!document.is_object() || !document.contains(peers)) return best;
  for (const nlohmann::json& peer : document.at(peers)) {
    const auto name = peer.find("name"), address = peer.find("address");
    if (name == peer.end() || address == peer.end() || !name->is_string() || !address->is_string()) continue;
    best = std::max(best, match_of(servers, name->get<std::string>(), address->get<std::string>()));
  }
  return best;
}

bool is_interface_address(const std::string& address) {
  ifaddrs* list = nullptr;
  if (::getifaddrs(&list) != 0) return false;
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> owner(list, &::freeifaddrs);
  for (const ifaddrs* each = list; each; each = each->ifa_next) {
    const int family = each->ifa_addr ? each->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    const socklen_t size = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    std::array<char, NI_MAXHOST> text{};
    if (::getnameinfo(each->ifa_addr, size, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) == 0 &&
        address == text.data())
      return true;
  }
  return false;
}

bool names_this_machine(const std::vector<NamedHost>& servers) {
  return std::ranges::any_of(servers, [](const NamedHost& server) {
    return server.name == "localhost" || std::ranges::any_of(server.addresses, is_localhost_address) ||
           std::ranges::any_of(server.addresses, is_interface_address);
  });
}

std::optional<dht::VolumeMap> read_copy(const std::string& directory, const std::string& volume) {
  auto map = dht::read_map_file(directory + "/" + volume + ".json");
  // If the volume was renamed, another one may have the name now.
  if (!map || map->name != volume) return std::nullopt;
  return std::move(*map);
}

}  // namespace

std::optional<MapCopy> find_map_copy(const std::string& volume, const std::vector<std::string>& servers,
                                     const CopyPlaces& places) {
  auto cached = read_copy(places.cache, volume), of_node = read_copy(places.node_state + "/maps", volume);
  if (!cached && !of_node) return std::nullopt;
  std::vector<NamedHost> hosts;
  hosts.reserve(servers.size());
  for (const std::string& server : servers)
    hosts.push_back({server, resolve_all(server).value_or(std::vector<std::string>())});

  const bool is_this_machine = names_this_machine(hosts);
  ServerMatch node_match = of_node ? match_bricks(hosts, *of_node) : ServerMatch::kNone;
  if (of_node && node_match != ServerMatch::kCertain)
    node_match = std::max({node_match, match_peers(hosts, places.node_state),
                           is_this_machine ? ServerMatch::kLikely : ServerMatch::kNone});
  ServerMatch cache_match = cached ? match_bricks(hosts, *cached) : ServerMatch::kNone;
  if (cached && of_node && cached->volume == of_node->volume) cache_match = std::max(cache_match, node_match);

  // Of two equal matches voldmgmt's copy wins unless the other descends from it: voldmgmt knows when a volume was made
  // anew under its name.
  const bool is_cache_newer = cached && of_node && dht::compare_maps(*of_node, *cached) == MapOrder::kNewer;
  if (cached && (cache_match > node_match || (cache_match == node_match && is_cache_newer)) &&
      cache_match != ServerMatch::kNone) {
    const bool is_nodes_volume = of_node && of_node->volume == cached->volume;
    return MapCopy{std::move(*cached), cache_match == ServerMatch::kCertain, is_nodes_volume,
                   is_nodes_volume && is_this_machine};
  }
  if (!of_node || node_match == ServerMatch::kNone) return std::nullopt;
  return MapCopy{std::move(*of_node), node_match == ServerMatch::kCertain, true, is_this_machine};
}

}  // namespace voldfs::fuse
