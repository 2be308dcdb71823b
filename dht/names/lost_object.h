#pragma once

#include <optional>

#include "dht/names/volume_lookup.h"

// Names whose stub leads to nothing, because the object was removed on its brick or went with a disk.
namespace voldfs::dht {

// The lookup result for such a stub. REQUIRES: the object's brick has answered that it does not have the object, and
// the same stub was there before and after that, outside of any transaction.
//
// A lost file keeps its name and gets a placeholder (Entry::lost), because the kernel removes or replaces only what it
// can look up. The stub stays, so the file is back when it is restored on its brick.
//
// A lost directory of which no brick has a copy loses its name: ENOENT. ESTALE: look the name up again.
Result<Entry> lost_entry(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& stub,
                         const Caller& caller);

// The node's placeholder, if call_object() has failed with `error` because the file is lost. `refusal`: of that
// call.
std::optional<Entry> placeholder_of(const Namespace& ns, const NodePtr& node, const Error& error,
                                    const wire::Reply& refusal, const Caller& caller);

}  // namespace voldfs::dht
