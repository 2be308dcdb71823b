#include "tools/ctl/cluster/client/peer_names.h"

#include <algorithm>

#include "brick/base/config/ports.h"
#include "brick/base/host.h"
#include "tools/ctl/brick_spec.h"

namespace voldfs::ctl {

namespace {

// As resolve_all() writes it: an IPv6 address may have been given otherwise.
std::string address_of(const Json& peer) { return canonical_host(peer.at("address").get<std::string>()); }

}  // namespace

const Json* peer_of(const Place& place, const Reading& reading, const std::string& host) {
  const Json& peers = reading.state.at("peers");
  const auto first = [&](auto is_it) -> const Json* {
    const auto found = std::ranges::find_if(peers, is_it);
    return found == peers.end() ? nullptr : &*found;
  };
  if (const Json* named = first([&](const Json& peer) {
        return peer.at("name") == host || peer.at("address") == host || peer.at("id") == host;
      }))
    return named;
  const auto addresses = resolve_all(canonical_host(host));
  if (!addresses) return nullptr;
  if (const Json* there =
          first([&](const Json& peer) { return std::ranges::find(*addresses, address_of(peer)) != addresses->end(); }))
    return there;
  if (place.remote || std::ranges::none_of(*addresses, is_localhost_address)) return nullptr;
  return first([&](const Json& peer) { return peer.at("id") == reading.self; });
}

bool is_this_machine(const std::string& host) {
  const auto addresses = resolve_all(parse_host(host, kApiPort).host);
  return addresses && std::ranges::all_of(*addresses, is_localhost_address);
}

}  // namespace voldfs::ctl
