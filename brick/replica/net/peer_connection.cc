#include "brick/replica/net/peer_connection.h"

#include "brick/replica/net/limits.h"

namespace voldfs::replica {

Result<std::unique_ptr<client::Connection>> connect_to_peer(const store::Identity& self,
                                                            const server::AccessPolicy& policy,
                                                            const std::string& source_address, const ReplicaEntry& peer,
                                                            wire::ConnectionKind kind, const std::stop_token& cut) {
  const client::BrickAddress address{self.brick, self.ordinal, peer.host, peer.port, {}};
  client::ClientOptions options;
  options.volume = self.volume;
  options.client = self.replica;
  options.connect_timeout_ms = kLinkDialMs;
  options.source_address = source_address;
  // This refuses a handshake that is not sealed. Every replica supports the sealed handshake.
  options.requires_tls = [] { return true; };
  options.secret = policy.secret_of_links();
  auto connection = client::Connection::open(address, options, kind, 0, cut);
  if (policy.is_guarded()) return connection;  // With another secret, a client could pose as the peer.
  if (connection || connection.error().code != EACCES || policy.keyring.previous.empty()) return connection;
  options.secret = policy.keyring.previous;
  return client::Connection::open(address, options, kind, 0, cut);
}

}  // namespace voldfs::replica
