#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

namespace voldfs::client {

// Finds the address at which this machine reaches each server of a volume: the one in the map, or one that the
// server's name has here (docs/design/sessions.md, "Routes"). A `host` is an address in the map.
//
// Must be owned by a shared_ptr, because a resolver that hangs is left behind on its thread. Any thread; the mutex is
// a leaf.
class Routes : public std::enable_shared_from_this<Routes> {
 public:
  // The steps of one connection.
  struct Dial {
    std::function<Result<unique_fd>(const std::string& address)> begin;  // a connect(2) that does not wait
    std::function<Result<void>(unique_fd socket)> finish;                // waits for that, and shakes hands
    std::function<bool()> is_cancelled;
  };

  // `servers`: as the user has named them.
  explicit Routes(std::vector<std::string> servers) : named_servers_(std::move(servers)) {}

  // The name of each host of the newest map.
  void set_nodes(const std::map<std::string, std::string>& names);

  // Succeeds when `dial.finish` has. Handshakes do not count towards the timeout. Of several errors it returns the one
  // that tells most.
  Result<void> connect(const std::string& host, uint32_t timeout_ms, const Dial& dial);

 private:
  struct Route {
    std::vector<std::string> names;
    std::vector<std::string> addresses;  // of the names
    std::string proven;                  // where a brick has answered last; empty: nowhere yet
    bool is_resolving = false;
    bool has_warned = false;
    int64_t next_lookup_ms = 0;
  };

  std::vector<std::string> names_of(const std::string& node, bool is_only_node) const;
  Route route_of(const std::string& host) const;
  Result<void> race(const std::string& host, const std::string& proven, uint32_t timeout_ms, const Dial& dial);
  void begin_lookup(const std::string& host);  // if one is due
  void look_up(const std::string& host);
  void note_answer(const std::string& host, const std::string& address);
  void note_failure(const std::string& host);

  const std::vector<std::string> named_servers_;
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::map<std::string, Route> routes_ GUARDED_BY(mutex_);  // by host
};

}  // namespace voldfs::client
