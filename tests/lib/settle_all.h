#pragma once

#include "dht/components.h"
#include "dht/names/settle.h"

namespace voldfs::dht {

// Ends the transactions that dead clients have left, at all bricks that answer. Returns how many.
inline Result<size_t> settle_all(const Namespace& ns, const Caller& caller) {
  size_t ended = 0;
  Caller quick = caller;
  quick.only_if_up = true;
  for (const uint16_t ordinal : ns.topology.all_ordinals()) {
    auto settled = settle_at(ns, ordinal, quick);
    if (settled) ended += *settled;
    else if (settled.error().code != EHOSTDOWN) return settled;
  }
  return ended;
}

}  // namespace voldfs::dht
