#pragma once

#include <functional>
#include <span>

#include "dht/names/namespace.h"

// Requests about an object, which go to its Location and follow it when that is out of date.
namespace voldfs::dht {

using MakeObjectRequest = std::function<wire::Request(const wire::ObjectRef& object)>;

// Sends a request to a file's brick or a directory's home. ESTALE: the object is not there, and its name leads to
// another one now. `asked` gets the brick that has answered.
Result<wire::Reply> call_object(const Namespace& ns, const NodePtr& node, const MakeObjectRequest& make,
                                const Caller& caller, wire::Reply* refusal = nullptr,
                                std::span<std::byte> data_into = {}, SubvolumeId* asked = nullptr);

// Updates the node's location from a refusal with kMoved, which names the new one. EIO: the map has no such brick.
Result<void> follow_move(const Topology& topology, Node& node, const wire::Reply& refusal);

// Updates the node's location by looking its name up. ESTALE: the name leads to another object, or is gone.
Result<void> relocate(const Namespace& ns, const NodePtr& node, const Caller& caller);

}  // namespace voldfs::dht
