#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "brick/replica/net/link.h"
#include "brick/replica/net/primary_searches.h"
#include "brick/replica/net/read_service.h"
#include "brick/server/brick_server.h"
#include "brick/server/state/mount_reports.h"
#include "brick/wire/view.h"

namespace voldfs::replica {

// Listens for a replica, whatever its role, and authenticates each connection on a thread of its own. It answers
// queries and local reads, and takes links itself. It hands a client to the server while view().serves, and otherwise
// refuses it with kNotPrimary. It also follows the keyring and the map's options, and passes a newer map on to the
// other replicas.
class Gateway {
 public:
  // Called on the gateway's threads, without its locks, from start() on until stop() has returned.
  struct Handlers {
    std::function<wire::ViewBody()> view;
    std::function<std::string()> status;
    std::function<std::string(std::string_view)> command;
    std::function<void(LinkKind, Link&)> link;  // the link ends when it returns
    std::function<void()> map_changed;          // one call at a time
    PrimarySearches* searches = nullptr;
    server::MountReports* mount_reports = nullptr;
    CopyReader read{};  // empty at a witness
  };

  // `directory` and `access` outlive the gateway. A link outlasts its secret by `secret_grace_ms`, because the replicas
  // do not all learn of a new one at the same moment.
  static Explained<std::unique_ptr<Gateway>> start(const server::BrickServerOptions& options,
                                                   store::BrickDirectory& directory, server::AccessControl& access,
                                                   Handlers handlers, int64_t secret_grace_ms = 0);
  ~Gateway();  // stop(), if nobody did
  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  uint16_t port() const;
  // Null: there is none. On return the former one is used no more. Any thread.
  void set_server(server::BrickServer* server);
  // Stops listening, shuts the links down, and waits for the handlers. The server keeps its connections.
  void stop();

 private:
  class Impl;
  explicit Gateway(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::replica
