#pragma once

#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

struct Made {
  wire::Reply reply;
  wire::EntryBody body;
  uint16_t brick;  // ordinal of the one that has answered
  Entry entry;
};

// Makes a new object that is no directory, at the name's authority or, if that is full, at another brick. `id`: the one
// that `make` sends; changed after a try that has failed. EEXIST: the name is taken.
Result<Made> make_object(const Namespace& ns, const NodePtr& dir, std::string_view name, Id& id, wire::ObjectType type,
                         const MakeDirRequest& make, const Caller& caller);

// A file without a name is nobody's but its open's: any brick will do, so the id spreads them by weight, and one that
// is full or down is passed over. `asked`: whose it is.
Result<wire::Reply> make_anywhere(const Namespace& ns, const NodePtr& dir, const Id& id, const MakeDirRequest& make,
                                  const Caller& caller, uint16_t& asked);

// Makes something new on another brick, with a stub at the name's authority, which has said that it has no room.
// `make`: the request that makes it, as `id`. `id` is another one after each try that has failed: what is left of that
// may be removed late. `brick` is set to the brick that has it. ENOSPC: no brick has room; one that is down is waited
// for if no other has any.
Result<wire::Reply> place_elsewhere(const Namespace& ns, const NodePtr& dir, std::string_view name, Id& id,
                                    wire::ObjectType type, const MakeDirRequest& make, const Caller& caller,
                                    uint16_t& brick);

}  // namespace voldfs::dht
