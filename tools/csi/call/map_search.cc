#include "tools/csi/call/map_search.h"

#include <memory>
#include <optional>
#include <thread>

#include "brick/base/host.h"
#include "brick/base/mutex.h"
#include "brick/base/text/user_text.h"
#include "brick/client/connection.h"
#include "dht/subvolume/ask_servers.h"

namespace voldfs::csi {
namespace {

// Bricks cannot tell: those of other volumes share the map port, and refuse a good secret too. voldmgmt knows them all.
bool is_refused_by_voldmgmt(const Credentials& credentials, const std::string& server) {
  const auto addresses = resolve_all(server);
  if (!addresses) return false;
  client::ClientOptions options;
  options.client = Id::random();
  options.secret = credentials.secret;
  options.connect_timeout_ms = kMgmtConnectMs;
  const auto text =
      client::ask({{}, 0, addresses->front(), daemon_map_port(credentials.port), {}}, options, wire::Op::kMapGet);
  if (!text) return text.error().code == EACCES;
  const auto map = dht::VolumeMap::parse({reinterpret_cast<const char*>(text->data()), text->size()});
  return map && map->name != credentials.volume;
}

// Shared with the threads that ask. They may outlive the call, and end by their own timeouts.
struct MapSearch {
  void ask(const Credentials& credentials, const std::string& server) {
    bool met_others = false;
    auto map = dht::ask_servers({server}, credentials.volume, credentials.port, credentials.secret, met_others);
    const bool refuses = !map && is_refused_by_voldmgmt(credentials, server);
    const MutexLock lock(mutex);
    if (!map) errors.push_back(std::move(map.error()));
    else if (!found) found = FoundMap{std::move(*map), server};
    is_refused = is_refused || refuses;
    answered.notify_all();
  }

  Mutex<LockLevel::kLeaf> mutex;
  ConditionVariable answered;
  std::optional<FoundMap> found GUARDED_BY(mutex);
  std::vector<std::string> errors GUARDED_BY(mutex);
  bool is_refused GUARDED_BY(mutex) = false;
};

}  // namespace

Answer<FoundMap> search_map(const Credentials& credentials, const Deadline& deadline) {
  const auto search = std::make_shared<MapSearch>();
  for (const std::string& server : credentials.servers)
    std::thread([search, credentials, server] { search->ask(credentials, server); }).detach();
  MutexLock lock(search->mutex);
  while (!search->found && search->errors.size() < credentials.servers.size() && deadline.left_ms() != 0)
    search->answered.wait_until(lock, deadline.at);
  if (search->found) return *search->found;
  const std::string causes = search->errors.empty() ? "no server responds" : joined(search->errors, " ");
  if (search->is_refused)
    return refuse(Code::UNAUTHENTICATED, "Check the volume's name and secret in the Secret: " + causes);
  return refuse(Code::UNAVAILABLE, "Volume " + credentials.volume + " cannot be reached: " + causes);
}

}  // namespace voldfs::csi
