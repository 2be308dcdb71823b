#include "brick/replica/net/map_relay.h"

#include <spdlog/spdlog.h>

#include "brick/replica/net/limits.h"
#include "brick/replica/net/peer_connection.h"

namespace voldfs::replica {

void MapRelay::run_once(const std::stop_token& cut) {
  const uint64_t taken = directory_.maps_taken();
  for (const ReplicaEntry& replica : directory_.replicas()) {
    if (is_same_replica(replica.id, directory_.identity().replica) || answered_[replica.id] == taken) continue;
    const auto offered = offer(replica, cut);
    // ESTALE means that the other replica has a newer map.
    if (offered || offered.error().code == ESTALE) answered_[replica.id] = taken;
    else spdlog::debug("map_not_relayed replica={} error={}", replica.id.uuid(), offered.error().code);
  }
}

Result<void> MapRelay::offer(const ReplicaEntry& replica, const std::stop_token& cut) {
  const auto connection =
      connect_to_peer(directory_.identity(), *access_.policy(), {}, replica, wire::ConnectionKind::kAsk, cut);
  if (!connection) return fail(connection.error());
  const std::string map = directory_.map();
  const auto reply =
      (*connection)->ask_within(wire::Request(wire::Op::kMapPut, std::as_bytes(std::span(map))), kLinkDialMs);
  return reply ? Result<void>() : fail(reply.error());
}

}  // namespace voldfs::replica
