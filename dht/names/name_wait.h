#pragma once

#include "dht/route/volume_impl.h"

namespace voldfs::dht {

// Ends the transaction that a name is in (settle()). False: it is in none. ENOENT; EBUSY: its driver still has time.
Result<bool> settle_name(Volume::Impl& volume, const NodePtr& dir, std::string_view name, const Caller& caller);

// For a name that is in another client's transaction (EBUSY, kLeaving): ends that if it can, and waits a little. EBUSY
// when patience is over.
Result<void> wait_for_name(Volume::Impl& volume, const NodePtr& dir, std::string_view name, Patience& patience,
                           const Caller& caller);

// Waits a little for what is busy without a name of its own (a directory being removed, the volume's lock). EBUSY when
// patience is over.
Result<void> wait_busy(Patience& patience, const Caller& caller);

}  // namespace voldfs::dht
