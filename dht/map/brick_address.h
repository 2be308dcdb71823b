#pragma once

#include "brick/client/brick_client.h"
#include "dht/map/volume_map.h"

namespace voldfs::dht {

inline client::BrickAddress address_of(const BrickEntry& brick) {
  client::BrickAddress address{brick.id, brick.ordinal, brick.host, brick.port, brick.unix_socket};
  for (const ReplicaEntry& replica : brick.replicas)
    address.replicas.push_back({replica.id, replica.host, replica.port, replica.unix_socket, replica.is_witness});
  return address;
}

}  // namespace voldfs::dht
