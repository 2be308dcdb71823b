#pragma once

#include <functional>

#include "dht/files/open_file.h"
#include "dht/names/namespace.h"

namespace voldfs::dht {

using MakeFileRequest = std::function<wire::Request(const wire::ObjectRef& object, uint32_t open)>;

// Sends a request through an open to the file's brick. On kOpenUnknown the file is opened again, once, and the request
// repeated; on kGrace it is repeated until the brick serves. The reply's verifier is noted (`wrote`: as a write's).
// `refusal`: as of client::BrickClient::call().
Result<wire::Reply> call_file(Rpc& rpc, const OpenFilePtr& file, bool wrote, const MakeFileRequest& make,
                              const Caller& caller, std::span<std::byte> data_into = {},
                              wire::Reply* refusal = nullptr);

// Sends one request through an open, to wherever the file is by then. If the file moves meanwhile, a request about
// locks is sent to the new brick too, because the locks have gone there.
Result<wire::Reply> call_open(Rpc& rpc, OpenFile& file, const MakeFileRequest& make, const Caller& caller,
                              std::span<std::byte> data_into = {}, wire::Reply* refusal = nullptr);

// The entry that a reply with an EntryBody describes, for a node that is known.
Result<Entry> entry_of_node(const Namespace& ns, const NodePtr& node, const Result<wire::Reply>& reply, uint16_t brick);

// Changes an object's attributes, flags or xattrs, by the request of `make`, which gets the object and the change
// counter to send. A file: at its brick. A directory: at home, which counts the change, then at all other bricks that
// hold it at once; one that is down or outdated is refreshed when it is asked next. Returns the reply of the file's
// brick, or of home.
Result<wire::Reply> change_object(
    const Namespace& ns, const NodePtr& node,
    const std::function<wire::Request(const wire::ObjectRef& object, uint64_t change)>& make, const Caller& caller,
    uint16_t* asked);

}  // namespace voldfs::dht
