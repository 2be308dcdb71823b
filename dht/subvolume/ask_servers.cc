#include "dht/subvolume/ask_servers.h"

#include <optional>
#include <system_error>

#include "brick/base/config/ports.h"
#include "brick/base/host.h"
#include "brick/client/connection.h"

namespace voldfs::dht {
namespace {

constexpr int kMapAskTries = 64;       // at one address, where bricks of several volumes answer
constexpr uint32_t kMapAskMs = 3'000;  // for one server's answer with the map

// The map of the volume from a brick at the server's map port. Bricks of all volumes of the node share that port, and
// the kernel chooses one by the connection's ports: another attempt meets another brick. Sets `met_others` if only
// bricks of other volumes answer, and `is_silent` if the server does not answer in time.
Explained<VolumeMap> ask_server(const std::string& literal, const std::string& volume, uint16_t port,
                                const client::ClientOptions& asking, bool& met_others, bool& is_silent) {
  client::BrickAddress address;
  address.host = literal;
  address.port = port;
  std::string why;
  for (int tries = 0; tries < kMapAskTries; ++tries) {
    const auto answer = client::ask(address, asking, wire::Op::kMapGet);
    if (!answer) {
      why = answer.error().is_errno() ? std::generic_category().message(answer.error().code) : "it refused the request";
      is_silent = answer.error().code == ETIMEDOUT || answer.error().code == EHOSTUNREACH;
      if (answer.error().code != EACCES) return explain(why);
      why = "its bricks belong to other volumes, or use a different secret";
      continue;
    }
    auto map = VolumeMap::parse({reinterpret_cast<const char*>(answer->data()), answer->size()});
    if (!map || map->name == volume) return map;
    why = "it serves volume " + map->name + " on that port";
  }
  met_others = true;
  return explain(why);
}

// The management daemon has the maps of all volumes of its cluster.
std::optional<VolumeMap> ask_daemon(const std::string& literal, const std::string& volume, uint16_t port,
                                    const client::ClientOptions& asking) {
  const auto answer = client::ask({{}, 0, literal, port, {}}, asking, wire::Op::kMapGet);
  if (!answer) return std::nullopt;
  auto map = VolumeMap::parse({reinterpret_cast<const char*>(answer->data()), answer->size()});
  if (!map || map->name != volume) return std::nullopt;
  return std::move(*map);
}

}  // namespace

std::string stopped_text(const std::string& volume) {
  return "volume " + volume + " is stopped; start it on one of its servers with: voldctl volume start " + volume;
}

Explained<VolumeMap> ask_servers(const std::vector<std::string>& servers, const std::string& volume, uint16_t port,
                                 const std::vector<uint8_t>& secret, bool& met_others) {
  client::ClientOptions asking;
  asking.client = Id::random();
  asking.secret = secret;
  asking.connect_timeout_ms = kMapAskMs;
  asking.use_unix_sockets = false;
  std::string tried;
  std::vector<std::string> reachable;
  for (const std::string& server : servers) {
    const auto literals = resolve_all(server).value_or(std::vector<std::string>());
    if (literals.empty()) tried += " " + server + ": unknown host;";
    for (const std::string& literal : literals) {
      bool is_silent = false;
      auto map = ask_server(literal, volume, port, asking, met_others, is_silent);
      if (map) return map;
      if (!is_silent) reachable.push_back(literal);
      tried += " " + server + ": " + map.error() + ";";
    }
  }
  // Last, so that a daemon that hangs delays no mount that a brick can serve.
  bool is_stopped = false;
  for (const std::string& literal : reachable) {
    auto map = ask_daemon(literal, volume, daemon_map_port(port), asking);
    if (map && map->started) return std::move(*map);
    is_stopped = is_stopped || map.has_value();
  }
  if (is_stopped) return explain(stopped_text(volume));
  return explain("cannot get the configuration of volume " + volume + " from any server (port " + std::to_string(port) +
                 "):" + tried);
}

}  // namespace voldfs::dht
