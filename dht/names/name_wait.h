#pragma once

#include "dht/names/namespace.h"

namespace voldfs::dht {

// Ends the transaction that a name is in (settle()). False: it is in none. ENOENT; EBUSY: its driver still has time.
Result<bool> settle_name(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller);

// For a name that is in another client's transaction (EBUSY, kLeaving): ends that if it can, and waits a little. EBUSY
// when patience is over.
Result<void> wait_for_name(const Namespace& ns, const NodePtr& dir, std::string_view name, Patience& patience,
                           const Caller& caller);

}  // namespace voldfs::dht
