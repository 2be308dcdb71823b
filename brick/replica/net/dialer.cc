#include "brick/replica/net/dialer.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <utility>

#include "brick/replica/net/limits.h"
#include "brick/replica/net/link_opening.h"
#include "brick/replica/net/peer_connection.h"
#include "brick/replica/net/socket_link.h"

namespace voldfs::replica {
namespace {

Result<std::unique_ptr<Link>> open_link(std::unique_ptr<client::Connection> connection, const LinkOpening& opening) {
  client::Connection::Transport transport = client::Connection::take_over(std::move(connection));
  if (!transport.input.empty()) return fail(EPROTO);  // The other side must wait for our opening.
  // The kernel also applies this timeout to a peer that is merely too busy to read, so it must be as long as
  // kLinkSendMs.
  if (::setsockopt(transport.socket.get(), IPPROTO_TCP, TCP_USER_TIMEOUT, &kLinkSendMs, sizeof kLinkSendMs) != 0)
    return fail_errno();
  auto link = SocketLink::make(std::move(transport.socket), Id{}, std::move(transport.tls));
  if (!link) return fail(link.error());
  if (auto sent = send_opening(**link, opening); !sent) return fail(sent.error());
  const auto answer = receive_opening(**link, kLinkDialMs);
  if (!answer) return fail(answer.error());
  if (!is_same_replica(answer->from, opening.to)) return fail(EXDEV);
  if (answer->status != 0) return fail(static_cast<int>(answer->status));
  if ((answer->features & ~opening.features) != 0) return fail(EPROTO);
  (*link)->set_peer(answer->from);
  (*link)->set_features(answer->features);
  return std::move(*link);
}

}  // namespace

Dialer make_dialer(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address) {
  return [&directory, &access, source = std::move(source_address)](const Id& replica,
                                                                   LinkKind kind) -> Result<std::unique_ptr<Link>> {
    const store::Identity& self = directory.identity();
    for (const ReplicaEntry& entry : directory.replicas()) {
      if (!is_same_replica(entry.id, replica)) continue;
      auto connection = connect_to_peer(self, *access.policy(), source, entry, wire::ConnectionKind::kPeer);
      if (!connection) return fail(connection.error());
      return open_link(std::move(*connection), {self.replica, replica, kLinkFeatures, 0, kind, {}});
    }
    return fail(ENOENT);
  };
}

}  // namespace voldfs::replica
