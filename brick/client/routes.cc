#include "brick/client/routes.h"

#include <fmt/format.h>
#include <poll.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/host.h"
#include "brick/base/text/user_text.h"
#include "brick/client/background_thread.h"
#include "brick/client/connection.h"
#include "brick/wire/access.h"

namespace voldfs::client {
namespace {

// Of a host name, in lower case. An IPv4 address stays whole.
std::string first_label(const std::string& name) {
  if (name.find_first_not_of("0123456789.") == std::string::npos) return name;
  return ascii_lower(name.substr(0, name.find('.')));
}

// Connections that are being made to the addresses of one server. One thread.
class Dialings {
 public:
  struct Dialing {
    std::string address;
    Result<unique_fd> socket;
  };

  // Does nothing the second time.
  void begin(const std::string& address, const Routes::Dial& dial) {
    if (begun_.insert(address).second) pending_.push_back({address, dial.begin(address)});
  }
  bool empty() const { return pending_.empty(); }

  // The oldest that has connected or failed. Waits for kRouteLookMs at most.
  std::optional<Dialing> take_ended() {
    auto ended = std::ranges::find_if(pending_, [](const Dialing& each) { return !each.socket; });
    if (ended == pending_.end()) {
      std::vector<pollfd> ready;
      ready.reserve(pending_.size());
      for (const Dialing& each : pending_) ready.push_back({each.socket->get(), POLLOUT, 0});
      if (::poll(ready.data(), ready.size(), kRouteLookMs) <= 0) return std::nullopt;
      const auto first = std::ranges::find_if(ready, [](const pollfd& each) { return each.revents != 0; });
      ended = pending_.begin() + (first - ready.begin());
    }
    Dialing taken = std::move(*ended);
    pending_.erase(ended);
    return taken;
  }

 private:
  std::set<std::string> begun_;
  std::vector<Dialing> pending_;
};

}  // namespace

void Routes::set_nodes(const std::map<std::string, std::string>& names) {
  const MutexLock lock(mutex_);
  std::erase_if(routes_, [&](const auto& each) { return !names.contains(each.first); });
  for (const auto& [host, node] : names) {
    Route& route = routes_[host];
    route.names = names_of(node, names.size() == 1);
    std::erase(route.names, host);
  }
}

std::vector<std::string> Routes::names_of(const std::string& node, bool is_only_node) const {
  std::vector<std::string> names;
  for (const std::string& server : named_servers_)
    if (server != node && (is_only_node || first_label(server) == first_label(node))) names.push_back(server);
  names.push_back(node);
  return names;
}

Routes::Route Routes::route_of(const std::string& host) const {
  const MutexLock lock(mutex_);
  const auto found = routes_.find(host);
  return found == routes_.end() ? Route() : found->second;
}

Result<void> Routes::connect(const std::string& host, uint32_t timeout_ms, const Dial& dial) {
  const Route route = route_of(host);
  // An outage must not move a client of the storage network to another one, where the access lists may refuse it.
  if (route.proven == host || route.names.empty() || is_localhost_address(host))
    return dial.begin(host).and_then(dial.finish);
  if (!route.proven.empty()) begin_lookup(host);
  return race(host, route.proven, timeout_ms, dial);
}

Result<void> Routes::race(const std::string& host, const std::string& proven, uint32_t timeout_ms, const Dial& dial) {
  Dialings dialings;
  dialings.begin(proven.empty() ? host : proven, dial);
  const int64_t others_at_ms = boottime_ms() + kRouteHeadStartMs;
  Error why(ETIMEDOUT);
  for (int64_t end_ms = boottime_ms() + timeout_ms; boottime_ms() < end_ms;) {
    if (dial.is_cancelled()) return fail(ECANCELED);
    if (dialings.empty() || boottime_ms() >= others_at_ms) {
      begin_lookup(host);
      const Route route = route_of(host);
      dialings.begin(host, dial);
      for (const std::string& address : route.addresses) dialings.begin(address, dial);
      if (dialings.empty() && !route.is_resolving) break;
    }
    auto ended = dialings.take_ended();
    if (!ended) continue;
    const int64_t left_ms = end_ms - boottime_ms();
    const Result<void> outcome = std::move(ended->socket).and_then(dial.finish);
    // Only a brick that has proved the secret can refuse with more than an errno.
    if (outcome || !outcome.error().is_errno()) {
      if (outcome || outcome.error().code != wire::kAddressRefused) note_answer(host, ended->address);
      return outcome;
    }
    if (is_unreachable(why)) why = outcome.error();
    // A brick that is down at its usual address is to be tried there again soon, whatever swallows the other attempts.
    end_ms = boottime_ms() + (ended->address == proven ? kRouteHeadStartMs : left_ms);
  }
  if (proven.empty() && is_unreachable(why) && !dial.is_cancelled()) note_failure(host);
  return fail(why);
}

void Routes::begin_lookup(const std::string& host) {
  const MutexLock lock(mutex_);
  const auto found = routes_.find(host);
  if (found == routes_.end() || found->second.is_resolving || boottime_ms() < found->second.next_lookup_ms) return;
  std::jthread thread = start_background_thread([self = shared_from_this(), host] { self->look_up(host); });
  found->second.is_resolving = thread.joinable();
  if (thread.joinable()) thread.detach();
}

// Logs nothing, because the process may be ending.
void Routes::look_up(const std::string& host) {
  const std::vector<std::string> names = route_of(host).names;
  std::vector<std::string> addresses;
  for (const std::string& name : names) {
    const auto resolved = resolve_all(name).value_or(std::vector<std::string>());
    const MutexLock lock(mutex_);
    // Another server may have a replica of the same brick at the same port.
    for (const std::string& address : resolved)
      if (address == host || !routes_.contains(address)) addresses.push_back(address);
    // At once, because the next name may hang.
    if (routes_.contains(host) && !addresses.empty()) routes_[host].addresses = addresses;
  }
  const MutexLock lock(mutex_);
  if (!routes_.contains(host)) return;
  Route& route = routes_[host];
  if (route.proven != host && std::ranges::count(route.addresses, route.proven) == 0) route.proven.clear();
  route.is_resolving = false;
  route.next_lookup_ms = boottime_ms() + kRouteLookupMs;
}

void Routes::note_answer(const std::string& host, const std::string& address) {
  const MutexLock lock(mutex_);
  const auto found = routes_.find(host);
  if (found == routes_.end() || found->second.proven == host) return;
  if (std::exchange(found->second.proven, address) != address && address != host)
    spdlog::info("server_reached_by_name address_in_map={} at={}", host, address);
}

void Routes::note_failure(const std::string& host) {
  const MutexLock lock(mutex_);
  const auto found = routes_.find(host);
  if (found == routes_.end() || std::exchange(found->second.has_warned, true)) return;
  spdlog::warn("server_not_reached address_in_map={} names={} their_addresses={}", host,
               fmt::join(found->second.names, ","), fmt::join(found->second.addresses, ","));
}

}  // namespace voldfs::client
