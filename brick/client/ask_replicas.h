#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "brick/client/brick_client.h"

// Questions to a replica set that need no session. All replicas are asked at once.
namespace voldfs::client {

// Returns the data of each answer, in the order of `set.replicas`. A silent replica costs connect_timeout_ms.
std::vector<Result<std::vector<std::byte>>> ask_replicas(const BrickAddress& set, const ClientOptions& options,
                                                         wire::Op op, std::span<const std::byte> data = {});

// Returns its index in `set.replicas`. kNotPrimary: replicas answer, but none of them is the primary.
Result<size_t> find_primary(const BrickAddress& set, const ClientOptions& options);

// What ask() does for a set. kMapGet returns the newest map among the replicas that answer promptly. kMapPut goes to
// all, and succeeds if one takes it. Anything else goes to the primary, whether it serves or not; kNotPrimary: replicas
// answer, but none of them is the primary.
Result<std::vector<std::byte>> ask_set(const BrickAddress& set, const ClientOptions& options, wire::Op op,
                                       std::span<const std::byte> data);

}  // namespace voldfs::client
